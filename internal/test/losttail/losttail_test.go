package losttail

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

var (
	programs testrun.Programs
	servers  dbtest.Servers
)

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnPostgreSQL)
	code := servers.Run(m)
	programs.Remove()
	os.Exit(code)
}

// site is a pair of servers behind a pooler.
type site struct {
	*testing.T
	pair *dbtest.Pair
	url  string
}

func newSite(t *testing.T) site {
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	pair.UsePgBouncer(t, "transaction")
	return site{t, pair, pair.URL(pair.CreateDatabase(t))}
}

func (s site) failOver() {
	require.NoError(s, s.pair.Primary().Kill())
	s.pair.Promote(s)
	s.pair.MoveAddress(s)
}

func (s site) dial() *waltz.Client {
	log, err := waltz.Dial(s.Context(), s.url, waltz.Options{Schemes: []waltz.Scheme{pglog.Scheme}})
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, log.Close()) })
	return log
}

func (s site) openDB(address string) *sql.DB {
	db, err := postgres.OpenDB(address)
	require.NoError(s, err)
	s.Cleanup(func() { _ = db.Close() }) // its server may be gone
	return db
}

func (s site) logger() *slog.Logger { return slog.New(slog.NewTextHandler(s.Output(), nil)) }

func (s site) await(what string, done func() bool) {
	s.Helper()
	poll.Eventually(s, done, time.Minute, 20*time.Millisecond, what)
}

// start runs something until the test ends, and returns a function that waits for its error.
func (s site) start(run func(context.Context) error) (wait func() error) {
	ended := make(chan error, 1)
	go func() { ended <- run(s.Context()) }()
	wait = sync.OnceValue(func() error { return <-ended })
	s.Cleanup(func() { s.Log("ended with", wait()) })
	return wait
}

func TestAnApplierWakesWithALostBatch(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	log := s.dial()
	add := func(data string) waltz.ID {
		id, err := log.Append(ctx, 0, waltz.Transaction{Header: 1, Data: []byte(data)})
		require.NoError(t, err)
		return id
	}
	frozen := make(chan struct{})
	awake, wake := context.WithCancel(ctx)
	defer wake()
	applied := make(chan string, 100)
	decode := func(c waltz.Committed) (string, error) { return string(c.Data), nil }
	apply := func(_ context.Context, _ *postgres.Tx, all []string) error {
		applied <- all[0]
		if all[0] == "lost" && awake.Err() == nil {
			return applier.WithClass(applier.ClassBackOff, errors.New("not yet"))
		}
		return nil
	}
	o := applier.Options{Name: "view", Logger: s.logger()}
	freeze := sync.OnceFunc(func() {
		close(frozen)
		<-awake.Done()
	})
	o.Hooks.Retrying = func(waltz.Partition, applier.Fault, time.Duration) { freeze() }
	losses := make(chan waltz.Partition, 100)
	o.Hooks.TailLost = func(p waltz.Partition) { losses <- p }
	view, err := postgres.Open(ctx, log, s.url, o, applier.OnHeaders([]waltz.Header{1}, decode, apply, nil))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, view.Close()) })
	s.start(view.Run)
	require.NoError(t, view.WaitFor(ctx, 0, add("kept")))
	require.Equal(t, "kept", <-applied)

	s.pair.StopReplication(t)
	id := add("lost")
	<-frozen
	require.Equal(t, "lost", <-applied)
	s.failOver()
	require.Equal(t, id, add("new"))
	wake()
	require.Equal(t, "new", <-applied)
	require.NoError(t, view.WaitFor(ctx, 0, id))
	require.NotEmpty(t, losses)
}

type sale struct{ Seat, Buyer string }

type seat struct{ Buyer string }

var seats = service.NewTable[string, seat]("seats")

func (s site) open(name string, db service.Database, events ...service.Event) *service.Service {
	opened, err := s.tryOpen(name, db, events...)
	require.NoError(s, err)
	return opened
}

