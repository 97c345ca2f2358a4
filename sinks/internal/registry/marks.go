package registry

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/migrations"
)

// Marks returns the marks of all versions of a sink, by version and partition.
func (r *Registry) Marks(ctx context.Context, sink string) ([]viewstate.Mark, error) {
	err := r.migrator.Check(ctx)
	if e, is := errors.AsType[*migrations.SchemaError](err); is && e.Database >= migrations.Inspectable && e.Database < e.Known {
		err = nil // a sink of the last release may still run here
	}
	if err != nil {
		return nil, err
	}
	return r.state().MarksOfVersions(ctx, sink)
}

// Lacks returns how many open dead letters a version has in a partition whose transactions another
// version has applied, and the first of them.
func (r *Registry) Lacks(ctx context.Context, sink string, version int, other Version, p txn.Partition) (n int64, first txn.ID, err error) {
	if int(p) >= len(other.Start) {
		return 0, 0, nil
	}
	return r.state().Lacks(ctx, viewstate.View{Name: sink, Version: version}, other.Version, p, txn.ID(other.Start[p]))
}

// Rows returns the marks of a version, as applier.Fits needs them.
func (r *Registry) Rows(ctx context.Context, sink string, version int) ([]driver.Row, error) {
	return viewfit.Rows(ctx, r.state(), viewstate.View{Name: sink, Version: version})
}
