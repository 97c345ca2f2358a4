package killtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// early is a view whose snapshots always begin before Execute.
type early[Tx, S any] struct{ *applier.Applier[Tx, S] }

func (v early[Tx, S]) Guard() decision.Guard { return earlyGuard{v.Applier.Guard()} }

type earlyGuard struct{ decision.Guard }

func (g earlyGuard) Begin(ctx context.Context, s decision.Start) (context.Context, decision.Execution) {
	s.Early = true
	return g.Guard.Begin(ctx, s)
}

// LazyContexts tests that a snapshot that begins with its first query is as safe as one that begins before Execute.
func (d Database[Tx, S]) LazyContexts(t *testing.T) {
	client := waltztest.New(t, 1).Client()
	address, db := d.empty(t)
	execute(t, db, "CREATE TABLE shelves (id int PRIMARY KEY, pieces int NOT NULL)", "INSERT INTO shelves VALUES (0, 1000000), (1, 1000000)")
	view, err := d.Open(t.Context(), client, address, applier.Options{Name: "shop", SeededTables: []string{"shelves"}}, applier.On(took, func(ctx context.Context, tx Tx, r waltz.Record[taken]) error {
		return d.Exec(ctx, tx, "UPDATE shelves SET pieces = pieces - ? WHERE id = ?", r.Value.Pieces, r.Value.Shelf)
	}))
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- view.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, errors.Join(<-ended, view.Close())) })

	// take takes a piece from a shelf, with a runner of its own.
	take := func(key string, from int64, read func(context.Context, S) error) txcontext.Result {
		runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
		require.NoError(t, err)
		res, err := runner.Run(t.Context(), txcontext.Work[S]{Key: key, Request: "a piece", Execute: func(ctx context.Context, s S, b *txcontext.Builder) error {
			b.Write(shelf.Int(from))
			return errors.Join(read(ctx, s), took.Put(b, taken{Shelf: from, Pieces: 1}))
		}}, txcontext.WaitApplied())
		require.NoError(t, errors.Join(err, runner.Close()))
		return res
	}
	nothing := func(context.Context, S) error { return nil }
	query := func(ctx context.Context, s S) error {
		return d.Scan(ctx, s, "SELECT pieces FROM shelves WHERE id = 0", new(int64))
	}

	// overtaken lets another context commit between the beginning of Execute and its query.
	overtaken := func(other int64, query func(context.Context, S) error) (res txcontext.Result, rival waltz.ID, elsewhere int64) {
		rival = waltz.None
		res = take("", 0, func(ctx context.Context, s S) error {
			elsewhere = count(t, db, "SELECT pieces FROM shelves WHERE id = 0")
			if rival == waltz.None {
				rival = take("", other, nothing).ID
			}
			return query(ctx, s)
		})
		return res, rival, elsewhere
	}
	poll.Eventually(t, func() bool {
		res, rival, _ := overtaken(1, query)
		return res.Mark == rival && res.Attempts == 1
	}, patience, time.Millisecond, "no snapshot begins with its query")

	for _, q := range []func(context.Context, S) error{query, nothing} {
		_, _, elsewhere := overtaken(0, q)
		require.Equal(t, elsewhere-1, count(t, db, "SELECT pieces FROM shelves WHERE id = 0"), "what it has read through its own connection was up to date")
	}

	for _, key := range []string{"a", "b", "c"} { // a connection sends a query that it knows in another way
		first := take(key, 0, query)
		again := take(key, 0, func(context.Context, S) error { return errors.New("Execute has run for a key that is done") })
		require.Equal(t, txcontext.Result{ID: first.ID, Mark: first.ID, AlreadyDone: true, Event: again.Event}, again)
	}
}
