package contexts

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// ticket gets the next number of its counter. So a stale decision, or one applied twice, repeats or skips a number.
type ticket struct{ Counter, Number int64 }

var ticketDrawn = waltz.NewKind[ticket]("ticket.drawn")

// era is what a migration adds to each counter.
const era = 1_000_000

var nextEra = fstest.MapFS{"1_era.sql": {Data: fmt.Append(nil, "-- +goose Up\nUPDATE counters SET n = n + ", era, ";")}}

// booth is the program that draws tickets.
type booth[Tx, S any] struct {
	withContexts[Tx, S]
	counters *applier.Value[Tx, int64, int64] // nil if it uses its own SQL
	migrated atomic.Bool
}

func TestEveryDecisionIsRightThroughAFailover(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	guessing := contextsOnPostgreSQL().(withContexts[*postgres.Tx, *postgres.Snapshot])
	guessing.exec = func(ctx context.Context, tx *postgres.Tx, statement string, args ...any) error {
		_, err := tx.Exec(ctx, numbered(statement), args...)
		return err
	}

	for name, values := range map[string]bool{"queries": false, "values": true} {
		t.Run(name+" on PostgreSQL", func(t *testing.T) {
			newBooth(guessing, values).failOver(t, dbtest.PostgreSQLPair(t), migrations.Postgres)
		})
		t.Run(name+" behind PgBouncer", func(t *testing.T) {
			pair := dbtest.PostgreSQLPair(t)
			pair.UsePgBouncer(t, "transaction")
			newBooth(guessing, values).failOver(t, pair, migrations.Postgres)
		})
		t.Run(name+" on MariaDB", func(t *testing.T) {
			newBooth(contextsOnMySQL().(withContexts[*mysql.Tx, *mysql.Snapshot]), values).failOver(t, dbtest.MariaDBPair(t), migrations.MySQL)
		})
	}
}

func newBooth[Tx, S any](p withContexts[Tx, S], values bool) *booth[Tx, S] {
	b := &booth[Tx, S]{withContexts: p}
	if values {
		b.counters = applier.NewValue[Tx, int64, int64]("counters", "n")
	}
	return b
}

func (p *booth[Tx, S]) failOver(t *testing.T, pair *dbtest.Pair, dialect migrations.Dialect) {
	address := pair.URL(pair.CreateDatabase(t))
	db, err := sqldb.Open(address)
	require.NoError(t, err)
	defer db.Close()
	for _, statement := range []string{
		"CREATE TABLE counters (id bigint PRIMARY KEY, n bigint)", "INSERT INTO counters VALUES (0, 0), (1, 0), (2, 0)", "CREATE TABLE tickets (counter bigint, n bigint)",
	} {
		_, err := db.Exec(statement)
		require.NoError(t, err)
	}

	client, err := waltz.Dial(t.Context(), "file://"+t.TempDir(), waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, client.Close()) })
	var drawn atomic.Int64
	var ending atomic.Bool
	var callers []func(context.Context)
	var view *applier.Applier[Tx, S]
	for range 2 {
		view = p.openCounters(t, client, address)
		runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
		require.NoError(t, err)
		for counter := range int64(6) {
			caller := len(callers)
			callers = append(callers, func(ctx context.Context) {
				for n := 0; !ending.Load() && p.draw(ctx, t, runner, fmt.Sprint(caller, " ", n), counter%3); n++ {
					drawn.Add(1)
				}
			})
		}
	}
	pair.CatchUp(t)

	var running atomic.Int64
	for i, call := range callers {
		running.Add(1)
		callers[i] = func(ctx context.Context) { defer running.Add(-1); call(ctx) }
	}
	defer parallel.Start(t.Context(), callers...)()
	traffic := func() {
		goal := drawn.Load() + 100
		poll.Eventually(t, func() bool { return drawn.Load() >= goal }, patience, tick)
	}

	traffic()
	require.NoError(t, migrations.Program{Dialect: dialect, Files: nextEra}.Up(t.Context(), db))
	p.migrated.Store(true)
	traffic()
	pair.CatchUp(t)
	pair.KillPrimaryInCommit(t, traffic)
	traffic()
	ending.Store(true)
	poll.Eventually(t, func() bool { return running.Load() == 0 }, patience, tick)

	require.NoError(t, view.WaitFor(t.Context(), 0, waltz.ID(drawn.Load()-1)))
	after, err := sqldb.Open(address) // the other pool may have connections to the old primary
	require.NoError(t, err)
	defer after.Close()
	var all, distinct, counted int64
	require.NoError(t, after.QueryRow(`SELECT (SELECT count(*) FROM tickets), count(*), (SELECT sum(n - 1000000) FROM counters)
		FROM (SELECT DISTINCT counter, t.n FROM tickets t JOIN counters c ON c.id = counter AND t.n <= c.n - 1000000) AS valid`).Scan(&all, &distinct, &counted))
	require.Equal(t, []int64{drawn.Load(), drawn.Load(), drawn.Load()}, []int64{all, distinct, counted})
	require.NotContains(t, statustest.Inspect(t, address), "bad: A ")
}

func (p *booth[Tx, S]) openCounters(t *testing.T, client *waltz.Client, address string) *applier.Applier[Tx, S] {
	options := applier.Options{Name: "tickets", SeededTables: []string{"counters"}, Internal: viewtuning.Options{RetryMax: 200 * time.Millisecond}}
	count := applier.On(ticketDrawn, func(ctx context.Context, tx Tx, r waltz.Record[ticket]) error {
		return p.exec(ctx, tx, "UPDATE counters SET n = n + 1 WHERE id = ?", r.Value.Counter)
	})
	if p.counters != nil {
		count = p.counters.On(ticketDrawn, func(c *applier.Changes[int64, int64], drawn ticket) {
			c.Update(drawn.Counter, func(old int64) int64 { return old + 1 })
		})
	}
	view, err := p.open(t.Context(), client, address, options, count, applier.On(ticketDrawn, func(ctx context.Context, tx Tx, r waltz.Record[ticket]) error {
		return p.exec(ctx, tx, "INSERT INTO tickets VALUES (?, ?)", r.Value.Counter, r.Value.Number%era)
	}))
	require.NoError(t, err)

	stop := parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, view.Run(ctx)) })
	t.Cleanup(func() {
		stop()
		assert.NoError(t, view.Close())
	})
	return view
}

// read returns a counter, under its lock.
func (p *booth[Tx, S]) read(ctx context.Context, s S, b *txcontext.Builder, counter int64) (int64, error) {
	if p.counters != nil {
		return p.counters.Get(ctx, counter)
	}
	b.Write(customerLock.ID(uint64(counter)))
	return p.number(ctx, s, "SELECT n FROM counters WHERE id = ?", counter)
}

// draw repeats a request until it is committed. It returns false if ctx ends first.
func (p *booth[Tx, S]) draw(ctx context.Context, t *testing.T, runner *txcontext.Runner[S], key string, counter int64) bool {
	migrated := p.migrated.Load()
	work := txcontext.Work[S]{Key: key, Request: counter, Execute: func(ctx context.Context, s S, b *txcontext.Builder) error {
		n, err := p.read(ctx, s, b, counter)
		if err != nil {
			return err
		}
		assert.False(t, migrated && n < era, "a decision has read a counter as it was before the migration")
		return ticketDrawn.Put(b, ticket{counter, n + 1})
	}}

	pauses := retry.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for pauses.Wait(ctx) == nil {
		if _, err := runner.Run(ctx, work); err == nil {
			return true
		}
	}
	return false
}
