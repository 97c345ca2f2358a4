package killtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

type taken struct{ Shelf, Pieces int64 }

var (
	took  = waltz.Kind[taken]{Header: 7, Name: "taken", Codec: waltz.JSON[taken]()}
	other = waltz.Kind[taken]{Header: 8, Name: "other", Codec: waltz.JSON[taken]()}
	shelf = waltz.LockName("shelf")

	errEmpty = errors.New("shelf is empty")
)

const stock = 40

// ContextsOnTheRealLog tests everything together: contexts read the view, the log refuses stale
// ones, the applier applies, and callers read what they have written. Nothing is sold twice.
func (d Database[Tx, S]) ContextsOnTheRealLog(t *testing.T) {
	log := waltztest.New(t, 2)
	client := log.Client()
	address, db := d.empty(t)
	execute(t, db, "CREATE TABLE shelves (id int PRIMARY KEY, pieces int NOT NULL CHECK (pieces >= 0))", fmt.Sprintf("INSERT INTO shelves VALUES (0, %d), (1, %[1]d)", stock/2))
	view, err := d.Open(t.Context(), client, address, applier.Options{Name: "shop", SeededTables: []string{"shelves"}}, applier.On(took, func(ctx context.Context, tx Tx, r waltz.Record[taken]) error {
		return d.Exec(ctx, tx, "UPDATE shelves SET pieces = pieces - ? WHERE id = ?", r.Value.Pieces, r.Value.Shelf)
	}))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- view.Run(ctx) }()
	runner, err := txcontext.NewRunner(client, view, txcontext.Options{})
	require.NoError(t, err)

	log.Append(0, waltz.Transaction{Header: other.Header, Data: []byte("{}"), Key: "buy-0-3"}) // no handler wants it, but the view stores its key
	var mu sync.Mutex
	sold, refused, reused := 0, 0, 0
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for n := range 2 * stock / 8 {
				res, err := runner.Run(t.Context(), d.buy(waltz.Partition(w%2), fmt.Sprintf("buy-%d-%d", w, n)), txcontext.WaitApplied())
				mu.Lock()
				switch {
				case errors.Is(err, txcontext.ErrKeyReused):
					reused++
				case err == nil && !res.AlreadyDone:
					sold++
				case errors.Is(err, errEmpty):
					refused++
				default:
					t.Error(err)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	require.Equal(t, 1, reused)
	require.Equal(t, stock, sold, "refused %d", refused)
	left := int64(-1)
	require.NoError(t, view.Snapshot(t.Context(), 0, "", func(ctx context.Context, s S, _ txcontext.State) error {
		return d.Scan(ctx, s, "SELECT sum(pieces) FROM shelves", &left)
	}))
	require.Zero(t, left)

	require.NoError(t, runner.Close())
	cancel()
	require.NoError(t, <-ended)
	require.NoError(t, view.Close())
}

func (d Database[Tx, S]) buy(p waltz.Partition, key string) txcontext.Work[S] {
	return txcontext.Work[S]{
		Partition: p, Key: key, Request: "a piece",
		Execute: func(ctx context.Context, s S, b *txcontext.Builder) error {
			var pieces int64
			if err := d.Scan(ctx, s, fmt.Sprintf("SELECT pieces FROM shelves WHERE id = %d", p), &pieces); err != nil {
				return err
			}
			if pieces == 0 {
				return txcontext.Decline(errEmpty)
			}
			b.Write(shelf.ID(uint64(p)))
			return took.Put(b, taken{Shelf: int64(p), Pieces: 1})
		},
	}
}
