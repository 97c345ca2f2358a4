package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// pageNames is how many names one listing asks for.
const pageNames = 500

// Packs returns the packs of a partition in order, beginning with the one that has the ID from. It
// ends after the last one. For a damaged entry, and for a gap before a pack, it returns a
// [*DamageError] and continues. Any other error ends it. It does not look at the packs themselves.
func (a *Archive) Packs(ctx context.Context, p txn.Partition, from txn.ID) iter.Seq2[Pack, error] {
	return func(yield func(Pack, error) bool) {
		start, err := a.floor(ctx, p, from)
		if err != nil {
			yield(Pack{}, err)
			return
		}
		next := from // the first ID that was not reported
		for first, err := range a.firsts(ctx, p, max(start, 0)) {
			if err != nil {
				yield(Pack{}, err)
				return
			}
			if first > next && !yield(Pack{}, a.unlisted(p, next, first-1)) {
				return
			}
			e, err := a.entryWithRange(ctx, p, first)
			last := e.Last
			d, damaged := errors.AsType[*DamageError](err)
			if damaged {
				last = d.Last
			}
			if err == nil && last < next {
				continue
			}
			if !yield(e.Pack, err) || err != nil && (!damaged || last == txn.None) {
				return
			}
			next = last + 1
		}
	}
}

// End returns the last pack of a partition. If there is none, its Last is [txn.None]. If the last
// entry is damaged, the error says where it begins.
func (a *Archive) End(ctx context.Context, p txn.Partition) (Pack, error) {
	first, err := a.floor(ctx, p, math.MaxInt64)
	if err != nil || first == txn.None {
		return Pack{Partition: p, Last: txn.None}, err
	}
	e, err := a.entry(ctx, p, first)
	return e.Pack, err
}

// find returns the entry whose range has an ID.
func (a *Archive) find(ctx context.Context, p txn.Partition, id txn.ID) (entry, error) {
	first, err := a.floor(ctx, p, id)
	if err != nil {
		return entry{}, err
	}
	gap := txn.ID(0)
	if first != txn.None {
		e, err := a.entryWithRange(ctx, p, first)
		if err != nil || e.Last >= id {
			return e, err
		}
		gap = e.Last + 1
	}
	last, err := a.beforeNext(ctx, p, id)
	if err != nil {
		return entry{}, err
	}
	return entry{}, a.unlisted(p, gap, last)
}

// entry reads the entry at an ID. A [*DamageError] has no Last.
func (a *Archive) entry(ctx context.Context, p txn.Partition, first txn.ID) (entry, error) {
	d := a.unlisted(p, first, txn.None)
	data, err := a.store.Get(ctx, d.Object)
	if errors.Is(err, fs.ErrNotExist) {
		return entry{}, d
	}
	var e entry
	if err == nil {
		e, err = decodeEntry(data)
	} else if !errors.Is(err, ErrUnreadable) {
		return entry{}, a.unreachable("read", d.Object, err)
	}
	switch {
	case errors.Is(err, ErrNewerFormat):
		return entry{}, fmt.Errorf("read %s in %s: %w", d.Object, a, err)
	case err != nil:
		d.Reason = err.Error()
	case e.Partition != p || e.First != first:
		d.Reason = "has the content of " + a.entryName(e.Partition, e.First)
	default:
		return e, nil
	}
	d.Unlisted = false
	return entry{}, d
}

// entryWithRange is like entry, and finds out where damage ends.
func (a *Archive) entryWithRange(ctx context.Context, p txn.Partition, first txn.ID) (entry, error) {
	e, err := a.entry(ctx, p, first)
	d, damaged := errors.AsType[*DamageError](err)
	if !damaged {
		return e, err
	}
	if d.Last, err = a.beforeNext(ctx, p, first); err != nil {
		return entry{}, err
	}
	return entry{}, d
}

