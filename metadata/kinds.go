package metadata

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// KindsMax is the number of names that a log keeps.
const KindsMax = 1000

// kinds has the names of kinds of transactions. Their headers are not stored, because a header is
// the hash of its name. Nothing but output for people depends on this key.
type kinds struct {
	Names []string `json:"names"` // sorted
}

// LoadKinds returns the names of the kinds that were added, sorted.
func LoadKinds(ctx context.Context, s Store) ([]string, error) {
	k, _, err := loadOr(ctx, s, kindsKey, kinds{})
	return k.Names, err
}

// AddKinds adds names of kinds, and writes nothing if all are there already. It refuses a name that
// is malformed, that has the header of another name, or for which there is no room. The other names
// are added all the same. [IsStoreError] is false for a refusal.
func AddKinds(ctx context.Context, s Store, names []string) error {
	for {
		before, version, err := loadOr(ctx, s, kindsKey, kinds{})
		if err != nil {
			return err
		}
		after, refused := before.with(names)
		if len(after.Names) <= len(before.Names) {
			return refused
		}
		if _, err = save(ctx, s, kindsKey, after, version); err == nil {
			return refused
		}
		if !errors.Is(err, ErrVersion) {
			return err
		}
	}
}

// with returns the kinds with more names, and why the first refused name was refused.
func (k kinds) with(names []string) (_ kinds, refused error) {
	all := map[txn.Header]string{}
	for _, name := range k.Names {
		all[txn.HeaderOf(name)] = name
	}
	for _, name := range names {
		header, err := txn.HeaderOf(name), txn.CheckKind(name)
		switch other, taken := all[header]; {
		case err != nil || other == name:
		case taken:
			err = fmt.Errorf("the kinds %q and %q have the same header %d, so readers can't tell them apart: choose another name", other, name, header)
		case len(all) >= KindsMax:
			err = fmt.Errorf("there is no room for the name %q: a log keeps the names of %d kinds", name, KindsMax)
		default:
			all[header] = name
		}
		if refused == nil {
			refused = err
		}
	}
	return kinds{slices.Sorted(maps.Values(all))}, refused
}
