package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
)

// This file sends the checks of package schemaguard with the statements of handlers and readers.

// errOutdatedTypes means that the connection's prepared statements are older than a migration.
var errOutdatedTypes = errors.New("the types of its columns are no longer the same")

// probeSchemaChecks refuses a role that may not run the checks, and turns them off if the server can't.
func (d *database) probeSchemaChecks(ctx context.Context, o applier.Options) error {
	err := d.Aside(ctx, false, func(ctx context.Context, tx *Tx) error {
		_, err := tx.h.s.learn(ctx, "TABLE waltz_keys")
		return err
	})
	if f, _ := fault(err); err == nil || f.Class.Transient() || ctx.Err() != nil {
		return ctx.Err() // after a transient error, the checks stay on
	}

	if sqltable.SQLState(err) == deniedCode {
		return fmt.Errorf("the view could not notice migrations: grant its role SELECT on waltz_keys, pg_locks, pg_class, pg_attribute and pg_proc, "+
			"and EXECUTE on pg_lock_status(): %w", err)
	}

	d.unchecked = true
	tables.Warn(o, "the view can't notice migrations on this server, so stop all instances while you change or truncate a table", "error", err)
	return nil
}

// isNew reports whether the connection has no checks for a statement yet.
func (s *session) isNew(sql string) bool { return !s.d.unchecked && s.catalog.Find(sql) == nil }

// use notes that the SQL transaction, which must have begun, is about to run a statement of a handler or a reader.
// It returns the statement's checks. For a statement that is new to the connection, it waits for the server.
func (s *session) use(ctx context.Context, sql string) (checks *schemaguard.Statement, err error) {
	if s.d.unchecked {
		return new(schemaguard.Statement), nil
	}

	checks = s.catalog.Find(sql)
	if checks == nil {
		if checks, err = s.learn(ctx, sql); err != nil {
			return nil, err
		}
	}

	if s.used == nil {
		s.used = map[*schemaguard.Statement]bool{}
	}
	s.used[checks] = true
	return checks, nil
}

// learn makes the checks for a new statement, before anybody prepares it. So no prepared statement is older than its checks.
func (s *session) learn(ctx context.Context, sql string) (*schemaguard.Statement, error) {
	if s.catalog.Full() {
		s.d.disconnect()
	}

	// Parsing locks the tables that the statement names.
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	s.pipe.SendPrepare("", sql, nil)
	if err := s.push(sent{}, len(sql)); err != nil {
		return nil, err
	}
	return s.inspect(ctx, sql)
}

// inspect asks the server whether a migration has spoiled the results of a statement, and renews its checks.
func (s *session) inspect(ctx context.Context, sql string) (*schemaguard.Statement, error) {
	if err := s.sendText(ctx, schemaguard.BeforeInspect); err != nil {
		return nil, err
	}
	if err := s.sync(); err != nil {
		return nil, err
	}

	checks, err := s.catalog.Inspect(ctx, s.queryCatalog, sql, s.snapshot)
	if _, changed := errors.AsType[*schemaguard.ChangedError](err); changed {
		err = fmt.Errorf("%w: %w", txcontext.ErrSchemaChanged, err)
	}
	return checks, s.trouble(err)
}

// queryCatalog implements [schemaguard.Query]. Tracers don't see the query.
func (s *session) queryCatalog(ctx context.Context, query string, args []any, read func(sqltable.Scanner) error) error {
	sd, err := s.statement(ctx, query)
	if err == nil {
		err = s.sync()
	}
	if err == nil {
		err = s.eqb.Build(s.conn.TypeMap(), sd, args)
	}
	if err != nil {
		return err
	}

	found := pgx.RowsFromResultReader(s.conn.TypeMap(), s.conn.PgConn().ExecStatement(ctx, sd, s.eqb.ParamValues, s.eqb.ParamFormats, nil))
	defer found.Close()
	return read(found)
}

