// Package ownsql protects a service from what its own SQL may get wrong: values that fit no column or index,
// entities that a kind changes without saying so, and keys that are equal under a column's collation
// but have different locks. docs/services/own-sql.md describes the checks.
//
// It learns by dry runs: it applies a transaction before its append, and rolls that back.
package ownsql

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/dryrun"
	"github.com/waltz-log/waltz/applier/internal/envelope"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// Tables is what the checks need of the service's store.
type Tables interface {
	CatchUp(ctx context.Context) ([]waltz.ID, error)
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Aside(ctx context.Context, keep bool, work func(context.Context, model.View) error) error
	Fault(err error) (applier.Fault, bool)
	Retryable(ctx context.Context, err error) error
}

// Log is what the checks need of the log.
type Log interface {
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
}

// Options describe a service to its [Checker].
type Options struct {
	Program   *model.Program
	OwnTables map[string]bool // that its own statements create
	Dialect   sqldialect.Dialect
	Tables    Tables
	Log       Log
	Logger    *warnings.Log
	// Apply does to the tables what the applier would do with a transaction.
	Apply func(ctx context.Context, tx model.View, k *model.Kind, c waltz.Committed) error

	NoDryRuns bool
	NoMemory  bool // decisions read the tables
}

// Checker checks the decisions of one instance. After [Checker.Inspect], all methods may be called
// concurrently.
type Checker struct {
	Options
	dry        dryrun.Tables
	collations map[waltz.LockName]*collation
	dryRuns    map[*model.Kind]*dryRuns // nil if they are turned off
	indexes    map[*model.Table][]sqlIndex
}

// Decision is one execution of a decision.
type Decision struct {
	Partition waltz.Partition
	Key       string // its idempotency key
	Reads     []model.Read
	Put       *model.Put // nil if it has declined
}

// New returns a checker. If the service has its own SQL, call [Checker.Inspect] before its first use.
func New(o Options) *Checker {
	c := &Checker{Options: o, indexes: map[*model.Table][]sqlIndex{}}
	c.dry = dryrun.Tables{Dialect: o.Dialect, Fault: o.Tables.Fault, LogEnd: o.Log.HighWaterMark, WaitFor: o.Tables.WaitFor}
	if o.NoDryRuns {
		return c
	}
	c.dryRuns = map[*model.Kind]*dryRuns{}
	for _, k := range o.Program.Kinds {
		c.dryRuns[k] = &dryRuns{Kind: dryrun.NewKind(k.Name)}
	}

	for _, t := range o.Program.Tables {
		for _, ix := range t.Custom {
			c.indexes[t] = append(c.indexes[t], newSQLIndex(o.Dialect, t, ix.SQL[o.Dialect]))
		}
	}
	return c
}

// Inspect inspects the schema, whose tables exist now. What it may not read there only costs a warning.
func (c *Checker) Inspect(ctx context.Context, conn sqltable.Conn) error {
	if c.Dialect != sqldialect.SQLite { // its columns take everything
		if err := c.inspectColumns(ctx, conn); err != nil {
			return err
		}
	}
	return c.inspectCollations(ctx, conn)
}

// skipCheck warns that a check can't be made. It returns err instead if the next start may succeed.
func (c *Checker) skipCheck(ctx context.Context, err error, text string, args ...any) error {
	if err := c.Tables.Retryable(ctx, err); err != nil {
		return err
	}
	c.Logger.Warn(text, append(args, "error", err)...)
	return nil
}

// inspectColumns finds out which values need no dry run.
func (c *Checker) inspectColumns(ctx context.Context, conn sqltable.Conn) error {
	all, err := sqlcatalog.On(conn, c.Dialect).AllColumns(ctx)
	if err != nil {
		c.dryRuns = nil
		return c.skipCheck(ctx, err, "transactions get no dry run, because the service can't read the catalog")
	}
	var narrow []string
	for i := range all {
		column := &all[i]
		own := len(c.OwnTables) == 0 || c.OwnTables[strings.ToLower(column.Table)]
		if own && c.Dialect == sqldialect.MySQL && !column.Unicode() {
			narrow = append(narrow, fmt.Sprintf("%s.%s (%s)", column.Table, column.Name, column.Charset))
		}
		if column.Permanent && c.dryRuns != nil {
			c.dryRuns = nil
			c.Logger.Warn("transactions get no dry run, because a rollback would not undo changes of a table: give it ENGINE=InnoDB", "table", column.Table)
		}
	}
	if len(narrow) > 0 {
		columns := strings.Join(narrow[:min(len(narrow), 20)], ", ")
		c.Logger.Warn("some columns can't hold all characters: use ALTER TABLE ... CONVERT TO CHARACTER SET utf8mb4", "columns", columns)
	}
	ordinary := dryrun.OrdinaryFor(all)
	for k, r := range c.dryRuns {
		if k.Apply != nil {
			r.Fitted = envelope.New(ordinary)
		}
	}
	return nil
}

// CheckPut returns why the transaction of a decision must not be appended. Keys are claimed last, so
// that one which is refused claims none.
func (c *Checker) CheckPut(ctx context.Context, d Decision) error {
	if r := c.dryRuns[d.Put.Kind]; r != nil {
		if err := c.checkFit(ctx, d, r); err != nil {
			return err
		}
		if err := c.checkChanges(ctx, d, r); err != nil {
			return err
		}
	}
	return c.checkKeys(ctx, d)
}

// CheckDecline returns an error if a decision has declined on a key that equals another one under the
// collation. It may have read an old value, because the memory does not learn of that one's changes.
func (c *Checker) CheckDecline(ctx context.Context, reads []model.Read) error {
	return c.checkKeys(ctx, Decision{Reads: reads})
}
