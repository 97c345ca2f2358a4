package service

import (
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// reporting is the part of a service that has its reports. The zero value has none.
type reporting struct {
	keeper  report.Keeper // nil if the program has no reports
	readers map[*model.Report]*report.Reader
	site    *report.Site // nil if neither the program nor the database has reports
}

// reportsLookMin is the shortest time between two looks at the state of the reports.
const reportsLookMin = 50 * time.Millisecond

// openReports opens the reports of the program. It uses db only until it returns.
func (t *tables) openReports(ctx context.Context, o *Options, db *sql.DB) error {
	e := t.env
	site := &report.Site{
		Service: e.name, Program: e.program, Partitions: e.partitioner.Count, Dialect: t.Dialect, OpenDB: anydb.Of(t.database).OpenDB, Migrating: o.migrating,
		Tables: t.Store, Rename: t.names.Around, ReaderPrefix: o.ReaderPrefix, Logger: e.logger, LookEvery: max(o.lookEvery, reportsLookMin),
		Loading: t.metadata.Loading,
	}
	site.Building = t.metadata.Building()
	if len(e.program.Reports) == 0 {
		has, err := site.HasReports(ctx, db)
		if has {
			t.reports.site = site
		}
		return err
	}
	keeper, err := e.program.Reports[0].Query.(report.Query).Open(ctx, site)
	if err != nil {
		return err
	}
	t.reports = reporting{site: site, keeper: keeper, readers: map[*model.Report]*report.Reader{}}
	for _, r := range e.program.Reports {
		t.reports.readers[r] = report.NewReader(r, t.Dialect, e.logger)
	}
	return nil
}

// run does what reports need beside the batches. It ends with ctx at the latest.
func (r *reporting) run(ctx context.Context) {
	switch {
	case r.keeper != nil:
		r.keeper.Run(ctx)
	case r.site != nil:
		r.site.Remove(ctx)
	}
}

// activate lets the instance publish and remove reports until ctx ends.
func (r *reporting) activate(ctx context.Context) {
	if r.site != nil {
		r.site.Activate(ctx)
	}
}

// awaited says for which report a new instance must wait, or returns "".
func (r *reporting) awaited(ctx context.Context, raises bool) (string, error) {
	if r.keeper == nil || r.site.Migrating {
		return "", nil
	}
	return r.keeper.Awaited(ctx, raises)
}

// fill returns when the reports are filled.
func (r *reporting) fill(ctx context.Context) error {
	if r.keeper == nil {
		return nil
	}
	return r.keeper.Fill(ctx)
}

func (r *reporting) stats() []ReportStats {
	if r.keeper == nil {
		return nil
	}
	return r.keeper.Stats()
}

func (r *reporting) close() error {
	if r.keeper == nil {
		return nil
	}
	return r.keeper.Close()
}
