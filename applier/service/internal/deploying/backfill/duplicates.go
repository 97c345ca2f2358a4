package backfill

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/waltz"
)

// Limits of a search for duplicates.
const (
	duplicatesMax = 1000 // values that are named
	holdersMax    = 1000 // entries of one value that are compared with their rows
	hashesMax     = 128  // values whose entries are read at once
	namedMax      = 10   // keys that are named for one value
)

// duplicate is a unique value that several rows have.
type duplicate struct {
	hash uint64
	keys []string
}

// requireNoDuplicates returns a lifecycle.Blocked while rows share a value of a unique index. It searches
// the index again only when those that it has named are repaired.
func (k *Keeper) requireNoDuplicates(ctx context.Context, ix *lookup) error {
	if err := k.mayWork(); err != nil {
		return err
	}
	found, err := k.confirm(ctx, k.Tables.AnySnapshot, ix, ix.duplicates)
	if err == nil && len(found) == 0 {
		found, err = k.search(ctx, ix)
	}
	if err != nil {
		return err
	}
	ix.duplicates = nil
	for _, d := range found {
		ix.duplicates = append(ix.duplicates, d.hash)
	}
	if len(found) == 0 {
		return nil
	}
	const text = "the unique index %s is new, and at least %d of its values are in several rows: the instance's log output names their keys; " +
		"change or delete those rows with a release that lacks the index, and this one takes over by itself"
	return lifecycle.Blocked{Reason: fmt.Errorf(text, ix, len(found))}
}

// search names the duplicates of a new index, and notes from where the seal must look for more.
func (k *Keeper) search(ctx context.Context, ix *lookup) ([]duplicate, error) {
	k.state.work(fmt.Errorf("the index %s is being searched for duplicates", ix))
	var marks []waltz.ID
	err := k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) (err error) {
		marks, err = k.covered(ctx, v, ix)
		return err
	})
	if err != nil {
		return nil, err
	}
	ix.searched = &registry.Fill{Scanned: true, From: marks}
	found, err := k.findDuplicates(ctx, k.covering(ix, marks), ix)
	k.name(ix, found, "rows share a value of a new unique index, so this instance does not take over: change or delete all but one with the release that serves")
	return found, err
}

// covered returns, for each partition, up to which transaction a snapshot has the entries of an index.
func (k *Keeper) covered(ctx context.Context, v model.View, ix *lookup) ([]waltz.ID, error) {
	r, err := k.Metadata.Read(ctx, v)
	if err != nil {
		return nil, err
	}
	if r.Complete(ix.recorded) {
		return k.marks(ctx, v)
	}
	if f := r.Progress(ix.recorded.Name).Fill; f != nil && f.Scanned {
		return f.From, nil
	}
	return nil, errLater
}

// covering returns a reader that fails with errLater if a snapshot lacks entries up to some marks, as
// after a failover.
func (k *Keeper) covering(ix *lookup, marks []waltz.ID) reader {
	return func(ctx context.Context, do func(context.Context, model.View) error) error {
		return k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) error {
			covered, err := k.covered(ctx, v, ix)
			if err != nil {
				return err
			}
			for p, mark := range marks {
				if covered[p] < mark {
					return errLater
				}
			}
			return do(ctx, v)
		})
	}
}

// name logs the keys of duplicates. They may be personal data, so they are in no error.
func (k *Keeper) name(ix *lookup, all []duplicate, message string) {
	for _, d := range all {
		k.Logger.Error(message, "index", ix.String(), "rows", len(d.keys), "keys", fmt.Sprintf("%q", d.keys[:min(len(d.keys), namedMax)]))
	}
}

// findDuplicates searches all entries of an index. Those of one value are neighbours.
func (k *Keeper) findDuplicates(ctx context.Context, read reader, ix *lookup) (found []duplicate, _ error) {
	var last uint64
	run := 0 // entries with that hash
	err := k.walk(ctx, read, "still searching an index for duplicates", func(page []index.Stored) (bool, error) {
		var suspects []uint64
		for _, e := range page {
			if e.Index != ix.ID {
				continue
			}
			if e.Hash != last {
				last = e.Hash
				run = 0
			}
			if run++; run == 2 {
				suspects = append(suspects, e.Hash)
			}
		}
		some, err := k.confirm(ctx, read, ix, suspects)
		found = append(found, some...)
		return len(found) < duplicatesMax, err
	})
	return found[:min(len(found), duplicatesMax)], err
}

// confirm returns the duplicates that some hashes have now.
func (k *Keeper) confirm(ctx context.Context, read reader, ix *lookup, hashes []uint64) (found []duplicate, err error) {
	if len(hashes) == 0 {
		return nil, nil
	}
	err = read(ctx, func(ctx context.Context, v model.View) error {
		found, err = ix.duplicatesAt(ctx, v, hashes)
		return err
	})
	return found, err
}

// hasDuplicate reports whether the value of one of some entries is in several rows.
func (ix *lookup) hasDuplicate(ctx context.Context, v model.View, entries []index.Stored) (bool, error) {
	hashes := xslices.Map(entries, func(e index.Stored) uint64 { return e.Hash })
	slices.Sort(hashes)
	found, err := ix.duplicatesAt(ctx, v, slices.Compact(hashes))
	return len(found) > 0, err
}

// duplicatesAt returns the duplicates that some hashes have in a snapshot. Entries may be superfluous,
// and different values may have one hash.
func (ix *lookup) duplicatesAt(ctx context.Context, v model.View, hashes []uint64) (found []duplicate, _ error) {
	for some := range slices.Chunk(hashes, hashesMax) {
		entries, err := index.Load(ctx, v, xslices.Map(some, index.All), holdersMax)
		if err != nil {
			return nil, err
		}
		for _, hash := range some {
			if len(entries[hash]) < 2 {
				continue
			}
			members, _, err := ix.verify(ctx, v, entries[hash])
			if err != nil {
				return nil, err
			}
			if keys := shared(members); keys != nil {
				found = append(found, duplicate{hash, keys})
			}
		}
	}
	return found, nil
}

// shared returns the keys of the members that have the first value which comes twice, or nil.
func shared(members []member) []string {
	keys := map[string][]string{}
	for _, m := range members {
		keys[m.value] = append(keys[m.value], m.key)
	}
	if at := slices.IndexFunc(members, func(m member) bool { return len(keys[m.value]) > 1 }); at >= 0 {
		return slices.Sorted(slices.Values(keys[members[at].value]))
	}
	return nil
}
