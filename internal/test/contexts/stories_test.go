package contexts

import (
	"fmt"
	"maps"
	"slices"

	"github.com/stretchr/testify/require"
)

// story is what happens to the service at the site own, in one step or a few. Each step begins while the callers rest,
// and ends with a check.
type story struct {
	name string
	play func(d *drill, own, other *site)
}

func stories() []story {
	return []story{
		{"the handler comes first, and its use later", (*drill).handlerFirst},
		{"a kind is used at once", func(d *drill, own, other *site) { d.useAtOnce(own, other, d.newKind(), plain) }},
		{"a field is used at once", func(d *drill, own, other *site) { d.useAtOnce(own, other, d.plainKind(), withFee) }},
		{"one service is deployed before the other", (*drill).oneBeforeTheOther},
		{"a rollback passes a kind or field that was used", (*drill).rollBackTooFar},
		{"a kind without locks gets a late handler", (*drill).lateHandler},
		{"a rollback passes a kind without locks, and the view forgets it", (*drill).forgetHandler},
		{"the other service does not want a kind with locks", (*drill).unwantedKind},
		{"a third team has not declared a kind", (*drill).undeclaredKind},
		{"one service refuses an event that the others have applied", (*drill).badEventForOne},
		{"dumps are older than a void record", (*drill).restoreDumps},
		{"discards become void, and the log is restored", (*drill).loseTail},
		{"a rebuild, and the way back", (*drill).rebuildAndReturn},
		{"a verification runs beside writers", (*drill).verifyBesideWriters},
		{"instances are killed", (*drill).kill},
	}
}

func (d *drill) newKind() string {
	kind := d.name(pick(d.random, "credit", "debit"))
	d.ignoreInSink(kind)
	return kind
}

// moneyKinds returns the kinds that move money, which both services handle between two steps.
func (d *drill) moneyKinds() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.sites[0].release)), func(kind string) bool { return sign(kind) == 0 })
}

// plainKind returns a kind that can still get the field fee. If there is none, the field comes with a new kind.
func (d *drill) plainKind() string {
	kinds := slices.DeleteFunc(d.moneyKinds(), func(kind string) bool { return d.sites[0].release[kind] != plain })
	if len(kinds) == 0 {
		return d.newKind()
	}
	return pick(d.random, kinds...)
}

// newChange returns a new kind, or a new field of an old one.
func (d *drill) newChange() (kind string, l level) {
	if d.coin() {
		return d.newKind(), plain
	}
	return d.plainKind(), withFee
}

// introduce uses a kind or its field through one instance, and lets the callers do so wherever they can.
func (d *drill) introduce(in *instance, kind string, l level) {
	d.callers.use(kind, l)
	d.callers.force(in, kind, l)
	d.callers.traffic()
}

// handlerFirst is the recommended way. The release that uses the change has the same handlers as the one before, so
// only the callers tell the two apart.
func (d *drill) handlerFirst(own, other *site) {
	kind, l := d.newChange()
	before := own.release[kind]
	own.status.StaysGreen(func() {
		d.deploy(own, own.release.with(kind, l))
		d.deploy(other, other.release.with(kind, l))
		d.introduce(own.instances[0], kind, l)

		d.callers.use(kind, before)
		d.deploy(own, own.release)
		d.introduce(other.instances[0], kind, l)
	})
}

// useAtOnce checks an old instance beside a new one that uses what only it knows.
func (d *drill) useAtOnce(own, other *site, kind string, l level) {
	d.deploy(other, other.release.with(kind, l))
	d.replace(own, 0, own.release.with(kind, l))
	d.introduce(own.instances[0], kind, l)
	d.check()
	d.replace(own, 1, own.release)
}

func (d *drill) oneBeforeTheOther(own, other *site) {
	kind, l := d.newChange()
	d.deploy(own, own.release.with(kind, l))
	d.introduce(own.instances[0], kind, l)
	if other.release[kind] == unknown {
		d.awaitProblem(other, fmt.Sprintf("does not know the kind %q", kind), "deploy a release that handles it")
	} else {
		d.awaitProblem(other, fmt.Sprintf(`the field "fee" of the kind %q`, kind), "deploy the release that has the field")
	}
	d.deploy(other, other.release.with(kind, l))
}

