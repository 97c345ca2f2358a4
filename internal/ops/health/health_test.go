package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/ops/sinkfile"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

const patience, often = 2 * time.Minute, 20 * time.Millisecond

// world is a log in this process with a monitor, whose clock can be set ahead.
type world struct {
	*Monitor
	t       *testing.T
	address string
	log     *embedded.Waltz
	client  *waltz.Client
	sources []Source
	ahead   atomic.Int64
}

func newWorld(t *testing.T, o embedded.Options, sources ...Source) *world {
	for i := range sources {
		sources[i].File = sinkfile.File{}
	}

	o.Dir = t.TempDir()
	o.Listen = "127.0.0.1:0"
	log, err := embedded.Open(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Transport().Close() })
	w := &world{t: t, log: log, address: "waltz://" + log.Addr().String(), sources: sources}
	observer := new(adminrpc.Observer)
	w.client, err = waltz.Dial(t.Context(), w.address, waltz.Options{GRPC: []grpc.DialOption{observer.DialOption()}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.client.Close()) })
	w.Monitor = NewMonitor(Options{
		Client: w.client, Observer: observer, Timeout: time.Minute, Sources: func() []Source { return w.sources },
		now: func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) },
	})
	t.Cleanup(w.Close)
	return w
}

func (w *world) advance(d time.Duration) { w.ahead.Add(int64(d)) }

// now returns a verdict from new checks that know the log's marks. A check waits for those only for marksMax.
func (w *world) now() Verdict {
	for end := time.Now().Add(patience); ; {
		v := w.check()
		late := strings.Contains(fmt.Sprint(partOf(v, PartViews).Findings), "because the log does not answer")
		if !late || time.Now().After(end) {
			return v
		}
	}
}

// check returns a verdict from new checks.
func (w *world) check() Verdict {
	w.Monitor.log.expire()
	w.archive.expire()
	w.backups.expire()
	for _, s := range w.sources {
		w.watch(s).inspection.expire()
		w.watch(s).slot.expire()
	}
	return w.Verdict(w.t.Context(), patience)
}

func (p *probe[T]) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expiry = time.Time{}
}

// await waits until a part has a level, and a text in its summary, its findings or their commands.
func (w *world) await(name string, level Level, text string) (v Verdict) {
	w.t.Helper()
	poll.EventuallyWithT(w.t, func(t *assert.CollectT) {
		v = w.now()
		p := partOf(v, name)
		all := p.Summary
		for _, f := range p.Findings {
			all += fmt.Sprintf("\n%s\n%s", f, f.Command)
			assert.True(t, f.Command != "" || !f.Level.Problem(), "%s has no command", f)
		}
		assert.Equal(t, level, p.Level, all)
		assert.Contains(t, all, text)
	}, patience, often)
	if level.Problem() {
		require.False(w.t, v.Well)
	}
	return v
}

func partOf(v Verdict, name string) Part {
	for _, p := range v.Parts {
		if p.Name == name {
			return p
		}
	}
	return Part{}
}

func (w *world) append(data string) {
	_, err := w.client.Append(w.t.Context(), 0, waltz.Transaction{Data: []byte(data)})
	require.NoError(w.t, err)
}

// background runs something until stop is called, or the test ends.
func background(t *testing.T, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func TestALogAloneIsWellAndSaysWhatItLacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, embedded.Options{Partitions: 2})
	v := w.await(PartLog, OK, "2 partitions in one process")
	require.True(t, v.Well)
	for _, p := range v.Parts[1:] {
		require.Equal(t, Absent, p.Level, p.Name)
	}
	require.Equal(t, "not given (--db, --sink)", partOf(v, PartViews).Summary)
}

