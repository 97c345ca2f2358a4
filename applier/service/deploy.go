package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/registry"
	"github.com/waltz-log/waltz/internal/sqltable"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// deployment is the start of an instance. It checks that the program fits the tables, records what it declares,
// and creates what is missing. Several instances may start at the same time.
type deployment struct {
	s          *Service
	db         *sql.DB
	statements []string
	past       past
}

// plan is what a start has to do.
type plan struct {
	progress
	applied  bool // the tables have a high-water mark
	was      string
	record   *registry.Record
	warnings []string
}

func (s *Service) deploy(ctx context.Context, database Database, statements []string) (err error) {
	db, err := database.openDB()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	d := &deployment{s: s, db: db, statements: statements, past: past{s: s}}
	if err := d.openRecord(ctx); err != nil {
		return err
	}
	if err := d.openErrors(ctx); err != nil {
		return err
	}
	// This takes no lock, and does the long searches in the log.
	p, err := d.plan(ctx, Standard(db))
	if err == nil {
		err = d.check(ctx, p)
	}
	if err != nil {
		return err
	}
	for _, text := range slices.Concat(s.events.warnings, p.warnings) {
		s.logger.Warn(text)
	}
	s.rebuilding.Store(!p.applied && s.partitions > 1 || s.record.program.Version > 1 || len(s.events.tables) > 0)
	if p.done == len(statements) && len(d.missingKinds(p.progress)) == 0 && len(d.unmade(p.record)) == 0 {
		_, err := d.commit(ctx, p) // this needs neither the lock of migrations nor the privilege to create tables
		return err
	}
	m, err := migrations.New(db, database.dialect(), migrations.Options{})
	if err != nil {
		return err
	}
	return m.While(ctx, d.change)
}

// openRecord creates the table of records. A service with its own SQL and its own migrations may lack the privileges,
// and then goes without.
func (d *deployment) openRecord(ctx context.Context) error {
	has, err := d.exists(ctx, recordsTable)
	if err != nil {
		return err
	}
	if !has {
		err = d.create(ctx, recordsTable, createRecords(d.s.dialect))
	}
	if err == nil {
		_, err = d.s.readRecord(ctx, Standard(d.db))
	}
	d.s.record.query = selectForBatch(d.s.dialect)
	switch d.s.record.kept = err == nil; {
	case err == nil:
	case len(d.s.events.tables) > 0 || ctx.Err() != nil || d.s.view.passes(err):
		return fmt.Errorf("open the table %s: %w", recordsTable, err)
	default:
		d.s.logger.Warn("deploys are not checked against the tables, because the service can't use the table "+recordsTable+": create it, and grant SELECT, INSERT and UPDATE on it", "statement", createRecords(d.s.dialect), "error", err)
	}
	return nil
}

// create creates a table. If that fails and the table exists, such as because another instance was faster, it is no error.
func (d *deployment) create(ctx context.Context, table, statement string) error {
	_, err := d.db.ExecContext(ctx, statement)
	if err != nil {
		if has, _ := d.exists(ctx, table); has {
			return nil
		}
	}
	return err
}

// plan returns the record as it must be for this program, or why the program is refused.
func (d *deployment) plan(ctx context.Context, from SQL) (p plan, err error) {
	if p.progress, err = d.readProgress(ctx); err != nil {
		return p, err
	}
	if d.s.record.kept {
		if p.was, err = d.s.readRecord(ctx, from); err != nil {
			return p, err
		}
	}
	if p.record, err = registry.Parse(p.was); err != nil {
		return p, err
	}
	if p.applied, err = d.past.readMarks(ctx); err != nil {
		return p, err
	}
	var failed error
	p.warnings, err = p.record.Admit(d.s.record.program, registry.Start{
		Applied: p.applied, Before: d.before(p.progress),
		New: createdBy(d.statements[p.done:]), Migrated: len(d.statements) == 0,
		Passed: func(h waltz.Header, path string) bool {
			found, err := d.past.has(ctx, h, path)
			failed = errors.Join(failed, err)
			return found
		},
	})
	return p, errors.Join(failed, err)
}

// check looks for what the record alone does not show.
func (d *deployment) check(ctx context.Context, p plan) error {
	if !p.applied && p.done == 0 && len(d.statements) > 0 {
		if err := d.checkRenamed(ctx); err != nil {
			return err
		}
	}
	if err := d.checkTables(ctx, p); err != nil {
		return err
	}
	return d.checkPlacement(ctx, p.record)
}

// samplesWait is how long a start waits for the transactions that show the placement. If a partition is away, the
// service starts, and still stops at a transaction that is misplaced.
const samplesWait = 2 * time.Second