// rollBackTooFar expects the old release to serve until the other service uses the kind or field again.
func (d *drill) rollBackTooFar(own, other *site) {
	kinds := slices.DeleteFunc(d.moneyKinds(), func(kind string) bool { return kind == "credit" && own.release[kind] == plain })
	kind := pick(d.random, kinds...)
	newer := own.release
	l := newer[kind]
	d.callers.use(kind, l-1)
	d.deploy(own, newer.with(kind, l-1))
	d.check()

	d.introduce(other.instances[0], kind, l)
	if l == plain {
		d.awaitProblem(own, fmt.Sprintf("only another release handles the kind %q: deploy that release again", kind))
	} else {
		d.awaitProblem(own, fmt.Sprintf(`the field "fee" of the kind %q`, kind), "deploy the release that has the field")
	}
	d.deploy(own, newer)
}

func (d *drill) lateHandler(own, other *site) {
	kind := d.name("note")
	d.deploy(other, other.release.with(kind, plain))
	d.introduce(other.instances[0], kind, plain)
	d.check()
	d.addLateHandler(own, other, kind)
}

// addLateHandler brings the handler of a kind that a site has skipped, in one of the two ways that the refusal names.
func (d *drill) addLateHandler(own, other *site, kind string) {
	d.expectRefusal(own, own.release.with(kind, plain), kind)
	if d.coin() {
		d.rebuild(own, own.release.with(kind, plain))
		return
	}
	d.callers.use(kind, unknown) // otherwise the model could not tell which events come before the handler
	d.replace(own, 0, own.release.with(kind, late))
	d.introduce(other.instances[0], kind, plain)
	d.replace(own, 1, own.release)
}

func (d *drill) forgetHandler(own, other *site) {
	kind := d.name("note")
	older := own.release
	d.deploy(own, older.with(kind, plain))
	d.introduce(own.instances[0], kind, plain)
	d.check()

	d.callers.use(kind, unknown)
	d.deploy(own, older)
	d.deploy(other, other.release.with(kind, ignored)) // a view with values commits no kind that it does not know
	d.callers.force(other.instances[0], kind, plain)
	f := d.awaitProblem(own, fmt.Sprintf("only another release handles the kind %q", kind), "let the view forget that handler")
	own.status.Repairs(f, "DB="+own.db)
	d.check()

	// With FromNowOn, every later verification would name the rows of the skipped events.
	d.expectRefusal(own, older.with(kind, plain), kind)
	d.rebuild(own, older.with(kind, plain))
}

// unwantedKind takes one of the two remedies that don't need a handler.
func (d *drill) unwantedKind(own, other *site) {
	kind := d.name("visit")
	d.ignoreInSink(kind)
	d.deploy(own, own.release.with(kind, plain))
	d.callers.force(own.instances[0], kind, plain)
	f := d.awaitProblem(other, fmt.Sprintf("has %q in applier.Options.Ignore", kind), "discard it")
	if d.coin() {
		d.discard(other, f)
		return
	}
	d.deploy(other, other.release.with(kind, ignored))
	d.introduce(own.instances[0], kind, plain)
}

// rebuildAndReturn voids an event after the switch, which the old tables must then skip, too.
func (d *drill) rebuildAndReturn(own, other *site) {
	next := d.rebuild(own, own.release)
	d.check()
	d.badEvent(next, other)
	d.check()
	d.move(next, own)
}

// verifyBesideWriters sometimes also changes a row by hand, which only a verification can notice.
func (d *drill) verifyBesideWriters(own, _ *site) {
	out, err := d.verify(own)
	require.NoError(d.t, err, out)
	if d.coin() {
		return
	}

	d.check()
	d.execute(own, fmt.Sprint("UPDATE entries SET memo = 'by hand' WHERE request = ", slices.Max(slices.Collect(maps.Keys(own.model.entries)))))
	out, err = d.verify(own)
	require.Error(d.t, err)
	require.Regexp(d.t, "(?s)entries: 0 missing, 0 surplus, 1 different.*by hand.*in entries: rebuild it", out)
	d.rebuild(own, own.release)
}

// kill ends up to all four instances, each in the middle of some requests.
func (d *drill) kill(own, other *site) {
	d.callers.traffic()
	victims := slices.Concat(own.instances[:], other.instances[:])
	for _, i := range d.random.Perm(len(victims))[:1+d.random.IntN(len(victims))] {
		in := victims[i]
		in.doomed.Store(true)
		d.callers.interrupt(in, func() { require.True(d.t, in.Kill()) })
		d.callers.remove(in)
	}
	d.start(own)
	d.start(other)
	d.callers.traffic()
}
