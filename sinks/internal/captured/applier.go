package captured

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// openApplier opens the applier of the version. A new one begins where the version's definition says.
func (f *follower) openApplier(ctx context.Context, w *writer) (tables.Applier, error) {
	o := f.Applier
	o.Name = f.store.sink
	o.Version = f.version.Version
	o.Partitions = []waltz.Partition{capture.Partition}
	o.Policy = applier.PolicyStop
	o.NoKeys = true
	o.Internal.Hosted = true
	o.Logger = quiet.Logger(slog.New(withoutStops{cmp.Or(o.Logger, slog.Default()).Handler()}))
	o.Hooks.Applied = func(p waltz.Partition, transactions int, mark waltz.ID, took time.Duration) {
		parallel.Wake(f.batches)
		if hook := f.Applier.Hooks.Applied; hook != nil {
			hook(p, transactions, mark, took)
		}
	}
	l := f.bound.Layout
	if err := l.RefuseHiddenRows(ctx, f.store.registry.DB); err != nil {
		return nil, err
	}
	start := []int64{capture.Partition: int64(f.version.start())}
	switch l.Dialect {
	case sqldialect.SQLite:
		a, err := sqlite.OpenLog(ctx, f.gate, f.DB, o, handler(w, l.InSQLite))
		return tables.Begin(ctx, l, a, err, start)
	case sqldialect.PostgreSQL:
		a, err := postgres.OpenLog(ctx, f.gate, f.DB, o, handler(w, l.InPostgreSQL))
		return tables.Begin(ctx, l, a, err, start)
	}
	a, err := mysql.OpenLog(ctx, f.gate, f.DB, o, handler(w, l.InMySQL))
	return tables.Begin(ctx, l, a, err, start)
}

// withoutStops drops the applier's message that it has stopped. The runner recovers, or logs the cause itself.
type withoutStops struct{ slog.Handler }

// Handle implements slog.Handler.
func (h withoutStops) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == "partition stopped" {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h withoutStops) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withoutStops{h.Handler.WithAttrs(attrs)}
}
