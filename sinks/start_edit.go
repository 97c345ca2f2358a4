package sinks

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/waltz"
)

// startEdit says how the start in a file differs from the start of a version.
type startEdit struct {
	earlier bool // the version lacks transactions that the file asks for
	later   bool // the version has transactions from before the file's start
}

// rebuilds reports whether a replacement builds new tables for the edit. A later start takes transactions from
// readers, so it needs [BuildOptions.AllowIncomplete]. An unchanged file may have one, too: if its start was
// beyond the end of the log, the version began at that end.
func (e startEdit) rebuilds(o BuildOptions) bool {
	return e.earlier || e.later && o.AllowIncomplete
}

// editOf compares the start with that of a version, which has some partitions. Every version fits "latest", because
// the database has only the marks from which it began.
func (s *startPosition) editOf(ctx context.Context, log applier.Log, v registry.Version, state *Version) (edit startEdit, _ error) {
	if s.id == latest {
		return edit, nil
	}

	for _, p := range state.Partitions {
		began := waltz.ID(v.Start[p.Partition]) + 1
		first, err := s.first(ctx, log, p.Partition, p.HighWaterMark)
		if errors.Is(err, waltz.ErrTrimmed) { // the log no longer knows the transactions of that time
			continue
		}
		if err != nil {
			return startEdit{}, err
		}
		edit.earlier = edit.earlier || first < began
		edit.later = edit.later || first > began && p.HighWaterMark >= began
	}
	return edit, nil
}

// OtherStart compares the file's start with the place in the log where its tables began. If they differ, as after
// an edit, it returns the flags with which waltz sink rebuild applies the file's start. Otherwise it returns "".
func (s *Sink) OtherStart(ctx context.Context, log *waltz.Client) (flags string, err error) {
	if s.Captured() {
		return "", nil
	}
	current, err := s.spec.current(ctx)
	if err != nil {
		return "", err
	}

	var edit startEdit
	err = current.db.withRegistry(func(r *registry.Registry) error {
		_, state, err := compared(ctx, r, current.rules)
		if err != nil || state == nil {
			return err
		}
		v, err := r.Find(ctx, state.Sink, state.Version)
		if err != nil {
			return err
		}
		edit, err = current.start.editOf(ctx, applier.FromClient(log), v, state)
		return err
	})

	switch {
	case err != nil:
		return "", fmt.Errorf("compare the start of sink %s with its tables: %w", s.Name(), err)
	case edit.later:
		return "--replace --allow-incomplete", nil
	case edit.earlier:
		return "--replace", nil
	}
	return "", nil
}
