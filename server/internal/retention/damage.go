package retention

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

const (
	// damageKey has the damage that servers have found in archives, as JSON. Each has a range.
	damageKey = "archive-damage"
	// damageMax bounds that list. The rest is found after a repair.
	damageMax = 100
)

// loadDamage reads the list. It is only a note, so what is malformed is skipped.
func loadDamage(ctx context.Context, m metadata.Store) (all []archive.Damage, _ metadata.Version, _ error) {
	data, version, err := m.Get(ctx, damageKey)
	if errors.Is(err, metadata.ErrNotFound) {
		return nil, metadata.Absent, nil
	}
	_ = json.Unmarshal(data, &all) // see above
	return slices.DeleteFunc(all, func(d archive.Damage) bool { return d.Range == nil }), version, err
}

// covers returns a predicate for damage that has a transaction.
func covers(p txn.Partition, id txn.ID) func(archive.Damage) bool {
	return func(d archive.Damage) bool {
		return d.Range.Partition == p && d.Range.First <= id && id <= d.Range.Last
	}
}

// saveDamage replaces what the list says about a transaction. found may be nil.
func saveDamage(ctx context.Context, m metadata.Store, p txn.Partition, id txn.ID, found *archive.Damage) error {
	for {
		all, version, err := loadDamage(ctx, m)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, covers(p, id))
		switch {
		case i < 0 && (found == nil || len(all) >= damageMax):
			return nil
		case i < 0:
			all = append(all, *found)
		case found == nil:
			all = slices.Delete(all, i, i+1)
		case all[i].Reason == found.Reason && all[i].Store == found.Store:
			return nil
		default:
			all[i] = *found
		}
		data, err := json.Marshal(all)
		if err == nil {
			_, err = m.Set(ctx, damageKey, data, version)
		}
		if !errors.Is(err, metadata.ErrVersion) {
			return err
		}
	}
}

// examine reads the pack with a transaction, in the newest archive that lists one, and returns its
// last ID. A transaction that none lists is damage only below the local start.
func (set *setting) examine(ctx context.Context, p txn.Partition, id, start txn.ID) (txn.ID, error) {
	gap := &archive.DamageError{Object: "the catalog", Reason: "has a gap", Partition: p, First: id, Last: start - 1}
	var away error
	for _, source := range set.sources {
		if id > source.Cut(p) {
			continue
		}
		if err := source.Probe(ctx); err != nil {
			away = err
			continue
		}
		gap.Store = source.String()
		a := source.Tolerant()
		for k, err := range a.Packs(ctx, p, id) {
			if d, damaged := errors.AsType[*archive.DamageError](err); damaged && d.Unlisted {
				gap.Last = min(gap.Last, d.Last)
				break
			}
			if err == nil {
				err = a.Verify(ctx, k)
			}
			return min(k.Last, source.Cut(p)), err // only the first pack counts
		}
	}
	if away != nil || id >= start {
		return math.MaxInt64 - 1, away
	}
	return gap.Last, gap
}

// reach returns the first ID from id on, up to start, for which no archive has the name of a pack.
func (set *setting) reach(ctx context.Context, p txn.Partition, id, start txn.ID) txn.ID {
	lost := set.Lost()
	for before := txn.None; id > before; {
		before = id
		for _, source := range set.sources {
			if id = lost.Next(p, id); id < start && id <= source.Cut(p) {
				next, _ := source.Reach(ctx, p, id) // examine meets the same error
				id = min(next-1, source.Cut(p)) + 1
			}
		}
	}
	return id
}
