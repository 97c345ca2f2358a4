package service_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/waltz"
)

// A library: a loan is announced by mail, and costs a fine unless the book is back within a week.
type (
	loan     struct{ Back, Fined, Announced bool }
	lent     struct{ Book string }
	returned struct{ Book string }
	fined    struct {
		Book string
		At   time.Time
	}
	announced struct{ Book string }
)

const week = 7 * 24 * time.Hour

var (
	loans   = service.NewTable[string, loan]("loans").PartitionBy(func(book string) string { return book })
	library = []service.Event{
		service.Apply("lent", func(w *service.Writes, l lent) { loans.Insert(w, l.Book, loan{}) }, loans),
		service.Apply("returned", func(w *service.Writes, r returned) { loans.Update(w, r.Book, func(l *loan) { l.Back = true }) }, loans),
		service.Apply("fined", func(w *service.Writes, f fined) { loans.Update(w, f.Book, func(l *loan) { l.Fined = true }) }, loans),
		service.Apply("announced", func(w *service.Writes, a announced) { loans.Update(w, a.Book, func(l *loan) { l.Announced = true }) }, loans),
	}
	fine = service.Then("fine", week, func(d *service.Decision, l lent) error {
		return putIf(d, !rowOf(d, loans, l.Book).Back, fined{l.Book, d.Now()})
	})
)

func withLibrary(reactions ...service.Event) []service.Event {
	return slices.Concat(library, reactions)
}

// postOffice is a provider that counts its calls.
type postOffice struct {
	mu    sync.Mutex
	keys  map[string][]string // by book
	reply func(ctx context.Context, l lent) (any, error)
}

func (p *postOffice) effect() service.Event {
	return service.Effect("announce", func(ctx context.Context, key string, l lent) (any, error) {
		p.mu.Lock()
		if p.keys == nil {
			p.keys = map[string][]string{}
		}
		p.keys[l.Book] = append(p.keys[l.Book], key)
		reply := p.reply
		p.mu.Unlock()
		if reply != nil {
			return reply(ctx, l)
		}
		return announced(l), nil
	})
}

func (p *postOffice) calls() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := map[string]int{}
	for book, keys := range p.keys {
		all[book] = len(keys)
	}
	return all
}

// clocked returns a site whose services use the log's clock. With the long lease, a slow machine causes no takeover, and a lane that is
// not given up fails the test.
func (s site) clocked() site {
	return s.with(func(o *service.Options) { o.Now, o.ReactionLease = s.log.Now, time.Hour })
}

func (s site) leased(d time.Duration) site {
	return s.with(func(o *service.Options) { o.ReactionLease = d })
}

// logged returns the transactions of all partitions whose key begins with a text.
func (s site) logged(key string) (all []waltz.Committed) {
	for p := range waltz.Partition(s.partitions) {
		for _, c := range s.log.All(p) {
			if strings.HasPrefix(c.Key, key) {
				all = append(all, c)
			}
		}
	}
	return all
}

func soon(t *testing.T, what string, is func() bool) {
	t.Helper()
	poll.Eventually(t, is, waitMax, 5*time.Millisecond, what)
}

// outcomes waits for a number of outcomes of a reaction, and returns them.
func (s site) outcomes(name string, n int) (all []waltz.Committed) {
	s.t.Helper()
	soon(s.t, fmt.Sprint(n, " outcomes of ", name), func() bool { all = s.logged("waltz.done:" + s.Name + ":" + name + ":"); return len(all) >= n })
	require.Len(s.t, all, n)
	return all
}

func books(from, to int) (all []any, once map[string]int) {
	once = map[string]int{}
	for i := from; i < to; i++ {
		all, once[fmt.Sprint("book ", i)] = append(all, lent{fmt.Sprint("book ", i)}), 1
	}
	return all, once
}

