package service_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// A forum whose remarks are stamped, thread by thread.
type (
	remarkKey struct {
		Forum string
		N     int32
	}
	remark struct {
		Thread string
		Stamps int32
	}
	threadKey struct{ Forum, Thread string }
	remarked  struct {
		threadKey
		First, Last int32
	}
	stampOrdered  struct{ Of threadKey }
	remarkStamped struct{ Key remarkKey }
)

var (
	remarks  = service.NewTable[remarkKey, remark]("remarks").PartitionBy(func(k remarkKey) string { return k.Forum })
	inThread = service.NewGroup(remarks, "thread", func(k remarkKey, r remark) (threadKey, bool) {
		return threadKey{k.Forum, r.Thread}, r.Thread != ""
	}).PartitionBy(func(t threadKey) string { return t.Forum })
	forum = []service.Event{
		service.Apply("remarked", func(w *service.Writes, r remarked) {
			for n := r.First; n <= r.Last; n++ {
				remarks.Upsert(w, remarkKey{r.Forum, n}, func(row *remark) { row.Thread = r.Thread })
			}
		}, remarks),
		service.Apply("stamp ordered", func(*service.Writes, stampOrdered) {}),
		service.Apply("remark stamped", func(w *service.Writes, s remarkStamped) {
			remarks.Update(w, s.Key, func(r *remark) { r.Stamps++ })
		}, remarks),
	}
)

// stamping returns the forum with a fan-out. before may be nil.
func stamping(o service.ReactionOptions, before func(*service.Decision, remarkKey) error) []service.Event {
	thread := func(o stampOrdered) threadKey { return o.Of }
	stamp := service.ForEach("stamp", inThread, thread, func(d *service.Decision, _ stampOrdered, key remarkKey, _ remark) error {
		if before != nil {
			if err := before(d, key); err != nil {
				return err
			}
		}
		return d.Put(remarkStamped{key})
	})
	return append(slices.Clip(forum), stamp.With(o))
}

const stampCounts = `SELECT thread, stamps, count(*) FROM remarks GROUP BY thread, stamps ORDER BY thread, stamps`

func TestFanOutReachesEachRowOnce(t *testing.T) {
	onEachSystem(t, 3, func(t *testing.T, s site) {
		if s.system != "sqlite" {
			testrun.Long(t)
		}
		s = s.clocked().leased(200 * time.Millisecond)
		long := threadKey{"a", "long"}
		stuck := make(chan struct{})
		noteStuck := sync.OnceFunc(func() { close(stuck) })
		dying := s.start(stamping(service.ReactionOptions{Concurrency: 1}, func(d *service.Decision, key remarkKey) error {
			if key.N >= 5 {
				noteStuck()
				<-d.Context().Done()
			}
			return d.Context().Err()
		})...)
		dying.put(remarked{long, 0, 139}, remarked{long, 140, 279}, remarked{threadKey{"a", "other"}, 280, 281}, remarked{threadKey{"b", "long"}, 0, 0})
		dying.put(stampOrdered{long})
		<-stuck
		s.awaitKeys("waltz.due:", 256+1)
		// Rows of the first page and of the second leave the group. One joins behind the cursor.
		dying.put(remarked{threadKey{"a", "other"}, 100, 100}, remarked{threadKey{"a", ""}, 270, 270}, remarked{long, -1, -1})
		require.NoError(t, dying.Close())

		events := stamping(service.ReactionOptions{}, nil)
		r := s.emptied().start(events...)
		s.start(events...)
		const rows, pages = 279, 2
		s.outcomes("stamp", rows+pages)
		require.Equal(t, []string{"|0|1", "long|0|2", "long|1|278", "other|0|3"}, r.rows(3, stampCounts))
	})
}

