package service

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// sandboxReportMax limits the wait for the database of a sandbox.
const sandboxReportMax = 2 * time.Minute

// In is like [Report.Get], for a sandbox. It runs the SELECT on a copy of the rows in [Sandbox.Database], at the time
// [Sandbox.Now]. Without a Database, the test must import package app or applier/sqlite, and the SELECT
// must be valid for a service on SQLite.
func (r *Report[R]) In(b *Sandbox, clauses string, args ...any) ([]R, error) {
	if b.err != nil {
		return nil, b.err
	}
	if b.deciding != nil {
		b.deciding.noteQuery("Report.In of " + r.report.Name)
	}
	if err := r.declaredIn(b.decider.program); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), sandboxReportMax)
	defer cancel()
	rows := []R{}
	read := func(v model.View, source string) error {
		if err := b.copyRows(ctx, v); err != nil {
			return err
		}
		return report.NewReader(&r.report, v.Dialect, nil).Read(ctx, v, source, clauses, args, reflect.ValueOf(&rows).Elem())
	}
	var err error
	if b.Database == nil || anydb.Of(b.Database).Dialect == sqldialect.SQLite {
		err = b.inMemory(&r.report, read)
	} else {
		err = b.onServer(ctx, &r.report, read)
	}
	if err != nil {
		return nil, fmt.Errorf("read report %s: %w", r.report.Name, err)
	}
	return rows, nil
}

// inMemory calls read with an empty database in SQLite's memory, and with the query of a report.
func (b *Sandbox) inMemory(r *model.Report, read func(v model.View, source string) error) error {
	source, err := r.Query.(report.Query).Plain(b.decider.program, r, b.Now)
	if err != nil {
		return err
	}
	db, err := sql.Open("sqlite", ":memory:?_time_format=sqlite")
	if err != nil {
		return errors.New(`a sandbox computes reports with SQLite: add import _ "github.com/waltz-log/waltz/applier/sqlite" to the test, or set Sandbox.Database`)
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // each connection would have its own database
	return read(model.View{SQL: anydb.Standard(db), Dialect: sqldialect.SQLite}, source)
}

// onServer is like inMemory, with a new schema beside Sandbox.Database.
func (b *Sandbox) onServer(ctx context.Context, r *model.Report, read func(v model.View, source string) error) (err error) {
	suffix := "_sandbox_" + strings.ToLower(rand.Text()[:10])
	scratch, place, err := anydb.Of(b.Database).Beside(ctx, suffix)
	if err != nil {
		return err
	}
	db, err := anydb.Of(scratch).OpenDB()
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // the clock of MySQL belongs to the session
	v := model.View{SQL: anydb.Standard(db), Dialect: anydb.Of(scratch).Dialect}
	name, err := sqlcatalog.On(v.Conn(), v.Dialect).Schema(ctx)
	if err != nil {
		return fmt.Errorf("open %s: %w", place, err)
	}
	if !strings.HasSuffix(name, suffix) {
		return fmt.Errorf("the connection to %s has led to %s: give the sandbox a direct address", place, name)
	}
	drop := "DROP SCHEMA " + v.Dialect.Quote(name)
	if v.Dialect == sqldialect.PostgreSQL {
		drop += " CASCADE"
	}
	defer func() { err = errors.Join(err, v.SQL.Exec(ctx, drop)) }()
	setup, source, err := r.Query.(report.Query).PlainIn(v.Dialect, name, b.decider.program, r, b.Now)
	if err == nil && setup != "" {
		err = v.SQL.Exec(ctx, setup)
	}
	if err != nil {
		return err
	}
	return read(v, source)
}

// copyRows creates the tables of the sandbox in an empty database.
func (b *Sandbox) copyRows(ctx context.Context, v model.View) error {
	for _, t := range b.decider.program.Tables {
		var cells [][]schema.Value
		for id, row := range b.state.rows {
			if id.Of.Table == t && row != rowtype.Missing {
				cells = append(cells, t.Rows.Cells(nil, id.Key, row))
			}
		}
		table := t.In(v.Dialect)
		if err := v.SQL.Exec(ctx, table.Create()); err != nil {
			return err
		}
		if err := table.Insert(ctx, v.Conn(), cells); err != nil {
			return err
		}
	}
	return nil
}
