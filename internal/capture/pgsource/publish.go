package pgsource

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// yieldAfter is how long to wait for a lock. It is far below deadlock_timeout, so a migration that waits
// for Waltz meanwhile is neither ended nor held up.
const yieldAfter = "50ms"

// outwaitSQL lets a transaction wait for an autovacuum of some tables, which gives way only after deadlock_timeout.
const outwaitSQL = `SELECT set_config('lock_timeout', (setting::int + 500)::text, true) FROM pg_settings
	WHERE name = 'deadlock_timeout' AND EXISTS (SELECT FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE relation = ANY ($1::oid[]) AND granted AND usesysid IS NULL AND datname = current_database())`

// Publish makes the publication fit the tables of a state, as far as the role may. The report has what
// is left for an administrator, and in Planned what was run. If a table is locked, the error is [Transient].
func (c *Conn) Publish(ctx context.Context, s *State) (*Report, error) {
	report := newReport()
	for _, step := range s.plan(report, false) {
		err := c.change(ctx, func() error { return c.take(ctx, step, s.session.Version) })
		refused := sqltable.SQLState(err) != "" && !Transient(overtaken(err)) // such as by an event trigger
		if refused && sqltable.SQLState(err) != codeNoPrivilege {
			step.Text += fmt.Sprintf("; the source has refused the change: %q", err)
		}
		switch {
		case err == nil:
			report.Planned = append(report.Planned, step.SQL...)
		case step.optional && (refused || sqltable.SQLState(err) == codeLockTimeout):
			report.Warnings = append(report.Warnings, step.Finding)
		case refused:
			report.Problems = append(report.Problems, step.Finding)
		case step.Urgent:
			return nil, fmt.Errorf("%s, and that can't be changed yet: %w", step.Text, overtaken(err))
		default:
			return nil, fmt.Errorf("run %s: %w", strings.Join(step.SQL, "; "), overtaken(err))
		}
	}
	return report, nil
}

// change runs DDL in a transaction that waits only briefly for locks. If this process or its network stops,
// the source ends the transaction by itself.
func (c *Conn) change(ctx context.Context, do func() error) error {
	options := pgx.TxOptions{BeginQuery: "BEGIN; SET LOCAL idle_in_transaction_session_timeout = '20s'; SET LOCAL lock_timeout = " + literal(yieldAfter)}
	return pgx.BeginTxFunc(ctx, c.Conn, options, func(pgx.Tx) error { return do() })
}

// take runs a step, and fails if that blocks the writes of another table. The state may be outdated, so it
// asks the catalog again, while the step's locks keep the keys of the tables in place.
func (c *Conn) take(ctx context.Context, step step, version int) error {
	before, err := c.blockedTables(ctx, version)
	if err != nil {
		return err
	}
	if _, err := c.Exec(ctx, outwaitSQL, step.locks); err != nil {
		return err
	}
	for _, sql := range step.SQL {
		if _, err := c.Exec(ctx, sql); err != nil {
			return err
		}
	}
	after, err := c.blockedTables(ctx, version)
	for oid := range after {
		if !before[oid] {
			return errOvertaken
		}
	}
	return err
}

// blockedTables returns the members of the publication whose updates fail.
func (c *Conn) blockedTables(ctx context.Context, version int) (map[uint32]bool, error) {
	p, err := c.readPublication(ctx)
	if err != nil || !p.Updates {
		return nil, err
	}
	trees, err := c.readTrees(ctx, p.tables())
	blocked := map[uint32]bool{}
	for oid, t := range trees {
		if t.blocked(version, p.Stored) {
			blocked[oid] = true
		}
	}
	return blocked, err
}

// overtaken marks the errors that DDL of others causes after an inspection. The next inspection sees that DDL.
func overtaken(err error) error {
	switch sqltable.SQLState(err) {
	case codeUndefinedObject, codeUndefinedTable, codeUndefinedSchema, codeDuplicateObject, codeUniqueViolation:
		return fmt.Errorf("%w: %w", errOvertaken, err)
	}
	return err
}
