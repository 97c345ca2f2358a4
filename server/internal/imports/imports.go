// Package imports keeps the index of each partition's imports in the metadata. See package importindex.
package imports

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/base/importindex"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Merge stores an index if it supersedes the stored one, and returns the one that is stored then.
func Merge(ctx context.Context, store metadata.Store, p txn.Partition, x *importindex.Index) (*importindex.Index, error) {
	key := "imports/" + p.String()
	for {
		data, version, err := store.Get(ctx, key)
		if errors.Is(err, metadata.ErrNotFound) {
			version = metadata.Absent
		} else if err != nil {
			return nil, err
		}
		if stored := importindex.Decode(data); !x.Supersedes(stored) {
			return stored, nil
		}
		if _, err := store.Set(ctx, key, x.Encode(), version); !errors.Is(err, metadata.ErrVersion) {
			return x, err
		}
	}
}

// Session reads a partition from its storage nodes.
type Session interface {
	Start() txn.ID
	StampAt(id txn.ID) txn.SessionID
	ReadWithoutData(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error)
}

// Extend adds the transactions up to last to the stored index.
func Extend(ctx context.Context, store metadata.Store, p txn.Partition, s Session, last txn.ID) error {
	x, err := Merge(ctx, store, p, &importindex.Index{})
	if err != nil {
		return err
	}
	if s.StampAt(x.Next-1) != x.Stamp { // the log has lost its end
		x = &importindex.Index{}
	}
	var locks []uint64
	for next := max(x.Next, s.Start()); next <= last; next = max(x.Next, next+1) {
		frame, err := s.ReadWithoutData(ctx, next, last, 1<<20)
		if err != nil {
			return err
		}
		for r := range frame.Trusted() {
			locks = locks[:0]
			for i := range r.LockCount() {
				locks = append(locks, uint64(r.Lock(i)))
			}
			x.Add(r.ID, r.Stamp, len(r.Key) > 0, locks)
		}
	}
	_, err = Merge(ctx, store, p, x)
	return err
}