// beforeNext returns the ID before the first entry that begins above id, or [txn.None] without one.
func (a *Archive) beforeNext(ctx context.Context, p txn.Partition, id txn.ID) (txn.ID, error) {
	page, err := a.page(ctx, p, id+1, 1)
	if len(page) == 0 {
		return txn.None, err
	}
	return page[0] - 1, nil
}

// floor returns the highest ID up to id at which an entry begins, or [txn.None]. A store lists only
// upwards, so this is a binary search by pages.
func (a *Archive) floor(ctx context.Context, p txn.Partition, id txn.ID) (txn.ID, error) {
	if page, err := a.page(ctx, p, id, 1); err != nil || slices.Contains(page, id) {
		return id, err
	}
	found := txn.None
	// The answer is found, or lies above it and at or below high.
	for from, high := txn.ID(0), id; found < high; {
		page, err := a.page(ctx, p, from, pageNames)
		if err != nil {
			return txn.None, err
		}
		n, _ := slices.BinarySearchFunc(page, high, func(first, high txn.ID) int { return cmp.Compare(first-1, high) })
		if n == 0 {
			high = from - 1
		} else {
			found = page[n-1]
		}
		if n > 0 && n < pageNames {
			break
		}
		from = found + 1 + min(found, (high-found-1)/2) // doubles until it has passed the end
	}
	return found, nil
}

// firsts returns the IDs at which entries begin, from an ID on.
func (a *Archive) firsts(ctx context.Context, p txn.Partition, from txn.ID) iter.Seq2[txn.ID, error] {
	return func(yield func(txn.ID, error) bool) {
		for {
			page, err := a.page(ctx, p, from, pageNames)
			if err != nil {
				yield(txn.None, err)
				return
			}
			for _, first := range page {
				if !yield(first, nil) {
					return
				}
				from = first + 1
			}
			if len(page) < pageNames {
				return
			}
		}
	}
}

// page returns the first limit IDs at which entries begin, from an ID on. It skips other names.
func (a *Archive) page(ctx context.Context, p txn.Partition, from txn.ID, limit int) ([]txn.ID, error) {
	dir := a.catalogDir(p)
	var page []txn.ID
	for name, err := range a.names(ctx, dir, from, limit) {
		if err != nil {
			return nil, err
		}
		if first, ok := parseIDName(name); ok {
			page = append(page, first)
		}
		if len(page) == limit {
			break
		}
	}
	return page, nil
}

// names returns the names in dir, without dir, that sort after the name of the ID before from.
func (a *Archive) names(ctx context.Context, dir string, from txn.ID, perPage int) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		after := ""
		if from > 0 {
			after = dir + idName(from-1)
		}
		for names, err := range objectstore.Pages(ctx, a.store, dir, after, perPage) {
			if err != nil {
				yield("", a.unreachable("list", dir, err))
				return
			}
			for _, name := range names {
				if !yield(strings.TrimPrefix(name, dir), nil) {
					return
				}
			}
		}
	}
}

// findPack looks, without the catalog, for a whole pack that has id and begins at or above from.
func (a *Archive) findPack(ctx context.Context, p txn.Partition, from, id txn.ID) (entry, error) {
	dir := a.dataDir(p)
	for name, err := range a.names(ctx, dir, from, pageNames) {
		if err != nil {
			return entry{}, err
		}
		first, last, ok := parsePackName(name)
		if ok && first > id {
			break
		}
		if !ok || first < from || last < id {
			continue
		}
		data, err := a.store.Get(ctx, dir+name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrUnreadable) {
			return entry{}, a.unreachable("read", dir+name, err)
		}
		if e, ok := describePack(data); ok && a.packName(e.Pack) == dir+name {
			return e, nil
		}
	}
	return entry{}, a.unlisted(p, from, txn.None)
}

func parsePackName(name string) (first, last txn.ID, ok bool) {
	parts := strings.Split(name, "-")
	if len(parts) != 3 {
		return 0, 0, false
	}
	first, ok = parseIDName(parts[0])
	n, err := strconv.ParseInt(parts[1], 10, 64)
	return first, txn.ID(n), ok && err == nil
}
