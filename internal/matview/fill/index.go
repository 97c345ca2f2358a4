package fill

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// snapshotWaitMax is how long a concurrent build waits for older snapshots.
const snapshotWaitMax = time.Minute

var errOldSnapshot = errors.New("an older snapshot does not end")

// buildLarge builds an index on PostgreSQL, if possible while the batches continue. Such a build waits for all
// older snapshots, and may have time limits. If it can't end, a transaction without limits builds the index.
func (f *Filler) buildLarge(ctx context.Context, index *ivm.Index) error {
	concurrent, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := parallel.Start(ctx, func(ctx context.Context) {
		for worked := time.Now(); retry.Sleep(ctx, reportEvery) == nil; {
			phase, _ := sqlcatalog.On(sqltable.Standard(f.DB), f.Dialect).IndexBuild(ctx, index.Table) // the line is useful without it
			f.Log.Info("building an index", "table", index.Table, "phase", phase)
			if !strings.HasPrefix(phase, "waiting for old snapshots") {
				worked = time.Now()
			} else if time.Since(worked) > snapshotWaitMax {
				cancel(errOldSnapshot)
			}
		}
	})
	defer stop()
	err := f.Host.BuildIndex(concurrent, index)
	if err == nil || ctx.Err() != nil || concurrent.Err() == nil && !sqlviews.TimedOut(err) {
		return err
	}
	f.Log.Warn("an index can't be built concurrently, so changes of its table wait until it is built",
		"table", index.Table, "cause", errors.Join(context.Cause(concurrent), err))
	if err := f.dropIndex(ctx, index.Table, index.Name); err != nil {
		return err
	}
	return f.long(ctx, index.Table, index.Create)
}
