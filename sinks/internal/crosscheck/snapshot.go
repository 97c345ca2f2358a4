package crosscheck

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// SQLSTATE codes.
const (
	codeLockTimeout = "55P03"
	codeLimit       = "53400"
	codeTooMany     = "53300"
)

// checkOrigin refuses another database than the one that the sink has copied. Its positions would mean nothing.
func (s *Session) checkOrigin(ctx context.Context) error {
	origin, err := s.o.Store.Origin(ctx)
	if err != nil {
		return err
	}
	return s.replicating(ctx, func(conn *pgconn.PgConn) error {
		system, err := pglogrepl.IdentifySystem(ctx, conn)
		if err == nil && (system.SystemID != origin.System || system.DBName != origin.Database) {
			return fmt.Errorf("the sink has copied the database %q of system %s, but %s is the database %q of system %s: give the address of its source",
				origin.Database, origin.System, s.o.Source, system.DBName, system.SystemID)
		}
		return err
	})
}

// replicating calls do with a connection for replication.
func (s *Session) replicating(ctx context.Context, do func(*pgconn.PgConn) error) error {
	conn, err := s.o.Source.ConnectReplication(ctx)
	if sqltable.SQLState(err) == codeTooMany {
		return fmt.Errorf("%w: a verification needs a replication connection for a moment: end one, or raise max_wal_senders", err)
	}
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }() // the socket is closed in any case
	return do(conn)
}

// snapshotSource begins the source's transaction, and sets its position.
func (s *Session) snapshotSource(ctx context.Context) error {
	s.o.Progress("taking a snapshot of the source")
	err := s.replicating(ctx, func(conn *pgconn.PgConn) error { return s.importSnapshot(ctx, conn) })
	switch sqltable.SQLState(err) {
	case codeLimit:
		return errors.New("the source has no free replication slot, and a verification needs one for a moment: " +
			"drop one that is not used (see pg_replication_slots), or raise max_replication_slots")
	case codeLockTimeout:
		open, err := s.writers(ctx)
		if err != nil {
			return err
		}
		return errWriters(open)
	}
	return err
}

func (s *Session) importSnapshot(ctx context.Context, conn *pgconn.PgConn) error {
	// A server that waits for a transaction does not notice that its client is dead. The timeout ends
	// the wait, and with it the slot.
	timeout := fmt.Sprint("SET lock_timeout = ", max(1, s.o.Patience.Milliseconds()/3))
	if err := conn.Exec(ctx, timeout).Close(); err != nil {
		return err
	}
	name := "waltz_verify_" + strings.ToLower(rand.Text())
	options := pglogrepl.CreateReplicationSlotOptions{Temporary: true, Mode: pglogrepl.LogicalReplication, SnapshotAction: "EXPORT_SNAPSHOT"}
	slot, err := pglogrepl.CreateReplicationSlot(ctx, conn, name, "pgoutput", options)
	if err != nil {
		return fmt.Errorf("create a temporary replication slot: %w", err)
	}
	s.Position, err = capture.ParseLSN(slot.ConsistentPoint)
	if err != nil {
		return err
	}
	s.source, err = sqltable.BeginSnapshot(ctx, s.pool, postgres)
	if err != nil {
		return err
	}
	if _, err := s.source.ExecContext(ctx, "SET TRANSACTION SNAPSHOT "+postgres.QuoteText(slot.SnapshotName)); err != nil {
		return fmt.Errorf("import the snapshot of the source: %w", err)
	}
	return pglogrepl.DropReplicationSlot(ctx, conn, name, pglogrepl.DropReplicationSlotOptions{})
}

// awaitWriters waits until the transactions that have written to any database of the source's server have ended.
func (s *Session) awaitWriters(ctx context.Context) error {
	open, err := s.writers(ctx)
	if err != nil {
		return err
	}
	for began := time.Now(); len(open) > 0; {
		if time.Since(began) > s.o.Patience {
			return errWriters(open)
		}
		s.o.Progress("waiting for open transactions on the source: " + describeWriters(open))
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
		still, err := s.writers(ctx)
		if err != nil {
			return err
		}
		maps.DeleteFunc(open, func(id, _ string) bool { return still[id] == "" })
	}
	return nil
}

// writers describes the open transactions that have written, by their IDs. Every role may read pg_locks.
func (s *Session) writers(ctx context.Context) (map[string]string, error) {
	const query = `SELECT l.transactionid::text, coalesce('process ' || l.pid, 'prepared transaction ' || l.transactionid::text) ||
		coalesce(' of user ' || quote_ident(a.usename), '')
		FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid) WHERE l.locktype = 'transactionid' AND l.mode = 'ExclusiveLock' AND l.granted`
	open := map[string]string{}
	var id, who string
	err := sqltable.Each(ctx, sqltable.Standard(s.pool), query, nil, []any{&id, &who}, func() { open[id] = who })
	if err != nil {
		return nil, fmt.Errorf("list the open transactions of the source: %w", err)
	}
	return open, nil
}

func describeWriters(open map[string]string) string {
	const shownMax = 5
	all := slices.Compact(slices.Sorted(maps.Values(open)))
	if len(all) > shownMax {
		all = append(all[:shownMax], "and others")
	}
	return strings.Join(all, ", ")
}

func errWriters(open map[string]string) error {
	who := ""
	if len(open) > 0 {
		who = " (" + describeWriters(open) + ")"
	}
	return fmt.Errorf("a transaction that has written stays open on the source%s, and PostgreSQL gives no snapshot at an exact position meanwhile: "+
		"verify again when it has ended", who)
}
