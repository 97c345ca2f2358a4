package pgstream

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/capture"
)

// Claim takes an advisory lock for a slot, and reports whether it was free. The lock ends with the connection.
// Unlike the slot itself, it also excludes others while the slot is being checked or replaced.
func Claim(ctx context.Context, conn *pgconn.PgConn, slot string) (bool, error) {
	hash := fnv.New64a()
	hash.Write([]byte(slot))
	taken, err := value(ctx, conn, fmt.Sprintf("SELECT pg_catalog.pg_try_advisory_lock(%d)", hash.Sum64()>>1))
	if err != nil {
		return false, fmt.Errorf("claim replication slot %s: %w", slot, err)
	}
	return taken == "t", nil
}

// versionFailover is the first version of PostgreSQL whose standbys can keep copies of slots.
const versionFailover = 170000

// CreateSlot creates a slot, and returns the position after which it has all transactions. It waits until
// the transactions that are now writing have ended.
func CreateSlot(ctx context.Context, conn *pgconn.PgConn, slot string, version int) (capture.LSN, error) {
	// Without this, the server keeps the slot of a killed process for as long as it waits. Only SQL starts
	// the timer, and a server on Windows refuses the setting.
	_ = conn.Exec(ctx, "SET client_connection_check_interval = '1s'; SELECT").Close()
	options := "SNAPSHOT 'nothing'"
	if version >= versionFailover {
		options += ", FAILOVER"
	}
	command := fmt.Sprintf("CREATE_REPLICATION_SLOT %s LOGICAL pgoutput (%s)", pgx.Identifier{slot}.Sanitize(), options)
	created, err := pglogrepl.ParseCreateReplicationSlot(conn.Exec(ctx, command))
	if err != nil {
		return 0, fmt.Errorf("create replication slot %s: %w", slot, err)
	}
	return capture.ParseLSN(created.ConsistentPoint)
}

// DropSlot drops a slot that nobody uses.
func DropSlot(ctx context.Context, conn *pgconn.PgConn, slot string) error {
	if err := conn.Exec(ctx, "DROP_REPLICATION_SLOT "+pgx.Identifier{slot}.Sanitize()).Close(); err != nil {
		return fmt.Errorf("drop replication slot %s: %w", slot, err)
	}
	return nil
}

// Stuck reports whether an error of [Stream.Run] means that the slot will never get past its next change: the
// publication did not exist at that time, the WAL is gone or can't be decoded, or a row is too large or has no
// text in UTF-8. The source sends all columns, so even one that no view uses can be the cause.
func Stuck(err error) bool {
	const undefinedObject, undefinedFile = "42704", "58P01"
	const classData, classLimit, classInternal = "22", "54", "XX"
	lasting := []string{undefinedObject, undefinedFile, classData, classLimit, classInternal}
	e, is := errors.AsType[*pgconn.PgError](err)
	return is && slices.ContainsFunc(lasting, func(prefix string) bool { return strings.HasPrefix(e.Code, prefix) })
}
