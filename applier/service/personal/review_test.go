package personal

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

type (
	paused   struct{ ID string }
	employee user
	fired    left
)

func byPausing() Erasure { return ErasedBy(func(p paused) string { return p.ID }) }

// withPauses is a release that also has the kind paused.
func withPauses(more ...Erasure) []service.Event {
	return append(events()[:2], service.Apply("paused", func(*service.Writes, paused) {}), quickKeys(append(more, byLeaving())...))
}

// staffEvents are those of a second service, which has people of its own and follows the users.
func staffEvents(more ...Erasure) []service.Event {
	staff := service.NewTable[string, employee]("staff")
	customers := service.NewTable[string, user]("customers")
	return []service.Event{
		service.Apply("hired", func(w *service.Writes, e employee) { staff.Put(w, e.ID, e) }, staff),
		service.Apply("fired", func(w *service.Writes, f fired) { staff.Delete(w, f.ID) }, staff),
		service.Follow("joined", func(w *service.Writes, u user) { customers.Put(w, u.ID, u) }, customers),
		service.Follow("left", func(w *service.Writes, l left) { customers.Delete(w, l.ID) }, customers),
		service.Follow("paused", func(*service.Writes, paused) {}, customers),
		quickKeys(append(more, ErasedBy(func(f fired) string { return f.ID }))...),
	}
}

func staffBeside(t *testing.T, o service.Options) service.Options {
	o.Name = "staff"
	o.Database = newFile(t)
	return o
}

func hire(t *testing.T, s *service.Service, id string) (name Text) {
	t.Helper()
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error {
		name = Seal(d, id, "name of "+id)
		return d.Put(employee{ID: id, Name: name})
	})
	require.NoError(t, err)
	return name
}

// planned returns the texts of a plan's findings, each after its level.
func planned(t *testing.T, o service.Options, all ...service.Event) (text string) {
	t.Helper()
	plan, err := service.Plan(t.Context(), o, all...)
	require.NoError(t, err)
	for _, f := range plan.Findings {
		text += f.Level + ": " + f.Text + "\n"
	}
	return text
}

func requireRefused(t *testing.T, want string, o service.Options, all ...service.Event) {
	t.Helper()
	require.Regexp(t, "refusal: .*"+want, planned(t, o, all...))
	_, err := service.Open(t.Context(), o, all...)
	require.Regexp(t, want, err)
}

// unpublishKeys leaves the declarations as release 0.6.0 writes them.
func unpublishKeys(t *testing.T, log *waltz.Client) {
	_, err := contract.Update(t.Context(), log, func(c *contract.Catalog) error {
		for _, b := range c.Others("") {
			b.Keys = nil
		}
		return nil
	})
	require.NoError(t, err)
}

func TestErasingForOldEventsNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	for _, published := range []bool{true, false} {
		o, log := newSite(t, "sqlite")
		s, stop := start(t, o, withPauses()...)
		ann := join(t, s, "ann")
		join(t, s, "bob")
		join(t, s, "cy")
		for _, e := range []any{paused{"ann"}, paused{"ann"}, paused{"bob"}, paused{"cy"}, left{"cy"}} {
			put(t, s, e)
		}
		awaitMarks(t, s)
		stop()
		if !published {
			unpublishKeys(t, log.Client())
		}

		require.NoError(t, service.Migrate(t.Context(), o, withPauses()...))
		require.NotContains(t, planned(t, o, withPauses()...), "erase")
		requireRefused(t, `"paused" .* would erase 2 more.*WALTZ_KEYS_ERASE_OLD=paused`, o, withPauses(byPausing())...)
		require.Equal(t, 2, livingKeys(t, o))

		o.KeysEraseOld = "other, paused"
		require.Regexp(t, `change: .*"paused" .* would erase 2 more`, planned(t, o, withPauses(byPausing())...))
		s, stop = start(t, o, withPauses(byPausing())...)
		join(t, s, "dee")
		require.Equal(t, "erased", shown(t, s, ann))
		awaitMarks(t, s)
		require.Equal(t, 1, livingKeys(t, o))
		stop()

		require.Contains(t, planned(t, o, withPauses()...), `change: the kind "paused" no longer erases`)
		require.Regexp(t, "refusal: the release lacks personal.Keys", planned(t, o, withPauses()[:3]...))
		require.NotContains(t, planned(t, o, append(withPauses()[:3], Keys())...), "refusal:")
		o.Fence = 1
		requireRefused(t, "the release lacks personal.Keys", o, withPauses()[:3]...)
	}
}

