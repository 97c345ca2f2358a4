package service_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// The rows of three releases. The second gets its note from a new field, and the third its tag from
// a new kind.
type (
	card      struct{ N int64 }
	notedCard struct {
		Note *string
		N    int64
	}
	taggedCard struct {
		N    int64
		Tag  *string `waltz:"index"`
		Note *string
	}

	drawn      struct{ Card, How string }
	notedDrawn struct {
		Card, How string
		Note      *string `json:",omitzero"`
	}
	cardTagged struct{ Card, Tag string }
)

func newCards[R any]() *service.Table[string, R] {
	return service.NewTable[string, R]("cards").PartitionBy(func(key string) string { return key })
}

// onDrawn changes a card in one of the ways that there are.
func onDrawn[T, R any](cards *service.Table[string, R], what func(T) drawn, change func(T, *R)) service.Event {
	return service.Apply("drawn", func(w *service.Writes, v T) {
		var fresh R
		change(v, &fresh)
		switch d := what(v); d.How {
		case "put":
			cards.Put(w, d.Card, fresh)
		case "replace":
			cards.Delete(w, d.Card)
			cards.Insert(w, d.Card, fresh)
		case "delete":
			cards.Delete(w, d.Card)
		default:
			cards.Upsert(w, d.Card, func(r *R) { change(v, r) })
		}
	}, cards)
}

// cardsWith returns a release with a row type, whose kind has no new field.
func cardsWith[R any](change func(drawn, *R)) (*service.Table[string, R], service.Event) {
	cards := newCards[R]()
	return cards, onDrawn(cards, func(d drawn) drawn { return d }, change)
}

func withoutNote(d notedDrawn) drawn { return drawn{d.Card, d.How} }

func keepNote(note **string, d notedDrawn) {
	if d.Note != nil {
		*note = d.Note
	}
}

var (
	plainCards, onPlainCards = cardsWith(func(_ drawn, c *card) { c.N++ })

	notedCards   = newCards[notedCard]()
	onNotedCards = onDrawn(notedCards, withoutNote, func(d notedDrawn, c *notedCard) {
		c.N++
		keepNote(&c.Note, d)
	})

	taggedCards   = newCards[taggedCard]()
	onTaggedCards = []service.Event{
		onDrawn(taggedCards, withoutNote, func(d notedDrawn, c *taggedCard) {
			c.N++
			keepNote(&c.Note, d)
		}),
		service.Apply("tagged", func(w *service.Writes, t cardTagged) {
			taggedCards.Upsert(w, t.Card, func(c *taggedCard) { c.Tag = &t.Tag })
		}, taggedCards),
	}
)

// cardDeploys is a site with instances of the three releases, and the model of its table.
type cardDeploys struct {
	site
	random    *rand.Rand
	instances map[*running]int // with their releases
	order     []*running
	oldest    int // the oldest release that may still run
	model     map[string]taggedCard
}

func (c *cardDeploys) deploy(release int) {
	s := c.site
	if c.random.IntN(3) == 0 {
		s.MemoryMax = -1
	}
	r, err := s.try([][]service.Event{{onPlainCards}, {onNotedCards}, onTaggedCards}[release]...)
	if release < c.oldest {
		require.ErrorContains(c.t, err, "its columns have changed")
		return
	}
	require.NoError(c.t, err)
	c.instances[r] = release
	c.order = append(c.order, r)
}

// draw commits a transaction. If it needs a release, the older ones must end.
func (c *cardDeploys) draw(r *running, mayBeNew bool) {
	d := drawn{fmt.Sprint(c.random.IntN(4)), []string{"put", "replace", "delete", "add", "add"}[c.random.IntN(5)]}
	row := c.model[d.Card]
	text := fmt.Sprint("t", c.random.IntN(100))
	release := c.instances[r]
	needs := 0
	if mayBeNew && d.How != "delete" {
		needs = c.random.IntN(release + 1)
	}
	var value any = notedDrawn{Card: d.Card, How: d.How}
	if needs < 2 {
		if d.How != "add" {
			row = taggedCard{}
		}
		row.N++
	}
	switch {
	case release == 0:
		value = d
	case needs == 1:
		value = notedDrawn{d.Card, d.How, &text}
		row.Note = &text
	case needs == 2:
		value = cardTagged{d.Card, text}
		row.Tag = &text
	}
	c.model[d.Card] = row
	if d.How == "delete" {
		delete(c.model, d.Card)
	}
	r.put(value)
	c.oldest = max(c.oldest, needs)
	c.order = slices.DeleteFunc(c.order, func(other *running) bool {
		outdated := c.instances[other] < c.oldest
		if outdated {
			require.ErrorIs(c.t, other.ends(), service.ErrOutdated)
		}
		return outdated
	})
}

