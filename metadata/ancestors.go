package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Ancestor is a log from whose backup this log was restored, directly or through other restores.
type Ancestor struct {
	Key        string    `json:"key"`         // the ancestor's cluster key
	RestoredAt time.Time `json:"restored_at"` // when its backup was restored
	// Cuts has, for each partition, the last transaction that this log has of the ancestor, or -1.
	// What the ancestor had beyond it is not in this log.
	Cuts []txn.ID `json:"cuts"`
	// Backup is the address of the ancestor's backup at the time of the restore. It has no secrets.
	// It is empty if an earlier release made the restore.
	Backup string `json:"backup,omitempty"`
	// Moved says that the ancestor was sealed, and that the restore of its backup has lost nothing.
	Moved bool `json:"moved,omitempty"`
}

// ancestorFormat is the format version of a stored ancestor.
const ancestorFormat = 1

// storedAncestor is the value of the key "ancestors/N". The oldest ancestor has the number 0.
// Releases that don't know these keys ignore them.
type storedAncestor struct {
	FormatVersion int `json:"format_version"`
	Ancestor
}

func ancestorKey(i int) string { return ancestorsKey + "/" + strconv.Itoa(i) }

// Descend returns the ancestors of a log that is restored from parent. ofParent are the ancestors of
// parent. Where parent is cut before the end of what it has of them, they are cut there, too.
func Descend(ofParent []Ancestor, parent Ancestor) []Ancestor {
	var all []Ancestor
	for _, a := range ofParent {
		a.Cuts = slices.Clone(a.Cuts)
		for p := range min(len(a.Cuts), len(parent.Cuts)) {
			a.Cuts[p] = min(a.Cuts[p], parent.Cuts[p])
		}
		all = append(all, a)
	}
	return append(all, parent)
}

// LoadAncestors returns the ancestors of the log, the oldest first. A log that was not restored has
// none. They never change while the cluster exists.
func LoadAncestors(ctx context.Context, s Store) ([]Ancestor, error) {
	var all []Ancestor
	for {
		key := ancestorKey(len(all))
		a, _, err := load[storedAncestor](ctx, s, key)
		switch {
		case errors.Is(err, ErrNotFound):
			return all, nil
		case err != nil:
			return nil, err
		case a.FormatVersion > ancestorFormat:
			return nil, fmt.Errorf("%w: %s has %d, this one knows up to %d", ErrNewerFormat, key, a.FormatVersion, ancestorFormat)
		}
		all = append(all, a.Ancestor)
	}
}

// SaveAncestors writes the ancestors, the oldest first, and replaces what an interrupted call has left.
// Call it before the entry of the cluster is written.
func SaveAncestors(ctx context.Context, s Store, all []Ancestor) error {
	for i := 0; ; i++ {
		_, version, err := s.Get(ctx, ancestorKey(i))
		if errors.Is(err, ErrNotFound) {
			version, err = Absent, nil
		}
		switch {
		case err != nil:
		case i < len(all):
			_, err = save(ctx, s, ancestorKey(i), storedAncestor{ancestorFormat, all[i]}, version)
		case version == Absent:
			return nil
		default:
			err = s.Delete(ctx, ancestorKey(i), version)
		}
		if err != nil {
			return err
		}
	}
}