func TestAnEditedFunctionErasesNobodyUnnoticed(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, _ := start(t, o, withPauses()...)
	join(t, s, "ann")
	put(t, s, left{"an"})
	edited := ErasedBy(func(l left) string { return l.ID + "n" })
	awaitMarks(t, s)

	require.Regexp(t, "refusal: .*would erase 1 more.*gives other IDs", planned(t, o, withPauses(edited)...))
	requireRefused(t, `"left" .*would erase 1 more`, o, withPauses(edited, byPausing())...)

	// The edit is a correction.
	o.KeysEraseOld = "left"
	start(t, o, withPauses(edited)...)
	eventually(t, func() bool { return livingKeys(t, o) == 0 })
	o.KeysEraseOld = ""
	require.NotContains(t, planned(t, o, withPauses(edited)...), "refusal")
}

func TestAPlanWithoutTheKeysStillCountsAndCreatesNothing(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	s, stop := start(t, o, withPauses()...)
	join(t, s, "ann")
	put(t, s, paused{"ann"})
	stop()
	file := filepath.Join(t.TempDir(), "keys.db")

	for _, o.KeysDatabase = range []service.Database{nil, sqlite.At(file)} {
		require.NotContains(t, planned(t, o, withPauses()...), "refusal")
		require.Regexp(t, "refusal: .*would erase 1 more of them at most", planned(t, o, withPauses(byPausing())...))
	}
	require.NoFileExists(t, file)
}

func TestAnOldEventThatCommitsDuringTheStartCountsToo(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	old, _ := start(t, o, withPauses()...)
	ann := join(t, old, "ann")
	next, err := service.Open(t.Context(), o, withPauses(byPausing())...)
	require.NoError(t, err)

	put(t, old, paused{"ann"})

	require.ErrorContains(t, next.Run(t.Context()), "would erase 1 more")
	require.Equal(t, "name of ann", shown(t, old, ann))
}

func TestABuildThatIsNotAdmittedDestroysNothing(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	o.Fence = 1
	serving, _ := start(t, o, withPauses()...)
	ann := join(t, serving, "ann")
	put(t, serving, paused{"ann"})
	require.NoError(t, serving.CatchUp(t.Context()))

	o.Fence = 0
	o.KeysEraseOld = "paused"
	fenced, _ := start(t, o, withPauses(byPausing())...)

	require.Equal(t, "erased", shown(t, fenced, ann))
	require.Equal(t, "name of ann", shown(t, serving, ann))
}

func TestEachDestructionIsLoggedWithoutThePerson(t *testing.T) {
	t.Parallel()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	defer output.Close()
	o, _ := newSite(t, "sqlite")
	o.Logger = quiet.Logger(slog.New(slog.NewTextHandler(output, nil)))
	s, stop := start(t, o)
	name := join(t, s, "annabel")

	put(t, s, left{"annabel"})
	require.Equal(t, "erased", shown(t, s, name))
	stop()

	text, err := os.ReadFile(output.Name())
	require.NoError(t, err)
	require.Contains(t, string(text), `"destroying the key of an erased person" key=`+parse(name).key+" kind=left")
	require.NotContains(t, string(text), "annabel")
}

