package postgres

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// There are more snapshots than connections, while the view moves on. Each snapshot
// must show one state, with everything that was there when it began. It does not
// matter who had its connection before, or whether that ended with an error. At the
// end, nothing is open.
func TestSnapshotsTakeTurns(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		d, err := openDatabase(t.Context(), b.address+"&pool_max_conns=2", "readers")
		require.NoError(t, err)
		defer d.Close()
		var applied atomic.Int64
		applied.Store(-1)
		var wg sync.WaitGroup
		for w := range 8 {
			wg.Go(func() {
				for n := range testrun.Size(15, 40, 40) {
					if err := oneSnapshot(t.Context(), d, b.row.Ref, &applied, 40*w+n); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		read := make(chan struct{})
		go func() { wg.Wait(); close(read) }()
		for i := 0; ; i++ {
			select {
			case <-read:
				d.readers.ending.Wait()
				require.Equal(t, int64(0), b.count("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in%'"))
				require.Empty(t, d.readers.places)
				return
			default:
			}
			require.NoError(t, b.step(waltz.ID(i-1), insert(i)))
			applied.Store(int64(i))
		}
	})
}

// oneSnapshot reads in one of several ways. Some of them are mistakes.
func oneSnapshot(ctx context.Context, d *database, r driver.Ref, applied *atomic.Int64, way int) error {
	before := applied.Load()
	wrong := false
	err := d.Snapshot(ctx, r, "", func(ctx context.Context, s *Snapshot, at txcontext.State) error {
		if int64(at.Mark) < before {
			return fmt.Errorf("transaction %d had been applied, and the snapshot's mark is %d", before, at.Mark)
		}
		var n int64
		if err := s.QueryRow(ctx, "SELECT count(*) FROM t").Scan(&n); err != nil || n != int64(at.Mark)+1 {
			return fmt.Errorf("at mark %d there are %d rows: %w", at.Mark, n, err)
		}
		switch way % 7 {
		case 3: // rows are left open
			_, err := s.Query(ctx, "SELECT id FROM t")
			return err
		case 5:
			wrong = true
			return s.QueryRow(ctx, "SELECT 1 / (id - id) FROM t UNION SELECT 1 / 0").Scan(&n)
		}
		return nil
	})
	if wrong != (err != nil) {
		return fmt.Errorf("snapshot %d: want an error: %v, got: %w", way, wrong, err)
	}
	return nil
}

func TestWaitingForASnapshotEnds(t *testing.T) {
	b := newBench(t, migrated(t))
	d, err := openDatabase(t.Context(), b.address+"&pool_max_conns=1", "readers")
	require.NoError(t, err)
	defer d.Close()
	require.NoError(t, d.Snapshot(t.Context(), b.row.Ref, "", func(context.Context, *Snapshot, txcontext.State) error {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, d.Snapshot(ctx, b.row.Ref, "", nil), context.Canceled)
		return nil
	}))
	require.NoError(t, d.Snapshot(t.Context(), b.row.Ref, "", func(context.Context, *Snapshot, txcontext.State) error { return nil }))
}

// The key is looked up together with the mark.
func TestKeyOfASnapshot(t *testing.T) {
	both(t, func(t *testing.T, b *bench) {
		step := &driver.Step[*Tx]{Ref: b.row.Ref, Old: waltz.None, New: 3, Epoch: b.row.Epoch, Owner: "me", Keys: []driver.Key{{Key: "a", ID: 0}, {Key: "b\x00", ID: 3}}}
		step.Work = func(context.Context, *Tx) error { return nil }
		require.NoError(t, b.Apply(t.Context(), step))
		for key, want := range map[string]waltz.ID{"a": 0, "b\x00": 3, "c": waltz.None, "": waltz.None} {
			require.NoError(t, b.Snapshot(t.Context(), b.row.Ref, key, func(_ context.Context, _ *Snapshot, at txcontext.State) error {
				require.Equal(t, txcontext.State{Mark: 3, Done: want}, at, key)
				return nil
			}))
		}
	})
}