// sendWriteChecks makes the SQL transaction fail if it has used statements that are older than the types of their tables.
func (s *session) sendWriteChecks(ctx context.Context) error {
	var all []string
	for statement := range s.used {
		all = append(all, statement.WriteChecks...)
	}
	slices.Sort(all)

	for _, check := range slices.Compact(all) {
		if err := s.send(ctx, sent{what: wantTypes}, check, nil); err != nil {
			return err
		}
	}
	return nil
}

// blameMigration returns a [txcontext.ErrSchemaChanged] if a migration may have caused an error, and otherwise nil.
// For example, an old statement refuses a value that its column takes. It may end the SQL transaction.
func (s *session) blameMigration(ctx context.Context, err error) error {
	var cause error
	if p, is := errors.AsType[*pgconn.PgError](err); is && stalePlan(p) {
		cause = p
	} else if changed, is := errors.AsType[*schemaguard.ChangedError](err); is {
		cause = changed
	} else if errors.Is(err, errOutdatedTypes) || s.typesHaveChanged(ctx) {
		cause = errOutdatedTypes
	} else {
		return nil
	}

	// The driver forgets its prepared statements only with the connection. Each other connection of the pool would
	// fail once in the same way. A pooler would keep the statements of an SQL transaction that is still open.
	s.rollback(ctx)
	pgdial.Disconnect(s.conn)
	s.d.disconnect()
	return fmt.Errorf("%w: %w", txcontext.ErrSchemaChanged, cause)
}

// typesHaveChanged runs the checks that an error has prevented, in a new SQL transaction.
func (s *session) typesHaveChanged(ctx context.Context) bool {
	if len(s.used) == 0 || s.conn.IsClosed() || ctx.Err() != nil {
		return false
	}

	s.rollback(ctx)
	defer s.rollback(ctx)
	err := s.begin(ctx, readCommitted)
	if err == nil {
		err = s.sendWriteChecks(ctx)
	}
	if err == nil {
		err = s.sync()
	}
	return errors.Is(err, errOutdatedTypes)
}

// readChecks are the checks that follow some queries of a snapshot in their batch.
type readChecks struct {
	h       *handle
	ctx     context.Context // of the batch
	queries []string
	open    int // number of checks that have not passed
}

// queueChecks appends the checks for some queries to their batch. It returns nil if there is nothing to check.
func (h *handle) queueChecks(ctx context.Context, b *pgx.Batch, queries ...string) (*readChecks, error) {
	var all []string
	for _, query := range queries {
		statement, err := h.s.use(ctx, query)
		if err != nil {
			return nil, err
		}

		// A statement that has passed holds its locks. But it may reach further tables with other arguments.
		if h.s.snapshot && (!h.checked[statement] || statement.Indirect) {
			all = xslices.AppendNew(all, statement.ReadChecks...)
		}
	}
	if len(all) == 0 {
		return nil, nil
	}

	c := &readChecks{h: h, ctx: ctx, queries: queries, open: len(all)}
	for _, check := range all {
		b.Queue(check).QueryRow(c.scan)
	}
	return c, nil
}

func (c *readChecks) scan(row pgx.Row) error {
	var passed pgtype.Bool
	err := row.Scan(&passed)
	if passed.Bool {
		c.open--
	}
	return err
}

func (c *readChecks) passed() bool { return c == nil || c.open == 0 }

// finish returns an error if the results of the queries can't be trusted. Call it when their batch is closed.
func (c *readChecks) finish() error {
	if c == nil {
		return nil
	}
	queries, s := c.queries, c.h.s
	c.queries = nil
	if s.conn.IsClosed() || s.conn.PgConn().TxStatus() != 'T' { // the batch has failed, and its reader knows that
		return nil
	}

	for _, query := range queries {
		if !c.passed() {
			if _, err := s.inspect(c.ctx, query); err != nil {
				c.h.doubt = err
				return err
			}
		}
		if c.h.checked == nil {
			c.h.checked = map[*schemaguard.Statement]bool{}
		}
		c.h.checked[s.catalog.Find(query)] = true
	}
	return nil
}
