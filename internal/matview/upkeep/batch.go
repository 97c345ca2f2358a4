package upkeep

import (
	"context"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Program is a plan that is ready to run.
type Program struct {
	*ivm.Plan
	feeds    map[turn][]feed
	isolates bool
}

// turn is the moment before or after a table is written.
type turn struct {
	table string
	after bool
}

type feed struct {
	step *ivm.Step
	sql  ivm.SQL
}

// NewProgram prepares a plan.
func NewProgram(plan *ivm.Plan) *Program {
	p := &Program{Plan: plan, feeds: map[turn][]feed{}, isolates: plan.Isolates()}
	for _, s := range plan.Steps {
		for _, f := range s.Feeds {
			at := turn{f.On, f.After}
			p.feeds[at] = append(p.feeds[at], feed{s, f.SQL})
		}
	}
	return p
}

// Keys says which rows a batch changes.
type Keys interface {
	// Tables returns the tables that have changes.
	Tables() []string
	// Fill returns a statement without holes, or "" if it has no rows to begin with. written says
	// whether the tables have the changes.
	Fill(statement ivm.SQL, number int64, written bool) (query string, args []any)
}

// Batch is one change of tables, and of the views that read them.
type Batch struct {
	Store   Store
	Program *Program
	Conn    sqltable.Conn
	Keys    Keys

	// Concurrent says that batches of other partitions may be running.
	Concurrent bool
	// Trial makes every statement run, even without changes.
	Trial bool
	// Broken has the views whose steps are skipped.
	Broken Broken
	// Watch gets the rows of a view that change, before and after: its columns, and then its key.
	// It may be nil.
	Watch func(v *ivm.View, after bool, rows sqltable.Scanner) error

	keeper  *Keeper // may be nil
	suffix  string  // of each statement
	number  int64
	written bool            // the tables have the changes
	changed map[string]bool // steps
}

// Run calls write, which writes the changes to the tables, and makes the same change to the views.
// The error of a view's statement is a [*ViewError].
func (b *Batch) Run(ctx context.Context, write func() error) error {
	if err := b.begin(ctx); err != nil {
		return err
	}
	return b.around(ctx, write)
}

func (b *Batch) begin(ctx context.Context) error {
	var statements []string
	if b.Concurrent {
		statements = b.Store.takeTurn()
	}
	if b.Store.Dialect == sqldialect.PostgreSQL { // in one round trip
		all := []string{batchSettings}
		for _, s := range statements {
			all = append(all, "("+s+")")
		}
		statements = []string{"SELECT " + strings.Join(all, ", ")}
	}
	return sqltable.ExecAll(ctx, b.Conn, statements...)
}

func (b *Batch) around(ctx context.Context, write func() error) error {
	b.number = time.Now().UnixMicro()
	b.changed = map[string]bool{}
	if err := b.turn(ctx, b.Keys.Tables(), write); err != nil {
		return err
	}
	for _, s := range b.Program.Steps {
		if b.changed[s.Follows] || b.Trial {
			b.changed[s.Name] = true
		}
		if !b.changed[s.Name] || b.Broken.Skips(s) {
			continue
		}
		if err := b.turn(ctx, []string{s.Name}, func() error { return b.merge(ctx, s) }); err != nil {
			return err
		}
	}
	for _, s := range b.Program.Steps {
		if !b.changed[s.Name] || s.Clear == "" {
			continue
		}
		if _, err := b.run(ctx, s, s.Clear); err != nil {
			return err
		}
	}
	return nil
}

func (b *Batch) merge(ctx context.Context, s *ivm.Step) error {
	for _, statement := range s.Merge {
		if _, err := b.run(ctx, s, statement.Guarded()); err != nil {
			return err
		}
	}
	return nil
}

// turn writes some tables, and notes what that changes in the steps that read them.
func (b *Batch) turn(ctx context.Context, tables []string, write func() error) error {
	if err := b.feed(ctx, tables, false); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	b.written = true
	return b.feed(ctx, tables, true)
}

func (b *Batch) feed(ctx context.Context, tables []string, after bool) error {
	for _, table := range tables {
		at := turn{table, after}
		for _, f := range b.Program.feeds[at] {
			n, err := b.run(ctx, f.step, f.sql)
			if err != nil {
				return err
			}
			if n > 0 {
				b.changed[f.step.Name] = true
			}
		}
		if err := b.watch(ctx, at); err != nil {
			return err
		}
	}
	return nil
}

func (b *Batch) watch(ctx context.Context, at turn) error {
	if b.Watch == nil {
		return nil
	}
	for _, v := range b.Program.Views {
		for _, f := range v.Changes {
			if at != (turn{f.On, f.After}) {
				continue
			}
			query, args := b.Keys.Fill(f.SQL, b.number, b.written)
			err := b.Conn.Query(ctx, query, args, func(rows sqltable.Scanner) error { return b.Watch(v, at.after, rows) })
			if err != nil {
				return b.Store.Failed(&ivm.Step{Views: []string{v.Name}}, err)
			}
		}
	}
	return nil
}

func (b *Batch) run(ctx context.Context, s *ivm.Step, statement ivm.SQL) (int64, error) {
	if b.Broken.Skips(s) {
		return 0, nil
	}
	began := time.Now()
	query, args := b.Keys.Fill(statement, b.number, b.written)
	if query == "" {
		return 0, nil
	}
	n, err := b.Conn.Affected(ctx, query+b.suffix, args...)
	if b.keeper != nil {
		b.keeper.add(s.Views, time.Since(began), n)
	}
	if err != nil {
		return 0, b.Store.Failed(s, err)
	}
	return n, nil
}

// ViewError is an error of a statement for materialized views.
type ViewError struct {
	step  *ivm.Step
	fault driver.Fault // its Code is "" if the error is not the database's
	err   error
}

// Failed adds the names of a step's views to an error of its statement.
func (s Store) Failed(step *ivm.Step, err error) error {
	e := &ViewError{step: step, err: err}
	if fault, known := s.Fault(err); known {
		e.fault = fault
	}
	return e
}

func (e *ViewError) names() string { return "materialized view " + strings.Join(e.step.Views, " and ") }

func (e *ViewError) Error() string { return e.names() + ": " + e.err.Error() }

func (e *ViewError) Unwrap() error { return e.err }

// FaultCode implements applier.Coded. The text has no values of rows.
func (e *ViewError) FaultCode() (code, text string) {
	if e.fault.Text == "" {
		return e.fault.Code, e.names()
	}
	return e.fault.Code, e.names() + ": " + e.fault.Text
}