// read checks what a decision of an instance reads.
func (c *cardDeploys) read(r *running) {
	key := fmt.Sprint(c.random.IntN(4))
	var got taggedCard
	err := r.do(func(d *service.Decision) error {
		switch c.instances[r] {
		case 0:
			got = taggedCard{N: rowOf(d, plainCards, key).N}
		case 1:
			row := rowOf(d, notedCards, key)
			got = taggedCard{N: row.N, Note: row.Note}
		default:
			got = rowOf(d, taggedCards, key)
		}
		return errNo
	})
	require.Equal(c.t, service.CodeDeclined, r.CodeOf(err), "%v", err)
	require.Equal(c.t, c.model[key], got)
}

func (c *cardDeploys) modelLines() (all []string) {
	text := func(s *string) string {
		if s == nil {
			return "NULL"
		}
		return *s
	}
	for _, key := range slices.Sorted(maps.Keys(c.model)) {
		row := c.model[key]
		all = append(all, fmt.Sprint(key, "|", row.N, "|", text(row.Note), "|", text(row.Tag)))
	}
	return all
}

func TestColumnsAreAddedAmongDeploysAndRollbacks(t *testing.T) {
	testrun.Long(t)
	onEachSystem(t, 2, func(t *testing.T, first site) {
		for seed := range uint64(testrun.Size(1, 4, 40)) {
			c := &cardDeploys{site: newSite(t, first.system, 2), random: rand.New(rand.NewPCG(seed, uint64(len(first.system)))), instances: map[*running]int{}, model: map[string]taggedCard{}}
			c.deploy(0)
			c.draw(c.order[0], false)
			const steps = 50
			for step := range steps {
				at := c.random.IntN(len(c.order))
				switch r := c.order[at]; {
				case c.random.IntN(5) > 0:
					c.draw(r, step > steps/2)
					c.read(c.order[c.random.IntN(len(c.order))])
				case len(c.order) > 2:
					require.NoError(t, r.stop())
					c.order = slices.Delete(c.order, at, at+1)
				default:
					c.deploy(c.random.IntN(3))
				}
			}
			const all = `SELECT id, n, note, tag FROM cards ORDER BY id`
			require.Equal(t, c.modelLines(), c.start(onTaggedCards...).rows(4, all), "seed %d", seed)
			rebuilt := c.site
			rebuilt.system = "sqlite"
			require.Equal(t, c.modelLines(), rebuilt.emptied().start(onTaggedCards...).rows(4, all), "seed %d", seed)
			for _, r := range c.order {
				require.NoError(t, r.stop())
			}
		}
	})
}

// These releases compute a note from old data: from the transaction, and from the row.
var (
	_, notingCardX = cardsWith(func(d drawn, c *notedCard) {
		c.N++
		if d.Card == "x" {
			c.Note = &d.Card
		}
	})
	thirdCards, notingTheThird = cardsWith(func(d drawn, c *notedCard) {
		c.N++
		if c.N == 3 {
			c.Note = &d.Card
		}
	})
)

var addA = drawn{"a", "add"}

func TestAColumnFromOldDataIsRefused(t *testing.T) {
	s := onSQLite(t, 1)
	old := s.start(onPlainCards)
	old.put(addA, addA, addA, drawn{"a", "delete"}, drawn{"x", "put"})
	s.refuses(`the column note is new to the table cards, and transaction 2 of partition 0 was applied without it, but the function of the kind "drawn" now sets it: set Options.Version to 2`, notingTheThird)
	s.refuses("transaction 4 of partition 0 was applied without it", notingCardX)
	_, failing := cardsWith(func(_ drawn, c *notedCard) { *c.Note += "!" })
	s.refuses(`the function or codec of the kind "drawn" has changed`, failing)
	require.Contains(t, s.findingsAt("refusal", failing), `the function of the kind "drawn" now fails for it`)
	cards := newCards[notedCard]()
	elsewhere := service.Apply("drawn", func(w *service.Writes, d drawn) { cards.Put(w, "last", notedCard{Note: &d.Card}) }, cards)
	s.refuses(`the function or codec of the kind "drawn" has changed`, elsewhere)
	require.Contains(t, s.findingsAt("refusal", elsewhere), "without its lock")
	require.Equal(t, []string{"x|1"}, s.sql(`SELECT * FROM cards`), "a refused program adds no column")
	old.put(addA)

	next := s.start(notingCardX.FromNowOn())
	soon(t, "it serves", func() bool { return next.Check(t.Context()) == nil })
	require.NoError(t, next.stop())
	require.NoError(t, old.tryPut(drawn{"x", "add"}))
	require.ErrorIs(t, old.ends(), service.ErrOutdated, "it would leave the column null")
	require.Equal(t, []string{"a|NULL", "x|x"}, s.start(notingCardX.FromNowOn()).rows(2, `SELECT id, note FROM cards ORDER BY id`))
}

// The check at the start finds nothing. Then an old instance applies what the new one would not.
func TestAnOldInstanceMissesAValue(t *testing.T) {
	onAnySystem(t, 1, func(t *testing.T, s site) {
		old := s.start(onPlainCards)
		old.put(addA)
		next, err := service.Open(t.Context(), s.Options, notingTheThird)
		require.NoError(t, err)
		old.put(addA, addA)

		ended := make(chan error, 1)
		go func() { ended <- next.Run(t.Context()) }()
		_, err = thirdCards.Get(t.Context(), next, "a")
		require.Error(t, err)
		const missed = "transaction 2 of partition 0 was applied without it"
		require.ErrorContains(t, <-ended, missed)
		s.refuses(missed, notingTheThird)
		old.put(addA)
	})
}

