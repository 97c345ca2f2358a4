package contexts

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// ticket gets the next number of its counter. So a stale decision, or one applied twice, repeats or skips a number.
type ticket struct{ Counter, Number int64 }

var ticketDrawn = waltz.NewKind[ticket]("ticket.drawn")

func TestPipelinesAndLazySnapshotsThroughFailovers(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	guessing := contextsOnPostgreSQL().(withContexts[*postgres.Tx, *postgres.Snapshot])
	guessing.exec = func(ctx context.Context, tx *postgres.Tx, statement string, args ...any) error {
		_, err := tx.Exec(ctx, numbered(statement), args...)
		return err
	}

	t.Run("PostgreSQL", func(t *testing.T) { guessing.failOver(t, dbtest.PostgreSQLPair(t), postgres.OpenDB) })
	t.Run("PgBouncer", func(t *testing.T) {
		pair := dbtest.PostgreSQLPair(t)
		pair.UsePgBouncer(t, "transaction")
		guessing.failOver(t, pair, postgres.OpenDB)
	})
	t.Run("MariaDB", func(t *testing.T) {
		contextsOnMySQL().(withContexts[*mysql.Tx, *mysql.Snapshot]).failOver(t, dbtest.MariaDBPair(t), mysql.OpenDB)
	})
}

func (p withContexts[Tx, S]) failOver(t *testing.T, pair *dbtest.Pair, openDB func(string) (*sql.DB, error)) {
	address := pair.URL(pair.CreateDatabase(t))
	db, err := openDB(address)
	require.NoError(t, err)
	defer db.Close()
	for _, statement := range []string{
		"CREATE TABLE counters (id bigint PRIMARY KEY, n bigint)", "INSERT INTO counters VALUES (0, 0), (1, 0), (2, 0)", "CREATE TABLE tickets (counter bigint, n bigint)",
	} {
		_, err := db.Exec(statement)
		require.NoError(t, err)
	}

	client := waltztest.New(t, 1).Client()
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
				for n := 0; !ending.Load() && p.draw(ctx, runner, fmt.Sprint(caller, " ", n), counter%3); n++ {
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
	pair.KillPrimaryInCommit(t, traffic)
	traffic()
	ending.Store(true)
	poll.Eventually(t, func() bool { return running.Load() == 0 }, patience, tick)

	require.NoError(t, view.WaitFor(t.Context(), 0, waltz.ID(drawn.Load()-1)))
	after, err := openDB(address) // the other pool may have connections to the old primary
	require.NoError(t, err)
	defer after.Close()
	var all, distinct, counted int64
	require.NoError(t, after.QueryRow(`SELECT (SELECT count(*) FROM tickets), count(*), (SELECT sum(n) FROM counters)
		FROM (SELECT DISTINCT counter, t.n FROM tickets t JOIN counters c ON c.id = counter AND t.n <= c.n) AS valid`).Scan(&all, &distinct, &counted))
	require.Equal(t, []int64{drawn.Load(), drawn.Load(), drawn.Load()}, []int64{all, distinct, counted})
}

func (p withContexts[Tx, S]) openCounters(t *testing.T, client *waltz.Client, address string) *applier.Applier[Tx, S] {
	options := applier.Options{Name: "tickets", SeededTables: []string{"counters"}, Internal: viewtuning.Options{RetryMax: 200 * time.Millisecond}}
	view, err := p.open(t.Context(), client, address, options, applier.On(ticketDrawn, func(ctx context.Context, tx Tx, r waltz.Record[ticket]) error {
		if err := p.exec(ctx, tx, "UPDATE counters SET n = n + 1 WHERE id = ?", r.Value.Counter); err != nil {
			return err
		}
		return p.exec(ctx, tx, "INSERT INTO tickets VALUES (?, ?)", r.Value.Counter, r.Value.Number)
	}))
	require.NoError(t, err)

	stop := parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, view.Run(ctx)) })
	t.Cleanup(func() {
		stop()
		assert.NoError(t, view.Close())
	})
	return view
}

// draw repeats a request until it is committed. It returns false if ctx ends first.
func (p withContexts[Tx, S]) draw(ctx context.Context, runner *txcontext.Runner[S], key string, counter int64) bool {
	work := txcontext.Work[S]{Key: key, Request: counter, Execute: func(ctx context.Context, s S, b *txcontext.Builder) error {
		n, err := p.number(ctx, s, "SELECT n FROM counters WHERE id = ?", counter)
		if err != nil {
			return err
		}
		b.Write(customerLock.ID(uint64(counter)))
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
