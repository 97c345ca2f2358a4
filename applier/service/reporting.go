package service

import (
	"context"
	"database/sql"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/applier/service/internal/project"
	"github.com/waltz-log/waltz/applier/service/internal/report"
	"github.com/waltz-log/waltz/internal/base/edition"
)

// reporting is the part of a service that has its reports. The zero value has none.
type reporting struct {
	keeper  report.Keeper // nil if the program has no reports
	readers map[*model.Report]*report.Reader
	remains *report.Site // not nil if the program has no reports, and the database has some
}

// reportsLookMin is the shortest time between two looks at the state of the reports.
const reportsLookMin = 50 * time.Millisecond

// openReports makes a projector keep the reports of the program. It uses db only until it returns.
func (t *tables) openReports(ctx context.Context, e *environment, o *Options, database Database, db *sql.DB, p *project.Projector) error {
	site := &report.Site{
		Service: e.name, Program: e.program, Partitions: e.partitioner.Count, Dialect: t.Dialect, OpenDB: database.openDB, Migrating: o.migrating,
		Tables: t.Store, Rename: t.names.Around, ReaderPrefix: o.ReaderPrefix, Logger: e.logger, LookEvery: max(o.lookEvery, reportsLookMin),
		KeepReaders: e.edition >= edition.Second,
	}
	if len(e.program.Reports) == 0 {
		has, err := site.HasReports(ctx, db)
		if has {
			t.reports.remains = site
		}
		return err
	}
	keeper, err := e.program.Reports[0].Query.(report.Query).Open(ctx, site)
	if err != nil {
		return err
	}
	t.reports = reporting{keeper: keeper, readers: map[*model.Report]*report.Reader{}}
	for _, r := range e.program.Reports {
		t.reports.readers[r] = report.NewReader(r, t.Dialect)
	}
	p.Around = keeper.Around
	return nil
}

// run does what reports need beside the batches. It ends with ctx at the latest.
func (r *reporting) run(ctx context.Context) {
	switch {
	case r.keeper != nil:
		r.keeper.Run(ctx)
	case r.remains != nil:
		r.remains.Remove(ctx)
	}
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