func TestEffectRunsOnceThroughInstancesDeploysAndRebuilds(t *testing.T) {
	onAnySystem(t, 3, func(t *testing.T, s site) {
		s = s.clocked()
		past, _ := books(100, 105)
		s.after(library, past...)

		var post postOffice
		events := withLibrary(post.effect())
		// Two share a database. The third has its own, as the next Version would.
		instances := []*running{s.start(events...), s.start(events...), s.emptied().start(events...)}
		all, once := books(0, 60)
		race(t, instances, 30, func(d *service.Decision, i int) error { return d.Put(all[i]) })
		s.outcomes("announce", 30)
		for i, r := range instances[:2] { // lanes are handed over under load
			var stopping sync.WaitGroup
			stopping.Go(func() { assert.NoError(t, r.stop()) })
			instances[2].put(all[30+10*i : 40+10*i]...)
			stopping.Wait()
		}
		s.outcomes("announce", 50)
		require.NoError(t, instances[2].stop())

		s.after(library, all[50:55]...) // a rollback
		rebuilt := s.emptied().start(events...)
		rebuilt.put(all[55:]...)
		s.outcomes("announce", 60)
		require.Equal(t, once, post.calls(), "no mail for the past, and one for all else")
		require.Equal(t, []string{"60"}, rebuilt.rows(1, `SELECT count(*) FROM loans WHERE announced`))
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(post.keys))...)))), 60, "each has its own key")
		require.Empty(t, rebuilt.logged())
	})
}

func TestTimerSurvivesTheDatabase(t *testing.T) {
	onAnySystem(t, 3, func(t *testing.T, s site) {
		s = s.clocked()
		events := withLibrary(fine)
		s.after(events, lent{"kept"}, lent{"back"}, returned{"back"})
		s.log.Advance(week - time.Hour)
		r := s.emptied().start(events...)
		r.put(lent{"later"})
		s.log.Advance(time.Hour)
		outcomes := s.outcomes("fine", 2)
		require.Equal(t, []string{"kept"}, r.rows(1, `SELECT id FROM loans WHERE fined`))
		cause := slices.IndexFunc(s.logged(""), func(c waltz.Committed) bool { return string(c.Data) == `{"Book":"kept"}` })
		at := s.logged("")[cause].Time.Add(week).Format(time.RFC3339Nano)
		require.True(t, slices.ContainsFunc(outcomes, func(c waltz.Committed) bool { return string(c.Data) == `{"Book":"kept","At":"`+at+`"}` }))
		require.NoError(t, r.stop())

		// On the rows of today, the decline would be a fine.
		always := service.Then("fine", week, func(d *service.Decision, l lent) error { return d.Put(fined{Book: l.Book}) })
		r = s.emptied().start(withLibrary(always)...)
		s.log.Advance(week)
		s.outcomes("fine", 3)
		require.Equal(t, []string{"kept", "later"}, r.rows(1, `SELECT id FROM loans WHERE fined ORDER BY id`))
	})
}

// An owner is killed before it has recorded how far it is, and the next program would place its follow-ups elsewhere.
func TestOutcomeIsFoundInAnotherPartition(t *testing.T) {
	onAnySystem(t, 4, func(t *testing.T, s site) {
		s = s.clocked().leased(100 * time.Millisecond)
		sequel := func(suffix string) []service.Event {
			return withLibrary(service.Then("sequel", 0, func(d *service.Decision, r returned) error { return d.Put(lent{r.Book + suffix}) }))
		}
		r := s.start(sequel(" II")...)
		for _, book := range strings.Fields("a b c d e f g h") {
			r.put(lent{book}, returned{book})
		}
		s.outcomes("sequel", 8)
		require.NoError(t, r.Close())
		r = s.emptied().start(sequel(", part two")...)
		for _, book := range strings.Fields("i j k l m n o p") {
			r.put(lent{book}, returned{book})
		}
		soon(t, "the new ones are done", func() bool {
			return r.rows(1, `SELECT count(*) FROM loans WHERE id > 'i' AND id LIKE '%two'`)[0] == "8"
		})
		s.outcomes("sequel", 16)
	})
}