func TestASecondServiceKeepsItsRealmAndOpensAnother(t *testing.T) {
	t.Parallel()
	for _, published := range []bool{true, false} {
		o, log := newSite(t, "sqlite")
		users, _ := start(t, o, withPauses()...)
		ann := join(t, users, "ann")
		o = staffBeside(t, o)
		staff, stop := start(t, o, staffEvents()...)
		namesake := hire(t, staff, "ann")
		require.Contains(t, shown(t, staff, ann), ").In(")
		require.Contains(t, planned(t, o, staffEvents(byLeaving().In("usres"))...), `.In("users")`)
		stop()
		if !published {
			unpublishKeys(t, log.Client())
		}

		moved := o
		moved.KeysRealm = "users"
		requireRefused(t, "would no longer open", moved, staffEvents(byLeaving())...)

		staff, _ = start(t, o, staffEvents(byLeaving().In("users"))...)
		require.Equal(t, "name of ann", shown(t, staff, ann))
		put(t, users, left{"ann"})
		require.Equal(t, "erased", shown(t, staff, ann))
		require.Equal(t, "name of ann", shown(t, staff, namesake))
	}
}

func TestServicesOfARealmAreCheckedAgainstEachOther(t *testing.T) {
	t.Parallel()
	o, _ := newSite(t, "sqlite")
	users, _ := start(t, o, withPauses()...)
	join(t, users, "ann")
	second := staffBeside(t, o)
	second.KeysRealm = "users"

	requireRefused(t, `"left" erases .* but not in "staff"`, second, staffEvents()...)
	requireRefused(t, `"paused" erases .* but not in "users"`, second, staffEvents(byLeaving(), byPausing())...)

	// One service must be the first with a new erasing kind.
	staff, _ := start(t, second, staffEvents(byLeaving())...)
	hire(t, staff, "bob")
	plan := planned(t, o, withPauses(byPausing())...)
	require.Regexp(t, `warning: the kind "paused" erases .* but not in "staff"`, plan)
	require.Regexp(t, `warning: the kind "fired" erases .* but not in "users"`, plan)
	require.NotContains(t, plan, "refusal")
}

func TestARealmHasOneRootKey(t *testing.T) {
	t.Parallel()
	o, log := newSite(t, "sqlite")
	otherSite := func() service.Options {
		other := o
		other.Database = newFile(t)
		other.KeysDatabase = newFile(t)
		inKeys(t, other, "CREATE TABLE other (n int)")
		return other
	}
	racing, err := service.Open(t.Context(), otherSite(), events()...)
	require.NoError(t, err)
	s, stop := start(t, o)
	put(t, s, user{ID: "nothing is sealed"})

	require.ErrorContains(t, racing.Run(t.Context()), "in another table")
	late := otherSite()
	requireRefused(t, "in another table.*waltz service retire users", late, events()...)

	stop()
	_, err = contract.Update(t.Context(), log.Client(), func(c *contract.Catalog) error {
		c.Retire("users")
		return nil
	})
	require.NoError(t, err)
	s, _ = start(t, late)
	require.Equal(t, "name of ann", shown(t, s, join(t, s, "ann")))
}

func TestAPlanNamesAnEffectThatCanNeverOpenItsValue(t *testing.T) {
	t.Parallel()
	type closed user
	o, _ := newSite(t, "sqlite")

	plan := planned(t, o, slices.Concat(events()[:2], []service.Event{
		service.Apply("closed", func(*service.Writes, closed) {}),
		service.Effect("unsubscribe", func(context.Context, string, closed) (any, error) { return nil, nil }),
		service.Effect("count", func(context.Context, string, left) (any, error) { return nil, nil }),
		Keys(byLeaving(), ErasedBy(func(c closed) string { return c.ID })),
	})...)

	require.Contains(t, plan, `warning: the effect "unsubscribe" can never open`)
	require.NotContains(t, plan, `"count" can never open`)
}
