package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Reach returns the first ID from from on that lacks a pack or an entry. It compares names only, so
// it needs two requests for every 500 packs, and does not notice damaged bytes.
func (a *Archive) Reach(ctx context.Context, p txn.Partition, from txn.ID) (txn.ID, error) {
	start, err := a.floor(ctx, p, from)
	if err != nil || start == txn.None {
		return from, err
	}
	packs, stop := iter.Pull2(a.names(ctx, a.dataDir(p), start, pageNames))
	defer stop()
	name, packsErr, more := packs()
	for first, err := range a.firsts(ctx, p, start) {
		if err != nil || first > from {
			return from, err
		}
		lasts := map[string]txn.ID{} // of the packs that begin with this entry, by name
		for ; more && packsErr == nil; name, packsErr, more = packs() {
			begin, last, ok := parsePackName(name)
			if ok && begin > first {
				break
			}
			if ok && begin == first {
				lasts[a.dataDir(p)+name] = last
			}
		}
		if packsErr != nil {
			return from, packsErr
		}
		last, err := a.listedAmong(ctx, p, first, lasts)
		if err != nil {
			return from, err
		}
		from = max(from, last+1)
	}
	return from, nil
}

// listedAmong returns the last ID of the pack that an entry lists, or [txn.None] if that is not
// among the given ones. It reads the entry only if there are several.
func (a *Archive) listedAmong(ctx context.Context, p txn.Partition, first txn.ID, lasts map[string]txn.ID) (txn.ID, error) {
	if len(lasts) <= 1 {
		for _, last := range lasts {
			return last, nil
		}
		return txn.None, nil
	}
	e, err := a.entry(ctx, p, first)
	if err != nil && !IsDamage(err) {
		return txn.None, err
	}
	if last, ok := lasts[a.packName(e.Pack)]; ok {
		return last, nil
	}
	return txn.None, nil
}

// VerifiedReach is like [Archive.Reach], and also stops at damage. It fetches all packs.
func (a *Archive) VerifiedReach(ctx context.Context, p txn.Partition, from txn.ID) (txn.ID, error) {
	for k, err := range a.Packs(ctx, p, from) {
		if err == nil {
			err = a.Verify(ctx, k)
		}
		if IsDamage(err) {
			break
		}
		if err != nil {
			return from, err
		}
		from = k.Last + 1
	}
	return from, nil
}

// Run is a range of IDs.
type Run struct{ First, Last txn.ID }

// Runs returns, in order, the ranges between first and last that are in listed packs. It reads the
// index at the end of each pack, which shows one that is missing or cut short. With verify, it
// fetches the whole pack. The error, which may come with ranges, is the last reason for a gap.
func (a *Archive) Runs(ctx context.Context, p txn.Partition, first, last txn.ID, verify bool) (runs []Run, wrong error) {
	if first > last {
		return nil, nil
	}
	for k, err := range a.Packs(ctx, p, first) {
		if d, damaged := errors.AsType[*DamageError](err); damaged && d.First > last || err == nil && k.First > last {
			break
		}
		if err == nil && verify {
			err = a.Verify(ctx, k)
		} else if err == nil {
			_, err = a.index(ctx, k)
		}
		switch n := len(runs); {
		case IsDamage(err):
			wrong = err
		case err != nil:
			return runs, err
		case n > 0 && k.First <= runs[n-1].Last+1:
			runs[n-1].Last = min(k.Last, last)
		default:
			runs = append(runs, Run{max(k.First, first), min(k.Last, last)})
		}
	}
	if len(runs) == 0 && wrong == nil {
		wrong = fmt.Errorf("%s has no pack of partition %d with transactions %d to %d", a, p, first, last)
	}
	return runs, wrong
}