func (s site) tryOpen(name string, db service.Database, events ...service.Event) (*service.Service, error) {
	o := service.Options{Name: name, Log: s.url + "&partitions=2", Schemes: []waltz.Scheme{pglog.Scheme}, Database: db, Logger: s.logger(), ReactionLease: time.Second}
	sold := service.Apply("sold", func(w *service.Writes, v sale) { seats.Put(w, v.Seat, seat{v.Buyer}) }, seats)
	return service.Open(s.Context(), o, append(events, sold)...)
}

// sell repeats a request until it has an answer, as a caller does.
func (s site) sell(at *service.Service, v sale) (code service.Code) {
	s.await("an answer", func() bool {
		_, _, err := service.Do(s.Context(), at, service.Request{Key: v.Buyer, Method: "sell", Body: v}, func(d *service.Decision) (sale, error) {
			if seats.Has(d, v.Seat) {
				return v, service.Decline(errors.New("sold out"))
			}
			return v, nil
		})
		code = at.CodeOf(err)
		return code != service.CodeUnavailable && code != service.CodeUnknown
	})
	return code
}

func TestAServiceContinuesAndHoldsItsReactions(t *testing.T) {
	s := newSite(t)
	status := statustest.New(t, &programs, "--log", s.url, "--db", s.url)
	var mailed sync.Map
	mail := service.Effect("mail", func(_ context.Context, _ string, v sale) (any, error) {
		mailed.Store(v.Buyer, true)
		return nil, nil
	})
	hasMail := func(buyer string) bool {
		_, has := mailed.Load(buyer)
		return has
	}
	witness := s.open("shop", postgres.At(s.url), mail)
	s.start(witness.Run)
	elsewhere := s.open("copy", sqlite.At("sqlite://"+filepath.Join(t.TempDir(), "copy.db")))
	stopped := s.start(elsewhere.Run)
	require.Equal(t, service.CodeOK, s.sell(witness, sale{"1", "ann"}))
	s.await("the declarations of both, which the failover must keep", func() bool {
		catalog, err := contract.Load(t.Context(), witness.Log())
		return err == nil && len(catalog.Services) == 2
	})

	s.pair.StopReplication(t)
	require.Equal(t, service.CodeOK, s.sell(witness, sale{"2", "bob"}))
	require.Equal(t, service.CodeDeclined, s.sell(witness, sale{"2", "cyd"}))
	decide := func() (done bool, _ error) {
		res, err := witness.Decide(t.Context(), "eve", func(d *service.Decision) error { return d.Put(sale{"3", "eve"}) })
		return res.AlreadyDone, err
	}
	_, err := decide()
	require.NoError(t, err)
	require.NoError(t, elsewhere.CatchUp(t.Context()))
	s.failOver()

	done, _ := decide() // it may end with the instance
	require.False(t, done, "her key is lost")
	require.Equal(t, service.CodeOK, s.sell(witness, sale{"2", "cyd"}), "the seat is free again")
	require.Equal(t, service.CodeDeclined, s.sell(witness, sale{"2", "bob"}), "his key is lost, too")
	require.Equal(t, service.CodeDeclined, s.sell(witness, sale{"1", "dan"}))
	require.EqualValues(t, 1, witness.Stats().Losses)
	require.ErrorIs(t, stopped(), applier.ErrDiverged)
	require.ErrorContains(t, stopped(), "rebuild the view")

	later := s.open("shop", postgres.At(s.url), mail)
	s.start(later.Run)
	s.await("the hold", func() bool { return later.Stats().Reactions[0].AwaitsRelease })
	problem := status.Turns(runbook.LostTail, "^log: It has lost committed transactions.* since 2")
	require.False(t, hasMail("cyd"))

	// The copy stays stopped. Unless it is retired, the status soon says that its rows were not compared.
	problem.Command = `waltz service retire copy --force --log "$LOG" && ` + problem.Command + " --yes"
	status.Repairs(problem, "DB="+s.url, "LOG="+s.url)
	s.await("the effect", func() bool { return hasMail("cyd") })
}

