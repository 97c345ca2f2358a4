package upkeep

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// Store names the tables of one set of views in a database.
type Store struct {
	Dialect sqldialect.Dialect
	Prefix  string
	// Shared replaces Prefix for the steps, indexes, clock and failures, if an earlier set of views has begun them.
	Shared string
	// FailuresInUse says that another set of views may need the failures that the plan does not.
	FailuresInUse bool
	// Fault classifies an error of the database. It returns false for other errors.
	Fault func(error) (driver.Fault, bool)
	// Outdated is a query that has a row while the tables have changes which the views lack. Its
	// columns are the reason, which must not be a constant, and the number 1. It may be "".
	Outdated string
}

// StepPrefix begins the names of the steps, indexes, clock and failures.
func (s Store) StepPrefix() string { return cmp.Or(s.Shared, s.Prefix) }

// ErrPlan means that the stored plan can't be used.
var ErrPlan = errors.New("the plan of the materialized views is damaged, or comes from a later release")

// Table is a table that a plan needs beside its steps.
type Table struct {
	Name   string
	Column string   // any of its columns
	Create []string // these can be run again
}

// Tables returns the tables that a plan needs beside its steps.
func (s Store) Tables(plan *ivm.Plan) []Table {
	all := []Table{s.planTable()}
	if plan.Isolates() {
		all = append(all, s.brokenTable())
	}
	if plan.Clock() != "" {
		all = append(all, s.clockTable(plan.Clock()))
	}
	return all
}

// StateTables returns the names of all tables that any plan may need beside its steps.
func (s Store) StateTables() []string {
	return []string{s.Prefix, s.brokenName(), (&ivm.Catalog{Prefix: s.StepPrefix()}).ClockTable()}
}

// Create returns the statement that creates a table unless it exists.
func (s Store) Create(name, columns string) string {
	statement := fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s)", s.Dialect.Quote(name), columns)
	if s.Dialect == sqldialect.MySQL {
		statement += s.Dialect.TableOptions()
	}
	return statement
}

func (s Store) planTable() Table {
	columns := "id int PRIMARY KEY, plan " + s.Dialect.TypeOf(schema.Type{Kind: schema.Text}) + " NOT NULL"
	return Table{Name: s.Prefix, Column: "plan", Create: []string{s.Create(s.Prefix, columns)}}
}

// Stamp returns a hash of a plan and its indexes, or "" if it is nil.
func Stamp(plan *ivm.Plan) string {
	if plan == nil {
		return ""
	}
	text, _ := json.Marshal([]any{plan, plan.Indexes}) // it consists of strings and numbers
	return fmt.Sprintf("%x", sha256.Sum256(text))[:16]
}

// Load returns the stored plan.
func (s Store) Load(ctx context.Context, c sqltable.Conn) (*ivm.Plan, error) {
	var text string
	if err := sqltable.First(ctx, c, "SELECT plan FROM "+s.Dialect.Quote(s.Prefix)+" WHERE id = 1", &text); err != nil {
		return nil, err
	}
	var plan ivm.Plan
	if err := json.Unmarshal([]byte(text), &plan); err != nil || plan.Format > ivm.FormatMax {
		return nil, ErrPlan
	}
	return &plan, nil
}

// Save replaces the stored plan. No batch may be running.
func (s Store) Save(ctx context.Context, c sqltable.Conn, plan *ivm.Plan) error {
	text, err := json.Marshal(plan)
	if err != nil {
		return err
	}
	table := s.Dialect.Quote(s.Prefix)
	insert := fmt.Sprintf("INSERT INTO %s (id, plan) VALUES (1, %s)", table, s.Dialect.QuoteText(string(text)))
	if err := sqltable.ExecAll(ctx, c, "DELETE FROM "+table+" WHERE id = 1", insert); err != nil {
		return err
	}
	return s.forgetRemoved(ctx, c, plan)
}

// takeTurn returns the statements that wait until no other partition is in a batch. Two that write
// the two sides of a join at the same time would each miss the other's row.
func (s Store) takeTurn() []string {
	table := s.Dialect.Quote(s.Prefix)
	lock := "SELECT id FROM " + table + " WHERE id = 1 FOR UPDATE"
	switch s.Dialect {
	case sqldialect.PostgreSQL:
		return []string{lock}
	case sqldialect.MySQL:
		// A cluster with several writers, such as Galera, knows no locks of other nodes. It refuses
		// one of two transactions that have changed the same row.
		return []string{lock, "INSERT INTO " + table + " (id, plan) VALUES (2, '1') ON DUPLICATE KEY UPDATE plan = plan + 1"}
	}
	return nil // SQLite has one writer at a time
}

// Unlimited returns the statements that prepare a transaction to compute whole views. They lift the
// time limits, and give expressions the same settings as in a batch.
func Unlimited(d sqldialect.Dialect) []string {
	statements := sqlviews.Untimed(d)
	if d == sqldialect.PostgreSQL {
		statements = append(statements, "SELECT "+setLocal(sameEverywhere), "SELECT set_config('lock_timeout', '0', true)")
	}
	return statements
}
