package maintain

import (
	"context"

	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// repair fills the broken views again, if the SELECT of one of them works by now.
func (m *Maintainer) repair(ctx context.Context, r *tables.Registry, a tables.Applier, seen look) error {
	partitions := a.Status()
	if !m.repairer.Due(partitions, &seen.states) {
		return nil
	}
	keeps, err := r.Keeps(ctx, m.Layout)
	if err != nil || !keeps {
		return err
	}
	works := func(view string) (bool, error) { return r.Evaluates(ctx, m.Layout, view) }
	return m.repairer.Attempt(partitions, &seen.states, works, func() error { return r.Repair(ctx, m.Layout) })
}
