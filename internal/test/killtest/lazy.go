package killtest

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// LazyContexts tests txcontext.Options.LazySnapshot, and that nothing changes without it.
func (d Database[Tx, S]) LazyContexts(t *testing.T) {
	client := waltztest.New(t, 1).Client()
	address, db := d.empty(t)
	execute(t, db, "CREATE TABLE shelves (id int PRIMARY KEY, pieces int NOT NULL)", "INSERT INTO shelves VALUES (0, 100)")
	view, err := d.Open(t.Context(), client, address, applier.Options{Name: "shop", SeededTables: []string{"shelves"}}, applier.On(took, func(ctx context.Context, tx Tx, r waltz.Record[taken]) error {
		return d.Exec(ctx, tx, "UPDATE shelves SET pieces = pieces - ?", r.Value.Pieces)
	}))
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- view.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, errors.Join(<-ended, view.Close())) })

	// run takes a piece, with an Execute that ignores errors. It returns the pieces that each execution has seen.
	run := func(lazy bool, key, query string, before func()) (res txcontext.Result, seen []int64) {
		runner, err := txcontext.NewRunner(client, view, txcontext.Options{LazySnapshot: lazy})
		require.NoError(t, err)
		res, err = runner.Run(t.Context(), txcontext.Work[S]{Key: key, Request: "a piece", Execute: func(ctx context.Context, s S, b *txcontext.Builder) error {
			if before != nil && seen == nil {
				before()
			}
			pieces := int64(-1)
			if query != "" {
				_ = d.Scan(ctx, s, query, &pieces)
			}
			seen = append(seen, pieces)
			b.Write(shelf.ID(0))
			return took.Put(b, taken{Pieces: 1})
		}}, txcontext.WaitApplied())
		require.NoError(t, errors.Join(err, runner.Close()))
		res.Event = nil
		return res, seen
	}
	const count = "SELECT pieces FROM shelves"

	for i, key := range []string{"a", "b", "c"} { // a connection sends a query that it knows in another way
		id := waltz.ID(i)
		res, seen := run(true, key, count, nil)
		require.Equal(t, txcontext.Result{ID: id, Mark: id - 1, Attempts: 1}, res)
		require.Equal(t, []int64{100 - int64(i)}, seen)

		done := txcontext.Result{ID: id, Mark: id, AlreadyDone: true}
		res, seen = run(true, key, count, nil)
		require.Equal(t, done, res)
		require.Equal(t, []int64{-1}, seen, "the query fails")

		res, _ = run(true, key, "", nil)
		require.Equal(t, done, res, "without a query")

		res, seen = run(false, key, count, nil)
		require.Equal(t, done, res)
		require.Empty(t, seen, "without the option")
	}

	res, seen := run(true, "d", count, func() { run(true, "e", count, nil) })
	require.Equal(t, txcontext.Result{ID: 4, Mark: 3, Attempts: 1}, res, "the snapshot begins with the query")
	require.Equal(t, []int64{96}, seen)
}