func TestWhatCannotBeCheckedIsNotWell(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := newWorld(t, embedded.Options{}, Source{DB: "sqlite://" + filepath.Join(dir, "no.db")})
	requireNoCommand := func(text string) {
		v := w.now()
		require.Equal(t, Unknown, v.Level)
		f := partOf(v, PartViews).Findings[0]
		require.Contains(t, f.Text, text)
		require.Empty(t, f.Command, "no command of Waltz tells more")
	}
	requireNoCommand("does not exist yet")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "no.db"), nil, 0o600))
	requireNoCommand("Is the address right?")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "no.db"), []byte("this is not a database, and never was"), 0o600))
	w.await(PartViews, Bad, "can't be read")
	w.await(PartReactions, Unknown, "1 database not read")
	w.await(PartServices, Unknown, "1 database not read")

	m := NewMonitor(Options{LogError: errors.New("connection refused")})
	defer m.Close()
	v, err := m.Final(t.Context())
	require.NoError(t, err)
	require.Equal(t, []Level{Bad, Bad, Unknown}, []Level{v.Level, partOf(v, PartLog).Level, partOf(v, PartArchive).Level})
}

func TestSink(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, db := filepath.Join(dir, "sales.yaml"), "sqlite://"+filepath.Join(dir, "sales.db")
	text := "sink: sales\ntarget: " + db + "\nsource: { record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	w.await(PartViews, Warn, "is not built yet")

	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	run := func() (stop func()) {
		view, err := sink.Open(t.Context(), w.client, applier.Options{})
		require.NoError(t, err)
		return background(t, func(ctx context.Context) {
			_ = view.Run(ctx)
			assert.NoError(t, view.Close())
		})
	}
	stop := run()
	w.append(`{"n":1}`)
	// A view that has just fallen behind is well, too. The monitor must not see it behind before the first look below.
	poll.EventuallyWithT(t, func(c *assert.CollectT) {
		inspection, err := w.inspect(t.Context(), w.sources[0], new(history))
		require.NoError(c, err)
		require.Len(c, inspection.Views, 1)
		require.EqualValues(c, 1, inspection.Views[0].Applied)
	}, patience, often)
	require.True(t, w.await(PartViews, OK, "1 view").Well)
	require.NoError(t, sink.Pause(t.Context(), true))
	w.await(PartViews, Warn, "waltz sink resume")
	require.NoError(t, sink.Pause(t.Context(), false))
	stop()

	// A first look can't tell a stopped process from one that catches up.
	w.append(`{"n":2}`)
	w.advance(time.Hour)
	v := w.now()
	require.Equal(t, []any{Unknown, true}, []any{v.Level, v.Provisional})
	w.advance(stillMax)
	w.await(PartViews, Bad, "applies nothing. Is its process running?\nwaltz sink run")

	run()
	w.await(PartViews, OK, "1 view")
	w.append(`{"n":"twelve"}`)
	w.await(PartViews, Bad, "sink sales, version 1, partition 0: It has stopped before transaction 2")
	w.sources = []Source{{DB: db}}
	w.await(PartViews, Bad, `waltz sink rebuild "$FILE"`)
}

func TestEditedViewsAreAWarningUntilTheDatabaseHasThem(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sales.yaml")
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	const text = "sink: sales\ntarget: sqlite://sales.db\nsource: { record: { n: int64 } }\n" +
		"views: [ { table: sale, key: { n: d.n }, count: times } ]\nderived: [ %s ]\n"
	for i, derived := range []string{
		"",
		"{ view: total, materialized: true, sql: SELECT sum(times) AS n FROM sale }",
		"{ view: total, materialized: true, sql: SELECT sum(times) AS n FROM sale WHERE times > 1 }",
		"{ view: total, sql: SELECT sum(times) AS n FROM sale }",
		"{ view: total, sql: SELECT max(times) AS n FROM sale }",
		"",
	} {
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, text, derived), 0o600))
		if i > 0 {
			views := partOf(w.now(), PartViews)
			require.Equal(t, Warn, views.Level, derived)
			require.Len(t, problems(views.Findings), 1)
			require.Contains(t, views.Findings[0].Text, "are not those of the file")
		}
		sink, err := sinks.Load(file, sinks.Options{})
		require.NoError(t, err)
		_, err = sink.Build(t.Context(), w.client, sinks.BuildOptions{})
		require.NoError(t, err)
		require.Empty(t, problems(partOf(w.now(), PartViews).Findings), derived)
	}
}