// checkPlacement returns an error if the program would place transactions elsewhere than where they are.
func (d *deployment) checkPlacement(ctx context.Context, r *registry.Record) error {
	ctx, cancel := context.WithTimeout(ctx, samplesWait)
	defer cancel()
	samples := map[waltz.Partition][]waltz.ID{}
	for _, k := range d.s.events.all {
		for p, id := range r.Kinds[k.header].Samples {
			samples[p] = append(samples[p], id)
		}
	}
	for p, ids := range samples {
		slices.Sort(ids)
		all, _ := d.s.log.Fetch(ctx, p, ids)
		for _, c := range all {
			if _, err := d.s.understand(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// commit stores the record of a plan. It makes the plan again while no batch can be applied.
func (d *deployment) commit(ctx context.Context, p plan) (_ plan, err error) {
	if !d.s.record.kept || p.record.String() == p.was {
		return p, nil
	}
	err = d.locked(ctx, func(tx SQL) error {
		if p, err = d.plan(ctx, tx); err != nil {
			return err
		}
		return d.store(ctx, tx, p.was, p.record.String())
	})
	return p, err
}

// change changes the database. The record comes first, so that no older instance passes a new table.
func (d *deployment) change(ctx context.Context) error {
	p, err := d.plan(ctx, Standard(d.db)) // another instance may have done it
	if err == nil {
		p, err = d.commit(ctx, p)
	}
	if err == nil {
		err = d.makeTables(ctx, p.record)
	}
	if err != nil {
		return err
	}
	if err = d.execute(ctx, p.progress); err == nil || !d.s.record.kept || p.was == "" {
		return err
	}
	return errors.Join(err, d.edit(ctx, func(r *registry.Record) error { return r.TakeBack(p.was) }))
}

// edit changes the stored record.
func (d *deployment) edit(ctx context.Context, change func(*registry.Record) error) error {
	return d.locked(ctx, func(tx SQL) error {
		was, err := d.s.readRecord(ctx, tx)
		if err != nil {
			return err
		}
		r, err := registry.Parse(was)
		if err == nil {
			err = change(r)
		}
		if err != nil {
			return err
		}
		return d.store(ctx, tx, was, r.String())
	})
}

func (d *deployment) store(ctx context.Context, tx SQL, was, text string) error {
	statement := updateRecord
	if was == "" {
		statement = insertRecord
	}
	if err := tx.Exec(ctx, d.s.dialect.Placeholders(statement), text, d.s.name); err != nil {
		return fmt.Errorf("write %s: %w", recordsTable, err)
	}
	return nil
}

// locked calls do in an SQL transaction that has locked all high-water marks of the service.
func (d *deployment) locked(ctx context.Context, do func(SQL) error) error {
	for {
		err := d.transaction(ctx, func(tx SQL) error {
			if err := tx.Exec(ctx, d.s.dialect.Placeholders(lockMarks), d.s.name); err != nil {
				return fmt.Errorf("lock the high-water marks: %w", err)
			}
			return do(tx)
		})
		if err == nil || ctx.Err() != nil || !d.s.view.contended(err) {
			return err
		}
	}
}

func (d *deployment) transaction(ctx context.Context, do func(SQL) error) error {
	tx, err := d.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if err := do(Standard(tx)); err != nil {
		return err
	}
	return tx.Commit()
}

// texts returns all cells of a query, row by row.
func (d *deployment) texts(ctx context.Context, query string, args ...any) (all []string, _ error) {
	rows, err := d.db.QueryContext(ctx, d.s.dialect.Placeholders(query), args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	for err == nil && rows.Next() {
		row, to := make([]string, len(columns)), make([]any, len(columns))
		for i := range row {
			to[i] = &row[i]
		}
		err = rows.Scan(to...)
		all = append(all, row...)
	}
	return all, errors.Join(err, rows.Err())
}

// exists reports whether the database has a table or a view.
func (d *deployment) exists(ctx context.Context, name string) (bool, error) {
	found, err := d.texts(ctx, [...]string{
		sqltable.SQLite:     `SELECT 'x' FROM sqlite_master WHERE lower(name) = ?`,
		sqltable.PostgreSQL: `SELECT 'x' WHERE to_regclass(quote_ident(?)) IS NOT NULL`,
		sqltable.MySQL:      `SELECT 'x' FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?`,
	}[d.s.dialect], name)
	if err != nil {
		return false, fmt.Errorf("look for the table %s: %w", name, err)
	}
	return len(found) > 0, nil
}