// An operator dead-letters and retries a task whose first attempt has not ended.
func TestPageThatIsListedTwiceOpensEachTaskOnce(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	var calls atomic.Int32
	release := make(chan struct{})
	slow := func(o stampOrdered) threadKey {
		if calls.Add(1) == 1 {
			<-release
		}
		return o.Of
	}
	stamp := service.ForEach("stamp", inThread, slow, func(d *service.Decision, _ stampOrdered, key remarkKey, _ remark) error {
		return d.Put(remarkStamped{key})
	})
	r := s.start(append(slices.Clip(forum), stamp)...)
	thread := threadKey{"a", "t"}
	r.put(remarked{thread, 1, 3}, stampOrdered{thread})
	soon(t, "the first attempt has begun", func() bool { return calls.Load() == 1 })
	all := s.log.All(0)
	cause := all[slices.IndexFunc(all, func(c waltz.Committed) bool { return strings.Contains(string(c.Data), `"Of"`) })]
	task := reaction.Task{Lane: reaction.Lane{Service: s.Name, Reaction: "stamp"}, ID: cause.ID, Stamp: cause.Stamp}
	record := reaction.Record{Step: reaction.SetAside, Service: s.Name, Reaction: "stamp", ByOperator: true}
	s.log.Append(0, waltz.Transaction{Header: reaction.Header, Data: record.Data(), Key: task.AsideKey(0), Unseen: waltz.ID(len(all))})
	s.ask(reaction.Retry, "stamp")
	s.outcomes("stamp", 1+3)
	close(release)
	require.NoError(t, r.stop())
	require.Len(t, s.logged("waltz.due:"), 3)
}

func TestRowThatFailsHoldsUpNoOther(t *testing.T) {
	s := onSQLite(t, 2).clocked()
	var mended atomic.Bool
	r := s.start(stamping(service.ReactionOptions{Attempts: 1}, func(_ *service.Decision, key remarkKey) error {
		if key.N == 2 && !mended.Load() {
			return errors.New("no ink")
		}
		return nil
	})...)
	thread := threadKey{"a", "t"}
	r.put(remarked{thread, 1, 3}, stampOrdered{thread}, stampOrdered{threadKey{"a", "empty"}})
	s.outcomes("stamp", 2+2)
	s.awaitKeys("waltz.aside:", 1)
	require.Regexp(t, `^the row "a/2": .*no ink`, s.sql(`SELECT error FROM waltz_reaction_errors`)[0])
	mended.Store(true)
	s.ask(reaction.Retry, "stamp")
	r.put(stampOrdered{thread})
	s.outcomes("stamp", 3+2*3)
	require.Equal(t, []string{"t|2|3"}, r.rows(3, stampCounts), "each cause has a fan-out of its own")
}

func TestFanOutInASandbox(t *testing.T) {
	box := service.NewSandbox(stamping(service.ReactionOptions{}, func(d *service.Decision, key remarkKey) error {
		if key.N == 3 {
			return errNo
		}
		return nil
	})...)
	thread := threadKey{"a", "t"}
	require.NoError(t, box.Given(remarked{thread, 1, 4}, stampOrdered{thread}, remarked{threadKey{"a", "other"}, 2, 2}))
	happened, err := box.Advance(0)
	require.NoError(t, err)
	require.Equal(t, []any{remarkStamped{remarkKey{"a", 1}}, remarkStamped{remarkKey{"a", 4}}}, happened)
}

func TestFanOutSkipsARowThatMovesAfterItWasListed(t *testing.T) {
	thread := threadKey{"a", "t"}
	move := remarked{threadKey{"a", "other"}, 2, 2}
	each := service.ForEach("stamp", inThread, func(o stampOrdered) threadKey { return o.Of }, func(d *service.Decision, _ stampOrdered, key remarkKey, _ remark) error {
		if key.N == 1 {
			return d.Put(move)
		}
		return d.Put(remarkStamped{key})
	})
	box := service.NewSandbox(append(slices.Clip(forum), each)...)
	require.NoError(t, box.Given(remarked{thread, 1, 3}, stampOrdered{thread}))
	happened, err := box.Advance(0)
	require.NoError(t, err)
	require.Equal(t, []any{move, remarkStamped{remarkKey{"a", 3}}}, happened)
}

func TestFanOutRefusesASortedGroup(t *testing.T) {
	type ranked struct{ Rank int }
	table := service.NewTable[int, ranked]("ranks")
	byRank := service.NewSortedGroup(table, "rank", func(_ int, r ranked) (bool, int, bool) { return true, r.Rank, true })
	box := service.NewSandbox(
		service.Apply("ranked", func(w *service.Writes, r ranked) { table.Put(w, 1, r) }, table),
		service.ForEach("each", byRank, func(ranked) bool { return true }, nil))
	require.ErrorContains(t, box.Given(), "the index ranks.rank is sorted")
}