// build writes a sink file that counts in a column, and brings its tables to the end of the log.
func (w *world) build(file string, version int, column string, o sinks.BuildOptions) *sinks.Sink {
	const text = "sink: sales\nversion: %d\ntarget: sqlite://sales.db\nsource: { record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: %s } ]\n"
	require.NoError(w.t, os.WriteFile(file, fmt.Appendf(nil, text, version, column), 0o600))
	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(w.t, err)
	_, err = sink.Build(w.t.Context(), w.client, o)
	require.NoError(w.t, err)
	return sink
}

// Version 2 comes after a replacement of version 1, although that has the number 10001.
func TestTheVersionAfterAReplacementIsJudged(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sales.yaml")
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	w.append(`{"n":1}`)
	w.build(file, 1, "times", sinks.BuildOptions{})
	w.build(file, 1, "sold", sinks.BuildOptions{Replace: true})
	next := w.build(file, 2, "pieces", sinks.BuildOptions{})
	require.NoError(t, next.Pause(t.Context(), true))
	v := w.now()
	require.False(t, v.Well)
	require.Contains(t, fmt.Sprint(partOf(v, PartViews).Findings), "version 2: It is paused")

	require.NoError(t, next.Pause(t.Context(), false))
	require.NoError(t, next.Promote(t.Context()))
	inspection, err := w.inspect(t.Context(), w.sources[0], new(history))
	require.NoError(t, err)
	roles := map[int]string{}
	for _, view := range inspection.Views {
		roles[view.Version] = view.Role
	}
	require.Equal(t, map[int]string{2: Active, 10001: Retired}, roles)
}

// A log keeps its ID if it loses transactions in a forced repair, or if its folder is copied back.
func TestAViewThatIsAheadOfItsLogIsNotWell(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sales.yaml")
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	w.append(`{"n":1}`)
	sink := w.build(file, 1, "times", sinks.BuildOptions{})
	require.NoError(t, viewdb.With(sink.DB(), func(db viewdb.DB) error {
		_, err := db.Pool.ExecContext(t.Context(), "UPDATE waltz_high_water_marks SET high_water_mark = 5")
		return err
	}))
	v := w.now()
	require.Equal(t, Bad, v.Level)
	require.Contains(t, fmt.Sprint(partOf(v, PartViews).Findings), "transactions that this log lacks")
	require.Contains(t, partOf(v, PartViews).Findings[0].Command, "--replace --allow-incomplete")
	w.build(file, 1, "times", sinks.BuildOptions{Replace: true, AllowIncomplete: true})
	require.True(t, w.now().Well)
}

func TestAReplacementIsAWarningUntilReadersSeeIt(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sales.yaml")
	w := newWorld(t, embedded.Options{}, Source{Sink: file})
	requireLevel := func(want Level, text string) {
		t.Helper()
		w.advance(time.Hour)
		w.now()
		w.advance(stillMax)
		views := partOf(w.now(), PartViews)
		require.Equal(t, want, views.Level, views.Findings)
		require.Contains(t, fmt.Sprint(views.Findings), text)
	}
	w.append(`{"n":1}`)
	w.build(file, 1, "times", sinks.BuildOptions{})
	const changed = "sink: sales\ntarget: sqlite://sales.db\nsource: { record: { n: int64 } }\nerrors: { data: dead_letter }\n" +
		"views: [ { table: sale, key: { n: '10 / (d.n - 1)' }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(changed), 0o600))
	requireLevel(Bad, "rules have changed, but not its version")
	w.sources[0].Building = true
	requireLevel(Warn, "is being built")
	w.sources[0].Building = false

	// The dead letter holds the replacement up before its last step. Nobody runs the old version.
	w.append(`{"n":2}`)
	sink, err := sinks.Load(file, sinks.Options{})
	require.NoError(t, err)
	_, err = sink.Build(t.Context(), w.client, sinks.BuildOptions{Replace: true})
	require.ErrorIs(t, err, sinks.ErrIncomplete)
	requireLevel(Warn, "until version 10001 has replaced them")

	w.append(`{"n":3}`)
	requireLevel(Bad, "applies nothing")
	for _, f := range partOf(w.now(), PartViews).Findings {
		require.NotContains(t, f.Command, "sink run", "it would refuse the file")
	}

	w.build(file, 1, "sold", sinks.BuildOptions{Replace: true})
	requireLevel(OK, "")
}

