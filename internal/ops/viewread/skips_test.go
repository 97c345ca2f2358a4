package viewread_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/ops/viewread"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// watchedLog notes where its feeds begin.
type watchedLog struct {
	applier.Log
	from []waltz.ID
}

func (l *watchedLog) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	l.from = append(l.from, o.From)
	return l.Log.Subscribe(ctx, o)
}

func TestTheSearchForSkippedKindsContinuesFromTheSinksCheckpoint(t *testing.T) {
	onFirst(t, continueFromCheckpoint)
}

func continueFromCheckpoint(t *testing.T, _, db string) {
	const sold, ignored, unknown = 76, 77, 78
	log := waltztest.New(t, 1)
	client := log.Client()
	file := func(ignore string) *sinks.Sink {
		const form = "sink: sales\nsource: { kinds: { 76: { Item: text } } %s }\nviews: [{ table: totals, kind: 76, key: { item: d.Item }, count: n }]"
		sink, err := sinks.Parse("sales.yaml", fmt.Appendf(nil, form, ignore), sinks.Options{DB: db})
		require.NoError(t, err)
		return sink
	}
	sink := file(", ignore: [77]")
	var view sinks.View
	run := func() (stop func()) {
		opened, err := sink.Open(t.Context(), client, applier.Options{Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		view = opened
		return parallel.Start(t.Context(), func(ctx context.Context) {
			defer opened.Close()
			_ = opened.Run(ctx)
		})
	}
	reader := func(sink *sinks.Sink) (decide func(after waltz.Header) error, _ *watchedLog) {
		watched := &watchedLog{Log: applier.FromClient(client)}
		r, err := viewread.Open(viewread.OfSink(sink), viewread.Options{Log: watched, Timeout: time.Minute})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, r.Close()) })
		return func(after waltz.Header) error {
			log.Append(0, waltz.Transaction{Header: after, Locks: []waltz.Lock{waltz.LockName("item").ID(1).Append()}})
			id := log.Append(0, waltz.Transaction{Header: sold, Data: []byte(`{"Item":"tea"}`)})
			require.NoError(t, view.WaitFor(t.Context(), 0, id))
			_, err := r.Read(t.Context(), viewread.Query{View: "totals", Decision: true})
			return err
		}, watched
	}
	stop := run()
	decide, watched := reader(sink)
	for range 3 {
		require.NoError(t, decide(ignored))
	}
	require.Len(t, watched.from, 1, "reads share one feed")
	stop()

	stop = run()
	defer stop()
	table := viewstate.CheckpointsTable("sales")
	stored := func() bool {
		query := `SELECT 1 FROM ` + table + ` WHERE state LIKE '%"high_water_mark":5,%'`
		return sqldb.With(db, func(pool *sql.DB) error { return pool.QueryRowContext(t.Context(), query).Scan(new(int)) }) == nil
	}
	require.Eventually(t, stored, time.Minute, 5*time.Millisecond)
	decide, watched = reader(sink)
	require.NoError(t, decide(ignored))
	require.ErrorContains(t, decide(unknown), "transaction 0:8 ")
	require.Len(t, watched.from, 1)
	require.GreaterOrEqual(t, watched.from[0], waltz.ID(6))

	decide, _ = reader(file(""))
	require.ErrorContains(t, decide(ignored), "transaction 0:0 ", "the checkpoint has ignored a kind")
	require.NoError(t, sqldb.Exec(t.Context(), db, "UPDATE "+table+" SET state = replace(state, '"+client.LogID()+"', 'other')"))
	decide, watched = reader(sink)
	require.ErrorContains(t, decide(ignored), "transaction 0:8 ")
	require.Equal(t, []waltz.ID{0}, watched.from, "the checkpoint is that of another log")

	stop()
	require.NoError(t, sink.DropAll(t.Context()))
	require.Error(t, sqldb.Exec(t.Context(), db, "DELETE FROM "+table))
}

func TestAPrefixInASinksIgnoreCoversDeclaredKinds(t *testing.T) {
	onFirst(t, func(t *testing.T, _, db string) {
		log := waltztest.New(t, 1)
		client := log.Client()
		file := func(ignore string) *sinks.Sink {
			const form = "sink: sales\nsource: { kinds: { 76: { Item: text } }, ignore: [%s] }\nviews: [{ table: totals, kind: 76, key: { item: d.Item }, count: n }]"
			sink, err := sinks.Parse("sales.yaml", fmt.Appendf(nil, form, ignore), sinks.Options{DB: db})
			require.NoError(t, err)
			return sink
		}
		run := func(until waltz.ID) (stop func()) {
			view, err := file("support.*").Open(t.Context(), client, applier.Options{Logger: slog.New(slog.DiscardHandler)})
			require.NoError(t, err)
			stop = parallel.Start(t.Context(), func(ctx context.Context) {
				defer view.Close()
				_ = view.Run(ctx)
			})
			require.NoError(t, view.WaitFor(t.Context(), 0, until))
			return stop
		}
		reader := func(ignore string) func() error {
			r, err := viewread.Open(viewread.OfSink(file(ignore)), viewread.Options{Log: applier.FromClient(client), Timeout: time.Minute})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, r.Close()) })
			return func() error {
				_, err := r.Read(t.Context(), viewread.Query{View: "totals", Decision: true})
				return err
			}
		}
		opened := waltz.NewKind[int]("support.opened")
		log.Append(0, waltz.Transaction{Header: opened.Header, Locks: []waltz.Lock{waltz.LockName("ticket").ID(1).Append()}})
		id := log.Append(0, waltz.Transaction{Header: 76, Data: []byte(`{"Item":"tea"}`)})
		run(id)()
		decide := reader("support.*")
		require.ErrorContains(t, decide(), "transaction 0:0 ", "its name is not declared")

		require.NoError(t, client.DeclareKinds(t.Context(), opened.Name))

		require.NoError(t, decide())
		defer run(id)()
		require.Eventually(t, func() bool {
			query := `SELECT 1 FROM ` + viewstate.CheckpointsTable("sales")
			return sqldb.With(db, func(pool *sql.DB) error { return pool.QueryRowContext(t.Context(), query).Scan(new(int)) }) == nil
		}, time.Minute, 5*time.Millisecond)
		require.NoError(t, reader("support.*")())
		require.ErrorContains(t, reader("billing.*")(), "transaction 0:0 ", "the checkpoint has relied on the prefix")
	})
}
