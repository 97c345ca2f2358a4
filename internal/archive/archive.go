package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Archive has the packs of one log in one store. It caches nothing. Its methods may be called
// concurrently, also by several processes. Their errors can wrap [ErrUnreachable] or
// [ErrNewerFormat], or be a [*DamageError].
type Archive struct {
	store objectstore.Store
	dir   string
}

// New returns the archive of a log in a store. It sends no request.
func New(s objectstore.Store, clusterKey string) *Archive {
	return &Archive{store: s, dir: "packs/" + url.PathEscape(clusterKey) + "/"}
}

// String says where the archive is. It has no secrets.
func (a *Archive) String() string { return a.store.String() }

func (a *Archive) catalogDir(p txn.Partition) string { return fmt.Sprintf("%s%d/catalog/", a.dir, p) }

func (a *Archive) dataDir(p txn.Partition) string { return fmt.Sprintf("%s%d/data/", a.dir, p) }

func (a *Archive) entryName(p txn.Partition, first txn.ID) string {
	return a.catalogDir(p) + idName(first)
}

func (a *Archive) packName(k Pack) string {
	return fmt.Sprintf("%s%s-%d-%x", a.dataDir(k.Partition), idName(k.First), k.Last, k.Sum)
}

func idName(id txn.ID) string { return fmt.Sprintf("%012d/%07d", id/1e7, id%1e7) }

// parseIDName is the inverse of idName.
func parseIDName(name string) (txn.ID, bool) {
	n, err := strconv.ParseInt(strings.Replace(name, "/", "", 1), 10, 64)
	return txn.ID(n), err == nil && n >= 0 && idName(txn.ID(n)) == name
}

// Add stores the builder's records as a pack, reads it back, and lists it. It returns the pack that
// the catalog then has at their first ID. That may be another writer's, with another end: continue
// after its Last. In a gap, the records should end where the gap does, or before.
//
// Add also repairs. It replaces a damaged entry, and a damaged or missing pack with the same range.
// The error can wrap [ErrOtherHistory]. The builder is unchanged.
func (a *Archive) Add(ctx context.Context, b *Builder) (Pack, error) {
	if b.Bytes() == 0 || b.Bytes() > packBytesMax {
		return Pack{}, fmt.Errorf("add a pack of %d bytes: want 1 to %d", b.Bytes(), packBytesMax)
	}
	e, data := b.finish()
	listed, err := a.entry(ctx, e.Partition, e.First)
	switch {
	case err == nil && listed.Pack != e.Pack:
		return a.yield(e, listed)
	case err != nil && !IsDamage(err):
		return Pack{}, err
	}
	if err := a.put(ctx, e.Pack, data); err != nil {
		return Pack{}, err
	}
	return a.list(ctx, e)
}

// put stores a pack, and reads it back.
func (a *Archive) put(ctx context.Context, k Pack, data []byte) error {
	name := a.packName(k)
	err := a.store.Create(ctx, name, data)
	if errors.Is(err, fs.ErrExist) {
		if err := a.Verify(ctx, k); !IsDamage(err) {
			return err
		}
		err = a.store.Replace(ctx, name, data)
	}
	if err != nil {
		return a.unreachable("write", name, err)
	}
	return a.Verify(ctx, k)
}

// list gives a verified pack its entry, unless there is a sound one. It returns the listed pack.
func (a *Archive) list(ctx context.Context, e entry) (Pack, error) {
	e, err := a.withEarlierStamps(ctx, e)
	if err != nil {
		return Pack{}, err
	}
	name := a.entryName(e.Partition, e.First)
	err = a.store.Create(ctx, name, e.encode())
	if errors.Is(err, fs.ErrExist) {
		if _, err = a.entry(ctx, e.Partition, e.First); IsDamage(err) {
			err = a.store.Replace(ctx, name, e.encode())
		} else if err != nil {
			return Pack{}, err
		}
	}
	if err != nil {
		return Pack{}, a.unreachable("write", name, err)
	}
	listed, err := a.entry(ctx, e.Partition, e.First)
	if err != nil {
		return Pack{}, err
	}
	return a.yield(e, listed)
}

// yield returns the listed pack instead of e, which begins at the same ID, if they are of one history.
func (a *Archive) yield(e, listed entry) (Pack, error) {
	common := min(e.Last, listed.Last)
	if e.stamps.StampAt(common) != listed.stamps.StampAt(common) || e.Last == listed.Last && e.Sum != listed.Sum {
		return Pack{}, a.otherHistory(e.Partition, common)
	}
	return listed.Pack, nil
}

func (a *Archive) otherHistory(p txn.Partition, id txn.ID) error {
	return fmt.Errorf("%w: %s differs from it at transaction %d of partition %d", ErrOtherHistory, a, id, p)
}

// withEarlierStamps adds the stamps of the entry before e, if there is a sound one.
func (a *Archive) withEarlierStamps(ctx context.Context, e entry) (entry, error) {
	if e.First == 0 {
		return e, nil
	}
	before, err := a.find(ctx, e.Partition, e.First-1)
	if IsDamage(err) {
		return e, nil
	}
	if err != nil {
		return e, err
	}
	earlier := before.stamps.Cut(e.First - 1)
	if earlier.StampAt(e.First-1) > e.stamps[0].Stamp {
		return e, a.otherHistory(e.Partition, e.First-1)
	}
	e.stamps = joinStamps(earlier[max(len(earlier)-stampsCarried, 0):], e.stamps)
	return e, nil
}

// Relist repairs a damaged or missing entry without the log, from a whole pack that begins at first.
// It returns the pack that is then listed there, or a [*DamageError] if the store has no such pack.
func (a *Archive) Relist(ctx context.Context, p txn.Partition, first txn.ID) (Pack, error) {
	e, err := a.findPack(ctx, p, first, first)
	if err == nil {
		err = a.Verify(ctx, e.Pack)
	}
	if err != nil {
		return Pack{}, err
	}
	return a.list(ctx, e)
}