func TestStandbyTakesOverFromADeadOwner(t *testing.T) {
	s := onSQLite(t, 1).clocked().leased(200 * time.Millisecond)
	calling := make(chan struct{})
	dying := postOffice{reply: func(ctx context.Context, _ lent) (any, error) {
		close(calling)
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	owner := s.start(withLibrary(dying.effect())...)
	owner.put(lent{"a"})
	<-calling
	soon(t, "a slow call keeps the lease", func() bool { return len(s.logged("waltz.claim:")) > 3 })
	require.NoError(t, owner.Close())
	var post postOffice
	s.emptied().start(withLibrary(post.effect())...)
	s.outcomes("announce", 1)
	require.Equal(t, dying.keys, post.keys, "the provider gets the same key")
}

func TestLogOfEffectsStaysQuiet(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	var post postOffice
	r := s.start(withLibrary(post.effect())...)
	for i := range 10 {
		r.put(lent{fmt.Sprint(i)})
		s.outcomes("announce", i+1)
	}
	require.Len(t, s.logged(""), 2+2*10, "the beginning, one claim, and no more")
}

// More causes than a window holds are committed while nothing runs, and while the provider is slow.
func TestBacklogIsReadFromTheLog(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	type scanned struct{ Page, Text string }
	onScanned := service.Apply("scanned", func(*service.Writes, scanned) {})
	var running, most atomic.Int32
	var pages sync.Map
	open := make(chan struct{})
	index := service.Effect("index", func(_ context.Context, _ string, c scanned) (any, error) {
		n := running.Add(1)
		defer running.Add(-1)
		for m := most.Load(); n > m && !most.CompareAndSwap(m, n); m = most.Load() {
		}
		<-open
		_, twice := pages.LoadOrStore(c.Page, true)
		assert.False(t, twice, c.Page)
		return nil, nil
	}).With(service.ReactionOptions{Concurrency: 3, Timeout: time.Hour})
	s.after([]service.Event{onScanned, onFunded, index}, funded{"a", 1})
	scan := func(from, to int) {
		for i := from; i < to; i++ {
			s.raw(0, "scanned", fmt.Sprintf(`{"Page":"%d","Text":"%s"}`, i, strings.Repeat("x", 100<<10)))
			s.raw(0, "of another service", "")
		}
	}
	scan(0, 50)
	r := s.start(onScanned, onFunded, index)
	scan(50, 100)
	soon(t, "all slots are taken", func() bool { return running.Load() == 3 })
	require.Positive(t, r.Stats().Reactions[0].Late)
	close(open)
	soon(t, "all are done", func() bool { return r.Stats().Reactions[0].Outcomes == 100 })
	s.outcomes("index", 100)
	require.EqualValues(t, 3, most.Load())
}

// ask appends an operator's request for all tasks.
func (s site) ask(step reaction.Step, name string) {
	r := reaction.Record{Step: step, Service: s.Name, Reaction: name, Range: &reaction.Range{Last: 1 << 40}}
	for p := range waltz.Partition(s.partitions) {
		key := reaction.Lane{Service: s.Name, Reaction: name, Partition: p}.AskKey(time.Now())
		s.log.Append(p, waltz.Transaction{Header: reaction.Header, Data: r.Data(), Key: key, Unseen: waltz.ID(len(s.log.All(p)))})
	}
}

func TestFailuresAreSetAsideAndRetried(t *testing.T) {
	onAnySystem(t, 2, func(t *testing.T, s site) {
		s = s.clocked().leased(time.Hour)
		var mended atomic.Bool
		post := postOffice{reply: func(ctx context.Context, l lent) (any, error) {
			switch book := l.Book; {
			case mended.Load() && book != "hopeless":
			case book == "refused":
				return nil, errNo
			case book == "invalid":
				return nil, service.Invalid(errors.New("no such street"))
			case book == "elsewhere":
				return announced{"good"}, nil
			case book == "panics":
				panic("boom")
			case book == "slow":
				<-ctx.Done()
				return nil, ctx.Err()
			case book != "good":
				return nil, errors.New("no mailbox for reader@example.com \x00\xff")
			}
			return announced(l), nil
		}}
		events := withLibrary(post.effect().With(service.ReactionOptions{Attempts: 3, BackoffMin: time.Hour, Timeout: 500 * time.Millisecond, Concurrency: 2}))
		r := s.start(events...)
		r.put(lent{"fails"}, lent{"hopeless"}, lent{"panics"}, lent{"slow"}, lent{"invalid"}, lent{"elsewhere"}, lent{"refused"}, lent{"good"})
		s.outcomes("announce", 2)
		soon(t, "all have failed once", func() bool { return r.Stats().Reactions[0].Failures == 6 })
		require.Equal(t, 1, post.calls()["fails"], "it backs off")
		soon(t, "six are set aside", func() bool { s.log.Advance(time.Hour); return len(s.logged("waltz.aside:")) == 6 })
		require.Equal(t, map[string]int{"fails": 3, "hopeless": 3, "panics": 3, "slow": 3, "invalid": 1, "elsewhere": 1, "refused": 1, "good": 1}, post.calls())
		errs := strings.Join(s.sql(`SELECT attempts, error FROM waltz_reaction_errors`), "\n")
		for _, want := range []string{"3|no mailbox for reader@", "3|panic: boom", "3|context deadline exceeded", "1|declined: no such street", "1|the effect was done, and its result can't be committed"} {
			require.Contains(t, errs, want)
		}
		for _, c := range s.logged("") {
			require.NotContains(t, string(c.Data), "reader@")
		}
		require.NoError(t, r.stop())

		s = s.emptied().leased(time.Second)
		r = s.start(events...)
		soon(t, "they are counted after a rebuild", func() bool { return r.Stats().Reactions[0].SetAside == 6 })
		mended.Store(true)
		s.ask(reaction.Retry, "announce")
		s.outcomes("announce", 7)
		soon(t, "one fails again", func() bool { return len(s.logged("waltz.aside:")) == 7 && r.Stats().Reactions[0].SetAside == 1 })
		s.ask(reaction.Discard, "announce")
		s.outcomes("announce", 8)
		soon(t, "none is left", func() bool {
			return r.Stats().Reactions[0].SetAside == 0 && s.sql(`SELECT task FROM waltz_reaction_errors`) == nil
		})
		require.Equal(t, map[string]int{"fails": 4, "hopeless": 4, "panics": 4, "slow": 4, "invalid": 2, "elsewhere": 2, "refused": 1, "good": 1}, post.calls())
		require.Len(t, slices.Compact(post.keys["fails"]), 1)
	})
}

func TestEffectThatIgnoresItsContextIsSetAside(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1).clocked()
	answer := make(chan struct{})
	post := postOffice{reply: func(_ context.Context, l lent) (any, error) { <-answer; return nil, nil }}
	r := s.start(withLibrary(post.effect().With(service.ReactionOptions{Timeout: time.Millisecond}))...)
	r.put(lent{"a"})
	soon(t, "it is set aside", func() bool { return len(s.logged("waltz.aside:")) == 1 })
	close(answer)
	s.outcomes("announce", 1)
	require.Equal(t, map[string]int{"a": 1}, post.calls())
}

func TestDeadLetterCausesNothing(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	post := postOffice{reply: func(context.Context, lent) (any, error) { return nil, nil }}
	r := s.start(withLibrary(post.effect().With(service.ReactionOptions{Attempts: 1}))...)
	r.put(lent{"first"})
	s.raw(0, "lent", `{"Book":"without its lock"}`)
	s.raw(0, "lent", `not JSON`)
	s.raw(0, "lent", `{"Book":"again"}`, waltz.LockName("loans").Text("again"))
	s.raw(0, "lent", `{"Book":"again"}`, waltz.LockName("loans").Text("again")) // only the tables can tell that it fails
	s.raw(0, "lent", `{"Book":"foreign"}`, waltz.LockName("loans").Text("foreign"))
	soon(t, "all are settled", func() bool { return len(s.logged("waltz.aside:"))+len(s.logged("waltz.done:")) == 6 })
	soon(t, "the reason is logged after the record", func() bool { return strings.Contains(r.logged(), "is a dead letter") })
	s.sql(`UPDATE waltz_dead_letters SET state = 'discarded'`)
	s.ask(reaction.Retry, "announce")
	s.outcomes("announce", 6)
	require.Equal(t, map[string]int{"first": 1, "again": 1, "foreign": 1}, post.calls())
}

func TestReactionsWithOwnSQLAndWithoutMemory(t *testing.T) {
	onEachSystem(t, 2, func(t *testing.T, s site) {
		s = s.clocked().tables(`CREATE TABLE IF NOT EXISTS notes (n INTEGER)`).with(func(o *service.Options) { o.MemoryMax = -1 })
		type counted struct{ N int }
		r := s.start(
			service.On("counted", func(ctx context.Context, tx service.Tx, c counted) error {
				return tx.Exec(ctx, fmt.Sprintf(`INSERT INTO notes VALUES (%d)`, c.N))
			}, service.ChangesNothing[counted]()),
			service.Then("count", 0, func(d *service.Decision, c counted) error { return putIf(d, c.N < 5, counted{c.N + 1}) }),
		)
		r.put(counted{1})
		s.outcomes("count", 5)
		require.Equal(t, []string{"1", "2", "3", "4", "5"}, r.rows(1, `SELECT n FROM notes ORDER BY n`))
	})
}

func TestReactionMistakes(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	never := func(*service.Decision, lent) error { return errNo }
	s.refuses(`two reactions have the name "fine"`, withLibrary(fine, fine)...)
	s.refuses("want a name of 1 to 64", withLibrary(service.Then("a:b", 0, never))...)
	s.refuses("the delay is -1s", withLibrary(service.Then("a", -time.Second, never))...)
	s.refuses("Attempts is -1", withLibrary(fine.With(service.ReactionOptions{Attempts: -1}))...)
	s.refuses("has no such kind of transaction", onFunded, fine)
	s.refuses(`"funded" is no reaction`, onFunded.With(service.ReactionOptions{}), onSent)

	r := s.start(withLibrary(fine)...)
	_, err := r.Decide(t.Context(), "waltz.done:test:fine:0:0000000000000001:1", func(d *service.Decision) error { return d.Put(lent{"a"}) })
	require.Equal(t, service.CodeInvalid, r.CodeOf(err), "a caller can't take the place of an outcome")
	r.put(lent{"a"})
	require.NoError(t, r.stop())
	second := service.Then("fine-2", week, never)
	s.refuses("has the reaction fine, and this release lacks it", withLibrary(second)...)
	s.after(withLibrary(fine, second), lent{"b"})
	r = s.start(withLibrary(fine, service.Ignore("fine-2"))...)
	r.put(lent{"c"})
	require.Empty(t, r.logged())
	require.NoError(t, r.stop())
	s.refuses("has had another kind as its cause", withLibrary(service.Then("fine", 0, func(*service.Decision, returned) error { return errNo }))...)
}

func TestSandboxAdvances(t *testing.T) {
	down := true
	post := postOffice{reply: func(_ context.Context, l lent) (any, error) {
		if down && l.Book == "a" {
			return nil, errors.New("down")
		}
		return announced(l), nil
	}}
	b := service.NewSandbox(withLibrary(fine, post.effect())...)
	began := b.Now
	require.NoError(t, b.Given(lent{"a"}, lent{"b"}, returned{"b"}))
	got, err := b.Advance(week - time.Second)
	require.EqualError(t, err, "reaction announce: down")
	require.Equal(t, []any{announced{"b"}}, got)
	down = false
	got, err = b.Advance(time.Hour)
	require.NoError(t, err)
	require.Equal(t, []any{announced{"a"}, fined{"a", began.Add(week)}}, got)
	require.Equal(t, post.keys["a"][0], post.keys["a"][1])
	require.Equal(t, began.Add(week+time.Hour-time.Second), b.Now)
}

// A restore has cut off an outcome in another partition, and has kept the claim that counts it.
func TestRestoredLogRepeatsLostFollowUps(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	claim := func(name string, number int64, settled waltz.ID) {
		r := reaction.Record{Step: reaction.Claimed, Service: s.Name, Reaction: name, Claim: &reaction.Claim{
			Number: number, Header: waltz.NewKind[lent]("lent").Header, Start: 0, Settled: settled, Log: "the ancestor",
		}}
		s.log.Append(0, waltz.Transaction{Header: reaction.Header, Key: reaction.Lane{Service: s.Name, Reaction: name}.ClaimKey(number), Data: r.Data()})
	}
	s.after(library, lent{"before the reaction"}, lent{"lost"})
	claim("fine", 1, 1)
	claim("announce", 1, 1)
	var post postOffice
	r := s.start(withLibrary(fine, post.effect())...)
	r.put(lent{"new"})
	s.awaitKeys(reaction.HoldKey(s.Name, r.Log().LogID()), 1)
	s.record(0, reaction.ReleaseKey(s.Name, r.Log().LogID(), time.Now()), &reaction.Record{Step: reaction.Released, Service: s.Name})
	s.log.Advance(week)
	s.outcomes("fine", 2)
	s.outcomes("announce", 1)
	require.Equal(t, []string{"lost", "new"}, r.rows(1, `SELECT id FROM loans WHERE fined ORDER BY id`))
	require.Equal(t, map[string]int{"new": 1}, post.calls(), "an effect's outcome is never cut off before its claim")
}

func TestRequestsAreAnsweredOnceAlsoByTheNextInstance(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	post := postOffice{reply: func(context.Context, lent) (any, error) { return nil, errors.New("down") }}
	events := withLibrary(post.effect().With(service.ReactionOptions{Attempts: 1}))
	r := s.start(events...)
	all, _ := books(0, 100)
	r.put(all...)
	soon(t, "all are set aside", func() bool { return len(s.logged("waltz.aside:")) == 100 })
	require.NoError(t, r.stop())
	post = postOffice{}
	for range 3 {
		s.ask(reaction.Retry, "announce")
	}
	r = s.start(events...)
	s.outcomes("announce", 100)
	r.put(lent{"book 100"})
	s.outcomes("announce", 101)
	require.NoError(t, r.stop())
	_, once := books(0, 101)
	require.Equal(t, once, post.calls())
}

func TestFollowUpsThatCannotSucceedAreSetAside(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	r := s.start(withLibrary(service.Then("odd", 0, func(d *service.Decision, l lent) error {
		switch l.Book {
		case "slow":
			<-d.Context().Done()
		case "exits":
			runtime.Goexit()
		case "misses a row":
			l.Book = "none"
		}
		return d.Put(fined{Book: l.Book})
	}).With(service.ReactionOptions{Attempts: 1, Timeout: time.Second}))...)
	r.put(lent{"slow"}, lent{"exits"}, lent{"misses a row"})
	soon(t, "all are set aside", func() bool { return len(s.logged("waltz.aside:")) == 3 })
	require.Empty(t, s.logged("waltz.done:"))
}

// Together, they are larger than a window.
func TestTasksThatBackOffLeaveRoom(t *testing.T) {
	s := onSQLite(t, 1).clocked()
	type scanned struct{ Text string }
	r := s.start(service.Apply("scanned", func(*service.Writes, scanned) {}), service.Effect("index", func(_ context.Context, _ string, c scanned) (any, error) {
		if c.Text != "" {
			return nil, errors.New("too long")
		}
		return nil, nil
	}).With(service.ReactionOptions{BackoffMin: time.Hour}))
	r.put(slices.Repeat([]any{scanned{strings.Repeat("x", 500<<10)}}, 12)...)
	r.put(scanned{})
	s.outcomes("index", 1)
}
