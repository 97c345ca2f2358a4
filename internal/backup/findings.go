package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// checkState is the object "check". It is only a note: if it is lost, a new check begins.
type checkState struct {
	Began time.Time `json:"began"`          // of the running or last check
	Ended time.Time `json:"ended,omitzero"` // of the last full check
	// At is the place of the running check, or nil.
	At     *checkPlace `json:"at,omitempty"`
	Damage []finding   `json:"damage,omitempty"` // that is not repaired

	unreadable bool // the object exists, but could not be read
}

// checkPlace is what is checked next: packs of a partition, and after the last one small objects.
type checkPlace struct {
	Partition txn.Partition `json:"partition"`
	ID        txn.ID        `json:"id"`
	Object    int64         `json:"object"`
}

// finding is a [DamageError] without its store.
type finding struct {
	archive.Damage

	failedAt time.Time // when its first repair failed
	retryAt  time.Time
}

func findingOf(d *DamageError) finding {
	return finding{Damage: archive.Damage{Object: d.Object, Reason: d.Reason, Range: (*hole.Range)(d.Range)}}
}

func (f finding) asError(s Store) *DamageError {
	return &DamageError{Store: s.String(), Object: f.Object, Reason: f.Reason, Range: (*Range)(f.Range)}
}

// same ignores the reasons, in which a store's words may change.
func (f finding) same(other finding) bool {
	return f.Object == other.Object && (f.Range == nil || other.Range == nil || *f.Range == *other.Range)
}

// fits reports whether the checker can repair such an object.
func (f finding) fits(partitions int) bool {
	if f.Range == nil {
		_, ok := objectNumber(f.Object)
		return ok
	}
	return f.Range.Partition >= 0 && int(f.Range.Partition) < partitions && f.Range.First >= 0
}

// add adds a finding if it is new and there is room, and reports whether it has.
func (s *checkState) add(f finding) bool {
	if len(s.Damage) >= findingsMax || slices.ContainsFunc(s.Damage, f.same) {
		return false
	}
	s.Damage = append(s.Damage, f)
	return true
}

func loadCheck(ctx context.Context, store Store, partitions int) (*checkState, error) {
	data, err := store.Get(ctx, checkName)
	unreadable := errors.Is(err, archive.ErrUnreadable)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !unreadable {
		return nil, fmt.Errorf("read %s in %s: %w", checkName, store, err)
	}
	s := &checkState{}
	strange := func(f finding) bool { return !f.fits(partitions) }
	if json.Unmarshal(data, s) != nil || s.At != nil && s.At.Partition < 0 || slices.ContainsFunc(s.Damage, strange) {
		s = &checkState{unreadable: unreadable}
	}
	return s, nil
}

func (s *checkState) save(ctx context.Context, store Store) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return replace(ctx, store, checkName, data)
}
