package backfill

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// tidy deletes superfluous entries and those of removed indexes, once the instance has taken over. It
// also names the duplicates that the old release has made in its last moments.
func (k *Keeper) tidy(ctx context.Context) error {
	r, err := k.record(ctx)
	if err != nil {
		return err
	}
	s := sweep{Keeper: k, gone: map[int32]string{}}
	for _, ix := range k.indexes {
		// With a fill, the entries also belong to a release in which the index has another shape.
		if progress := r.Progress(ix.recorded.Name); !progress.Swept && progress.Fill == nil {
			s.unswept = append(s.unswept, ix)
		}
	}
	for name, progress := range r.Indexes {
		if progress.Removed {
			s.gone[viewstate.IndexID(name)] = name
		}
	}
	if len(s.unswept)+len(s.gone) == 0 {
		return nil
	}
	if !k.Fence.Admitted() {
		return errLater
	}
	if err := k.walk(ctx, k.Tables.AnySnapshot, "still deleting superfluous entries of indexes", func(page []index.Stored) (bool, error) { return true, s.visit(ctx, page) }); err != nil {
		return err
	}
	for _, ix := range s.unswept {
		if !ix.Unique {
			continue
		}
		found, err := k.findDuplicates(ctx, k.Tables.AnySnapshot, ix)
		if err != nil {
			return err
		}
		k.name(ix, found, "rows share a value of a unique index, and are older than its fence: change or delete all but one")
	}
	return k.edit(ctx, s.finish)
}

// sweep is one pass over the entries.
type sweep struct {
	*Keeper
	unswept []*lookup
	gone    map[int32]string // the names of removed indexes, by their IDs
	deleted []index.Stored   // the last ones that it has found superfluous
}

// visit looks for entries to delete in a snapshot. Only if there are some does it hold up batches.
func (s *sweep) visit(ctx context.Context, page []index.Stored) error {
	var suspects []index.Stored
	err := s.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) (err error) {
		suspects, err = s.superfluous(ctx, v, page)
		return err
	})
	if err != nil || len(suspects) == 0 {
		return err
	}
	err = s.edit(ctx, func(ctx context.Context, tx model.View, r *registry.Record) error {
		if err := s.check(ctx, tx, r); err != nil {
			return err
		}
		wrong, err := s.superfluous(ctx, tx, suspects) // a row may have its old value again
		if err != nil {
			return err
		}
		return index.Table(tx.Dialect).Delete(ctx, tx.Conn(), cellsOf(wrong))
	})
	s.deleted = suspects
	return err
}

// check returns errLater if the sweep must begin again. A failover that has lost any of its steps has
// also lost the last one.
func (s *sweep) check(ctx context.Context, tx model.View, r *registry.Record) error {
	if !s.unchanged(r) {
		return errLater
	}
	wrong, err := s.superfluous(ctx, tx, s.deleted)
	if err != nil {
		return err
	}
	gone := map[index.Stored]bool{}
	for _, e := range wrong {
		gone[e] = true
	}
	missing, err := missingEntries(ctx, tx, gone)
	if err == nil && len(missing) < len(wrong) {
		return errLater
	}
	return err
}

func (s *sweep) superfluous(ctx context.Context, v model.View, entries []index.Stored) ([]index.Stored, error) {
	all := slices.DeleteFunc(slices.Clone(entries), func(e index.Stored) bool { return s.gone[e.Index] == "" })
	for _, ix := range s.unswept {
		_, wrong, err := ix.verify(ctx, v, entries)
		if err != nil {
			return nil, err
		}
		all = append(all, wrong...)
	}
	return all, nil
}

// unchanged reports whether no other release has added or removed one of the indexes meanwhile.
func (s *sweep) unchanged(r *registry.Record) bool {
	for _, name := range s.gone {
		if !r.Progress(name).Removed {
			return false
		}
	}
	return !slices.ContainsFunc(s.unswept, func(ix *lookup) bool {
		return !r.Complete(ix.recorded) || r.Progress(ix.recorded.Name).Fill != nil
	})
}

func (s *sweep) finish(ctx context.Context, tx model.View, r *registry.Record) error {
	if err := s.check(ctx, tx, r); err != nil {
		return err
	}
	for _, name := range s.gone {
		r.SetProgress(name, registry.Progress{})
	}
	for _, ix := range s.unswept {
		progress := r.Progress(ix.recorded.Name)
		progress.Swept = true
		r.SetProgress(ix.recorded.Name, progress)
	}
	return nil
}
