package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// end is the last transaction of each partition. In the last partition, it is a dead letter.
const end = 7

// replica is a database whose WaitFor returns at once, although its last partition is behind. That
// gains one transaction with each snapshot.
type replica struct {
	Applier
	partitions int
	mark       waltz.ID
}

func (*replica) WaitFor(context.Context, waltz.Partition, waltz.ID) error { return nil }
func (r *replica) Partitions() int                                        { return r.partitions }

func (*replica) HighWaterMark(context.Context, waltz.Partition) (waltz.ID, error) { return end, nil }

func (*replica) Ends(_ context.Context, partitions ...waltz.Partition) ([]waltz.End, error) {
	return slices.Repeat([]waltz.End{{ID: end}}, len(partitions)), nil
}

func (*replica) Letters(context.Context, waltz.Partition, applier.LetterQuery) ([]applier.Letter, error) {
	return []applier.Letter{{Committed: waltz.Committed{ID: end}}}, nil
}

func (r *replica) store(t *testing.T) *Store {
	v := modeltest.SQLite(t)
	return &Store{Applier: r, log: r, set: partset.All(r.partitions), name: "shop", snapshot: func(ctx context.Context, p waltz.Partition, _ string, read Reader) error {
		r.mark = min(r.mark+1, end)
		at := txcontext.State{Mark: r.mark, Open: int(max(0, r.mark-end+1))}
		require.NoError(t, v.SQL.Exec(ctx, fmt.Sprintf(`DROP TABLE IF EXISTS waltz_high_water_marks;
			CREATE TABLE waltz_high_water_marks AS SELECT 'shop' name, 1 version, 1 number, 1 "partition", %d high_water_mark,
			0 epoch, %d open_letters, 0 applied, 0 skipped, '' state, '' last_error_code, '' log_id;
			INSERT INTO waltz_high_water_marks VALUES ('shop', 1, 0, 0, %d, 0, 0, 0, 0, '', '', '')`, at.Mark, at.Open, end)))
		if int(p) < r.partitions-1 {
			at = txcontext.State{Mark: end}
		}
		return read(ctx, v, at)
	}}
}

func TestSnapshotsAreNeverBehind(t *testing.T) {
	// Each way to read returns how many dead letters it has found in the last partition.
	ways := map[string]func(ctx context.Context, s *Store, last waltz.Partition, read Work) (int, error){
		"AtLeast": func(ctx context.Context, s *Store, _ waltz.Partition, read Work) (int, error) {
			incomplete, err := s.AtLeast(ctx, Reading{Ends: s.CatchUp}, read)
			return len(incomplete), err
		},
		"SnapshotAt": func(ctx context.Context, s *Store, last waltz.Partition, read Work) (open int, err error) {
			err = s.SnapshotAt(ctx, last, end, func(ctx context.Context, v model.View, at txcontext.State) error {
				open = at.Open
				return read(ctx, v)
			})
			return open, err
		},
		"CompleteAt": func(ctx context.Context, s *Store, last waltz.Partition, read Work) (int, error) {
			err := s.CompleteAt(ctx, last, end, read)
			if incomplete, is := errors.AsType[*txcontext.IncompleteError](err); is {
				return incomplete.Open, nil
			}
			return 0, err
		},
		"OpenLetters": func(ctx context.Context, s *Store, last waltz.Partition, _ Work) (int, error) {
			dead, _, err := s.OpenLetters(ctx, []waltz.ID{end, end}[:last+1], 10)
			return len(dead), err
		},
	}
	wantReads := map[string]int{"AtLeast": 1, "SnapshotAt": 1}
	for name, way := range ways {
		for last := range waltz.Partition(2) {
			synctest.Test(t, func(t *testing.T) {
				r := &replica{partitions: int(last) + 1, mark: end - 3}
				s := r.store(t)
				reads := 0
				read := func(context.Context, model.View) error {
					reads++
					require.EqualValues(t, end, r.mark, name)
					return nil
				}
				open, err := way(t.Context(), s, last, read)
				require.NoError(t, err, name)
				require.Equal(t, 1, open, name)

				r.mark = waltz.None - 1 // it has failed over, and the caller can't wait that long
				ctx, cancel := context.WithTimeout(t.Context(), 5*pauseMin)
				defer cancel()
				_, err = way(ctx, s, last, read)
				require.ErrorIs(t, err, context.DeadlineExceeded, name)
				require.Equal(t, wantReads[name], reads, name)
			})
		}
	}
}

func TestEachKeyReadsOnlyCurrentSnapshots(t *testing.T) {
	r := &replica{partitions: 2, mark: end - 3}
	s := r.store(t)
	snapshot := s.snapshot
	s.snapshot = func(ctx context.Context, p waltz.Partition, key string, read Reader) error {
		return snapshot(ctx, p, key, func(ctx context.Context, v model.View, at txcontext.State) error {
			// Each transaction has brought 2,000 keys.
			require.NoError(t, v.SQL.Exec(ctx, fmt.Sprintf(`DROP TABLE IF EXISTS waltz_keys; CREATE TABLE waltz_keys AS
				WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
				SELECT 1 number, 'key ' || i business_key FROM n`, 2000*at.Mark)))
			return read(ctx, v, at)
		})
	}
	keys := map[string]int{}
	require.NoError(t, s.EachKey(t.Context(), 1, func(key string) { keys[key]++ }))
	require.Equal(t, 2000*end, len(keys))
}

func TestAsideIsRepeatedOnlyAfterContention(t *testing.T) {
	for class, want := range map[applier.Class]int{applier.ClassRetry: 1 + contentionsMax, applier.ClassData: 1} {
		calls := 0
		s := &Store{slots: make(chan struct{}, 1)}
		s.fault = func(error) (applier.Fault, bool) { return applier.Fault{Class: class}, true }
		s.aside = func(context.Context, bool, Work) error {
			calls++
			return io.EOF
		}
		require.Equal(t, io.EOF, s.Aside(t.Context(), false, nil))
		require.Equal(t, want, calls)
		require.Empty(t, s.slots)
	}
}

func TestBorrowWaitsForAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Store{slots: make(chan struct{}, 1)}
		release := make(chan error)
		var first sync.WaitGroup
		first.Go(func() { s.Borrow(t.Context(), func() error { return <-release }) })
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, s.Borrow(ctx, nil), context.DeadlineExceeded)
		close(release)
		require.Equal(t, io.EOF, s.Borrow(t.Context(), func() error { return io.EOF }))
		first.Wait()
	})
}
