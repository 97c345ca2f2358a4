package deploy

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
)

// closeGaps records from where on the tables have all transactions of the kinds with FromNowOn.
func (d *deployment) closeGaps(ctx context.Context) error {
	if !slices.ContainsFunc(d.Program.Kinds, func(k *model.Kind) bool { return k.FromNowOn }) {
		return nil
	}

	// A restart changes nothing, so it takes no lock.
	r, err := d.current(ctx)
	if err != nil {
		return err
	}
	was := r.String()
	if r.CloseGaps(d.declared, d.excused, nil); r.String() == was {
		return nil
	}

	return d.edit(ctx, func(r *registry.Record) error {
		if _, err := d.past.readMarks(ctx); err != nil {
			return err
		}
		r.CloseGaps(d.declared, d.excused, d.past.marks)
		return nil
	})
}