func TestServicesThatWereStoppedDuringALossAreHeldOrRefused(t *testing.T) {
	s := newSite(t)
	effect := func(name string) service.Event {
		return service.Effect(name, func(context.Context, string, sale) (any, error) { return nil, nil })
	}
	sellOnce := func(at *service.Service, v sale) {
		ctx, stop := context.WithCancel(t.Context())
		ended := s.start(func(context.Context) error { return at.Run(ctx) })
		require.Equal(t, service.CodeOK, s.sell(at, v))
		s.await("the claim", func() bool { return at.Stats().Reactions[0].Outcomes > 0 })
		require.NoError(t, at.CatchUp(ctx))
		stop()
		require.NoError(t, ended())
	}
	witness := s.open("shop", postgres.At(s.url), effect("mail"))
	s.start(witness.Run)
	fitting := sqlite.At("sqlite://" + filepath.Join(t.TempDir(), "fitting.db"))
	ahead := sqlite.At("sqlite://" + filepath.Join(t.TempDir(), "ahead.db"))
	sellOnce(s.open("fines", fitting, effect("fine")), sale{"1", "ann"})

	s.pair.StopReplication(t)
	sellOnce(s.open("gifts", ahead, effect("gift")), sale{"2", "bob"})
	require.NoError(t, witness.CatchUp(t.Context()))
	s.failOver()
	for i := range 40 { // the log uses the lost IDs again
		require.Equal(t, service.CodeOK, s.sell(witness, sale{fmt.Sprint("row ", i), fmt.Sprint("buyer ", i)}))
	}
	require.EqualValues(t, 1, witness.Stats().Losses)

	later := s.open("fines", fitting, effect("fine"))
	s.start(later.Run)
	s.await("the hold", func() bool { return later.Stats().Reactions[0].AwaitsRelease })

	forbidden := service.Effect("gift", func(_ context.Context, _ string, v sale) (any, error) {
		t.Errorf("tables with lost transactions have run the effect of %v", v)
		return nil, nil
	})
	refused, err := s.tryOpen("gifts", ahead, forbidden)
	if err == nil { // Open does not wait for a slow log, and leaves the comparison to Run
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = refused.Run(ctx)
	}
	require.ErrorIs(t, err, applier.ErrDiverged)
}

// The source's slot may have passed the lost change. Then only a new copy has it.
func TestACapturedSinkSkipsNoChange(t *testing.T) {
	testrun.Long(t)
	s := newSite(t)
	address := servers.PostgreSQL(t).NewDatabase(t)
	source := s.openDB(address)
	target := s.openDB(s.url)
	change := func(statement string, want int) {
		_, err := source.ExecContext(t.Context(), statement)
		require.NoError(t, err)
		s.await(statement, func() bool {
			var sum int
			return target.QueryRowContext(t.Context(), "SELECT n FROM total").Scan(&sum) == nil && sum == want
		})
	}
	_, err := source.ExecContext(t.Context(), "CREATE TABLE item (id int PRIMARY KEY)")
	require.NoError(t, err)
	const file = `
sink: items
source: { postgres: %q }
target: %q
derived: [{ view: total, materialized: true, sql: "SELECT sum(id) AS n FROM item" }]`
	sink, err := sinks.Parse("items.yaml", fmt.Appendf(nil, file, address, s.url), sinks.Options{})
	require.NoError(t, err)
	log := applier.FromClient(s.dial())
	s.start(func(ctx context.Context) error { return sink.Run(ctx, log, applier.Options{Logger: s.logger()}, nil) })
	change("INSERT INTO item VALUES (1)", 1)
	s.pair.StopReplication(t)
	change("INSERT INTO item VALUES (2)", 3)
	s.failOver()
	change("INSERT INTO item VALUES (4)", 7)
}