func TestAPassedCheckEndsTheSlowStart(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	excusing := notingTheThird.FromNowOn()
	isSlow := func() bool {
		return strings.Contains(s.sql(`SELECT record FROM waltz_service_records`)[0], "missed_by")
	}
	old := s.start(onPlainCards)
	old.put(addA)
	next, err := service.Open(t.Context(), s.Options, excusing)
	require.NoError(t, err)
	old.put(addA, addA)
	require.NoError(t, old.stop())

	ended := make(chan error, 1)
	go func() { ended <- next.Run(t.Context()) }()
	_, err = thirdCards.Get(t.Context(), next, "a")
	require.Error(t, err)
	require.ErrorContains(t, <-ended, "start this instance again")
	require.True(t, isSlow())

	s.after([]service.Event{excusing}, addA)
	require.False(t, isSlow())
}

// The old release knows the whole transaction, so only the metadata can stop it.
func TestADecisionAnnouncesTheFirstValue(t *testing.T) {
	testrun.Long(t)
	onAnySystem(t, 1, func(t *testing.T, s site) {
		s.Tune = func(o *applier.Options) { // so the old instance is the first to apply it
			o.Mode = applier.ModeLease
			o.LeaseDuration = time.Second
		}
		old := s.start(onPlainCards)
		old.put(addA, addA)
		next := s.start(notingTheThird)
		require.NoError(t, next.tryPut(addA))
		require.Equal(t, []string{"3|a"}, next.rows(2, `SELECT n, note FROM cards`))
		require.NoError(t, next.stop())
		_ = old.tryPut(addA) // in case it had lost its lease
		require.ErrorIs(t, old.ends(), service.ErrOutdated)
		s.refuses("its columns have changed", onPlainCards)

		const metadata = `SELECT record FROM waltz_service_records`
		require.Contains(t, s.sql(metadata)[0], `"unchecked":{"note":{"0":2}}`)
		s.start(notingTheThird).put(addA)
		require.NotContains(t, s.sql(metadata)[0], "unchecked", "later starts need not read the log")
	})
}

// The first value comes from another program, so no decision announces it.
func TestABatchRecordsTheFirstValue(t *testing.T) {
	s := onSQLite(t, 1)
	s.after([]service.Event{onPlainCards}, addA)
	next := s.start(notingCardX)
	s.raw(0, "drawn", `{"Card":"x","How":"put"}`, waltz.LockName("cards").Text("x"))
	require.Equal(t, []string{"x"}, next.rows(1, `SELECT note FROM cards WHERE id = 'x'`))
	s.refuses("its columns have changed", onPlainCards)
	s.start(notingCardX)
}

func TestADeadLetterHasSetNoColumn(t *testing.T) {
	s := onSQLite(t, 1)
	old := s.start(onPlainCards)
	s.raw(0, "drawn", `{"Card":"b","How":"put","Note":"early"}`, waltz.LockName("cards").Text("b"))
	old.put(addA)
	require.NoError(t, old.stop())
	s.start(onNotedCards).put(notedDrawn{Card: "a", How: "add"})
}

func TestACanaryHasLeftAColumnOfAnotherType(t *testing.T) {
	testrun.Long(t)
	type shortNote struct {
		N    int64
		Note *string `waltz:"type=text(5)"`
	}
	type longNote struct {
		N    int64
		Note *string `waltz:"type=text(9)"`
	}
	_, short := cardsWith(func(_ drawn, c *shortNote) { c.N++ })
	_, long := cardsWith(func(_ drawn, c *longNote) { c.N++ })
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s.after([]service.Event{onPlainCards})
		s.after([]service.Event{long})
		s.after([]service.Event{short}) // without transactions, the table is created again
		old := s.start(onPlainCards)
		old.put(addA)
		s.after([]service.Event{short}, addA)
		s.refuses("give the column another name; or stop all instances that have it, and run: ALTER TABLE", long)
		require.NoError(t, sqldb.Exec(t.Context(), s.address, "ALTER TABLE cards DROP COLUMN note"))
		s.after([]service.Event{long}, addA)
		old.put(addA)
		require.Equal(t, []string{"a|4|NULL"}, s.sql(`SELECT * FROM cards`))
	})
}

// The instance has seen none of these transactions when it checks its first snapshot. So it must not
// need another snapshot to decode them.
func TestASnapshotIsCheckedAmongOtherKinds(t *testing.T) {
	s := onSQLite(t, 1)
	old := s.start(onPlainCards)
	old.put(addA)
	next, err := service.Open(t.Context(), s.Options, onNotedCards)
	require.NoError(t, err)
	defer next.Close()
	s.raw(0, "of another service", `{}`)
	old.put(addA)
	ctx, cancel := context.WithTimeout(t.Context(), waitMax)
	defer cancel()
	require.NoError(t, next.Read(ctx, func(context.Context, service.View) error { return nil }))
}
