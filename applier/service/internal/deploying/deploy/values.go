package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/nullcheck"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Announce is called before a decision appends a transaction. If that gives an added column its first
// value, Announce stops the instances without the column. They may know all kinds and fields of the
// transaction, and be the first to apply it.
//
// admit is called while the metadata is locked. So a decision that a rollback has overtaken can't lock out the admitted release.
func (m *Metadata) Announce(ctx context.Context, tables *store.Store, p waltz.Partition, rows []model.ChangedRow, admit func(context.Context, waltz.Partition) error) error {
	for i, c := range m.added.all {
		sets := func(r model.ChangedRow) bool { return c.In(r.Of, r.After) }
		if m.added.used[i].Load() || !slices.ContainsFunc(rows, sets) {
			continue
		}
		// If the tables lack a value already, the snapshot fails, and the old release remains usable.
		err := tables.Snapshot(ctx, p, "", func(ctx context.Context, v model.View, _ txcontext.State) error {
			return m.checkFirstValue(ctx, v, recorded(c))
		})
		if err != nil {
			return err
		}
		err = tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
			if err := m.amendNow(ctx, tx, func(p *registry.Passage) error { return p.Use(recorded(c)) }); err != nil {
				return err
			}
			return admit(ctx, p)
		})
		if err != nil {
			return fmt.Errorf("record the first value of the column %s: %w", recorded(c), err)
		}
		m.added.used[i].Store(true)
	}
	return nil
}

// amendNow is like amend, and reads the metadata itself.
func (m *Metadata) amendNow(ctx context.Context, tx model.View, change func(*registry.Passage) error) error {
	text, err := m.read(ctx, tx.Conn())
	if err != nil {
		return err
	}
	return m.amend(ctx, tx.Conn(), text, change)
}

// firstValues finds the first transaction of a batch that sets each added column.
type firstValues struct {
	metadata  *Metadata
	partition waltz.Partition
	columns   []nullcheck.Column
	known     []waltz.ID // for each column: the metadata covers the transactions from here on
	found     []waltz.ID // or None
}

// watchValues returns nil if the metadata has no need to learn of values.
func (m *Metadata) watchValues(r *registry.Record, p waltz.Partition) model.RowWatcher {
	var w *firstValues
	for _, c := range m.added.all {
		from := r.CoveredFrom(recorded(c), p)
		if from == 0 {
			continue
		}
		if w == nil {
			w = &firstValues{metadata: m, partition: p}
		}
		w.columns = append(w.columns, c)
		w.known = append(w.known, from)
		w.found = append(w.found, waltz.None)
	}
	if w == nil {
		return nil
	}
	return w
}

func (w *firstValues) Wrote(id waltz.ID, of *model.Subject, row rowtype.Row) {
	for i, c := range w.columns {
		if id < w.known[i] && c.In(of, row) {
			w.known[i] = id
			w.found[i] = id
		}
	}
}

func (w *firstValues) Finish(ctx context.Context, tx model.View) error {
	for i, id := range w.found {
		if id == waltz.None {
			continue
		}
		set := func(p *registry.Passage) error { return p.Set(recorded(w.columns[i]), w.partition, id) }
		if err := w.metadata.amendNow(ctx, tx, set); err != nil {
			return err
		}
	}
	return nil
}