type order struct{ ID int64 }

// shop is a service with an effect that fails while down is set, and a timer.
type shop struct {
	*service.Service
	stop func()
}

func (w *world) openShop(o service.Options, down *atomic.Bool, backoff time.Duration) shop {
	return w.openShopWith(o, down, backoff, service.Then("remind", 24*time.Hour, func(*service.Decision, order) error { return nil }))
}

func (w *world) openShopWith(o service.Options, down *atomic.Bool, backoff time.Duration, remind service.Event) shop {
	orders := service.NewTable[int64, order]("orders")
	charge := service.Effect("charge", func(context.Context, string, order) (any, error) {
		if down.Load() {
			return nil, errors.New("the provider is down")
		}
		return nil, nil
	}).With(service.ReactionOptions{Attempts: 1_000_000, BackoffMin: backoff, BackoffMax: backoff})
	o.Name = "shop"
	o.Log = w.address
	o.Logger = slog.New(slog.DiscardHandler)
	o.ReactionLease = time.Second
	s, err := service.Open(w.t.Context(), o, service.Apply("ordered", func(w *service.Writes, v order) { orders.Put(w, v.ID, v) }, orders), charge, remind)
	require.NoError(w.t, err)
	return shop{s, background(w.t, func(ctx context.Context) {
		_ = s.Run(ctx)
		assert.NoError(w.t, s.Close())
	})}
}

func (s shop) order(t *testing.T, id int64) {
	_, err := s.Decide(t.Context(), fmt.Sprint("order-", id), func(d *service.Decision) error { return d.Put(order{id}) })
	require.NoError(t, err)
}

func TestReactionsOnSQLite(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	checkReactions(t, db, sqlite.At(db))
}

func checkReactions(t *testing.T, db string, at service.Database) {
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	var down atomic.Bool
	s := w.openShop(service.Options{Database: at}, &down, time.Hour)
	s.order(t, 1)
	w.await(PartReactions, OK, "2 reactions: 1 open, 0 failing, 0 dead")

	// The first failure of a task shows, but needs no operator.
	down.Store(true)
	s.order(t, 2)
	s.order(t, 3)
	w.await(PartReactions, OK, "5 open, 2 failing, 0 dead")
	w.await(PartReactions, OK, `reaction shop/charge: It has 2 failing tasks, which the service tries again. The last error: "the provider is down"`)
	s.stop()

	// An instance that holds its reactions keeps the view well. The timers are not due yet.
	s = w.openShop(service.Options{Database: at, HoldReactions: true}, &down, time.Hour)
	w.await(PartReactions, Warn, "All its instances run with --hold-reactions")
	w.advance(time.Hour)
	v := w.awaitStill("The running instances hold their reactions")
	require.NotContains(t, fmt.Sprint(partOf(v, PartReactions).Findings), "remind")
	w.advance(24 * time.Hour)
	w.awaitStill("service shop: No instance runs charge (due for 25 hours), remind (due for ")
	s.stop()

	// Another instance finishes the tasks, and deletes the errors of the first.
	w.ahead.Store(0)
	down.Store(false)
	s = w.openShop(service.Options{Database: at}, &down, time.Hour)
	w.await(PartReactions, OK, "3 open, 0 failing, 0 dead")
	poll.EventuallyWithT(t, func(c *assert.CollectT) { assert.Empty(c, storedErrors(t.Context(), c, db)) }, patience, often)
	s.stop()

	// The tasks of a dropped reaction never become overdue.
	w.openShopWith(service.Options{Database: at}, &down, time.Hour, service.Ignore("remind"))
	w.checkMissed(at)
}

func TestAReplacedVersionIsNoProblem(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	var down atomic.Bool
	first := w.openShop(service.Options{Database: sqlite.At(db)}, &down, time.Hour)
	first.order(t, 1)
	first.stop()
	w.openShop(service.Options{Database: sqlite.At(db), Version: 2}, &down, time.Hour).order(t, 2)
	w.advance(time.Hour)
	w.now()
	w.advance(time.Hour)
	w.await(PartReactions, OK, "2 open")
	w.await(PartViews, OK, "1 view")
}
