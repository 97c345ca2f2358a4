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

// Session reads a partition from its storage nodes.
type Session interface {
	ID() txn.SessionID
	High() txn.ID
	Start() txn.ID
	StampAt(id txn.ID) txn.SessionID
	Confirm(ctx context.Context) error
	ReadWithoutData(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error)
}

// fits reports whether the log has the last transaction of an index. A forced recovery may have cut it off.
func fits(x *importindex.Index, s Session) bool {
	last := x.Next - 1
	return s.StampAt(last) == x.Stamp && (last <= s.High() || x.Stamp == s.ID())
}

// Merge stores an index if it supersedes the stored one, and returns the better of the two.
// An index that does not fit the log counts as empty.
func Merge(ctx context.Context, store metadata.Store, p txn.Partition, s Session, x *importindex.Index) (*importindex.Index, error) {
	key := "imports/" + p.String()
	for {
		data, version, err := store.Get(ctx, key)
		if errors.Is(err, metadata.ErrNotFound) {
			version = metadata.Absent
		} else if err != nil {
			return nil, err
		}
		stored := importindex.Decode(data)
		if !fits(stored, s) {
			if err := s.Confirm(ctx); err != nil { // a later session may have stored it
				return nil, err
			}
			stored = &importindex.Index{}
		}
		if !fits(x, s) || !x.Supersedes(stored) {
			return stored, nil
		}
		if _, err := store.Set(ctx, key, x.Encode(), version); !errors.Is(err, metadata.ErrVersion) {
			return x, err
		}
	}
}

// Extend adds the transactions up to last to the stored index.
func Extend(ctx context.Context, store metadata.Store, p txn.Partition, s Session, last txn.ID) error {
	x, err := Merge(ctx, store, p, s, &importindex.Index{})
	if err != nil {
		return err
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
	_, err = Merge(ctx, store, p, s, x)
	return err
}
