package deploy

import (
	"context"
	"database/sql"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// While new tables load a long log, nobody reads them. So their SQL indexes and reports are built at the end, which is
// faster. No state says so: the metadata lacks those indexes, and a start of any release builds what it lacks.

// loadingMin is the number of missing transactions from which that pays.
const loadingMin = 50_000

// Loading reports whether indexes and reports wait for [Metadata.FinishLoading].
func (m *Metadata) Loading() bool { return m.loading.Load() }

// planLoading decides that. Own SQL may need the indexes.
// The user who runs the service after a migration may be unable to create anything.
func (d *deployment) planLoading(ctx context.Context) error {
	if d.Program.HasOwnSQL() || d.Migrating || len(d.Program.Tables) == 0 || d.Dialect == sqldialect.SQLite {
		return nil
	}

	r, err := d.current(ctx)
	if err != nil {
		return err
	}
	applied, err := d.past.readMarks(ctx)
	d.loading.Store((r.Building || r.Format == 0 && !applied) && d.backlog(ctx) >= loadingMin)
	return err
}

// indexesNow returns the indexes that a table must have at present. An SQLIndex never waits, because it may refuse a row.
func (d *deployment) indexesNow(t *model.Table) []model.SQLIndex {
	return slices.DeleteFunc(d.Program.IndexesIn(d.Dialect, t), func(ix model.SQLIndex) bool { return d.Loading() && ix.Columns != nil })
}

// FinishLoading builds the indexes that the start has left out. After an error, call it again.
func (m *Metadata) FinishLoading(ctx context.Context, db *sql.DB, tables Tables) error {
	d := &deployment{Metadata: m, Site: Site{DB: db, Tables: tables}}
	for _, t := range d.Program.Tables {
		indexes := d.Program.IndexesIn(d.Dialect, t)
		for _, ix := range indexes {
			build := func(tx sqltable.Conn) error {
				return sqlviews.EnsureIndex(ctx, tx, d.Dialect, t.Name, ix.Name, d.createIndexSQL(t, ix))
			}

			// Batches wait patiently for their marks, but would shrink while they wait for a table.
			if err := d.patiently(ctx, t, "index "+ix.Name, func() error { return d.locked(ctx, build) }); err != nil {
				return err
			}
		}
		if err := d.recordMade(ctx, t, indexes); err != nil {
			return err
		}
	}

	m.loading.Store(false)
	return nil
}
