package dbtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// Standby starts a physical standby of a PostgreSQL server, which ends with the test. It has a physical
// slot on the primary, whose name is [StandbySlot], so a primary can have only one.
func (s *Server) Standby(t testing.TB) *Server {
	t.Helper()
	return own(t, func() (*Server, error) { return s.newStandby(s.Addr(), "--create-slot", "--slot", StandbySlot) })
}

// newStandby starts a standby that reaches the server at host:port. options are for pg_basebackup.
func (s *Server) newStandby(through string, options ...string) (*Server, error) {
	backup, err := postgresProgram("pg_basebackup")
	if err != nil {
		return nil, err
	}
	h, err := newHome("postgres", "postgres")
	if err != nil {
		return nil, err
	}
	args := []string{"-D", h.path("data"), "-d", s.urlAt(through, s.kind.database), "--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest"}
	err = h.run(backup, append(args, options...)...)
	if err == nil {
		err = allowSlotSync(h)
	}
	if err != nil {
		return nil, errors.Join(err, h.close())
	}
	return launch(s.kind, h)
}

// StandbySlot is the name of a standby's slot, for the primary's synchronized_standby_slots.
const StandbySlot = "standby"

// allowSlotSync adds the setting that pg_sync_replication_slots needs.
func allowSlotSync(h *home) error {
	const file = "data/postgresql.auto.conf"
	settings, err := os.ReadFile(h.path(file))
	if err != nil {
		return err
	}
	return h.write(file, string(settings)+"hot_standby_feedback = on\n")
}

// CatchUp waits until a standby has replayed all that its primary has flushed.
func (s *Server) CatchUp(primary *Server) error {
	return patiently(func(ctx context.Context) error {
		flushed, err := primary.value(ctx, "SELECT pg_current_wal_flush_lsn()::text")
		if err != nil {
			return err
		}
		return s.until(ctx, fmt.Sprintf("SELECT (pg_last_wal_replay_lsn() >= '%s')::text", flushed))
	})
}

// SyncSlots waits until a standby has usable copies of its primary's failover slots. They need
// PostgreSQL 17, and a client that confirms their positions. Writes must pause meanwhile, because the
// standby refuses a slot that is behind its own transaction IDs.
func (s *Server) SyncSlots(primary *Server) error {
	return patiently(func(ctx context.Context) error {
		wanted, err := primary.value(ctx, "SELECT count(*)::text FROM pg_replication_slots WHERE failover")
		if err != nil {
			return err
		}
		return process.Until(ctx, s.Running, func(ctx context.Context) error {
			// A slot can be copied only after it has passed a record of the running transactions.
			if _, err := primary.value(ctx, "SELECT pg_log_standby_snapshot()::text"); err != nil {
				return err
			}
			if _, err := s.value(ctx, "SELECT pg_sync_replication_slots()::text"); err != nil {
				return err
			}
			return s.check(ctx, "SELECT (count(*) = "+wanted+")::text FROM pg_replication_slots WHERE synced AND NOT temporary")
		})
	})
}

// Promote makes a standby a primary, and returns when it takes writes.
func (s *Server) Promote() error {
	return patiently(func(ctx context.Context) error {
		return s.check(ctx, "SELECT pg_promote(true, 120)::text")
	})
}

// Major returns the major version of a PostgreSQL server.
func (s *Server) Major(t testing.TB) int {
	t.Helper()
	text, err := os.ReadFile(s.home.path("data/PG_VERSION"))
	if err != nil {
		t.Fatal(err)
	}
	major, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return major
}

// FailoverURL returns the address of a database on whichever of a primary and its standby takes writes.
func (s *Server) FailoverURL(standby *Server, database string) string {
	both := s.Addr() + "," + standby.Addr()
	return s.urlAt(both, database) + "&target_session_attrs=read-write"
}

func (s *Server) until(ctx context.Context, condition string) error {
	return process.Until(ctx, s.Running, func(ctx context.Context) error { return s.check(ctx, condition) })
}

// check returns an error unless a query returns the string true.
func (s *Server) check(ctx context.Context, condition string) error {
	got, err := s.value(ctx, condition)
	if err == nil && got != "true" {
		return fmt.Errorf("%s: got %s", condition, got)
	}
	return err
}

func (s *Server) value(ctx context.Context, query string) (string, error) {
	c, err := pgx.Connect(ctx, s.URL(s.kind.database))
	if err != nil {
		return "", err
	}
	var value string
	err = c.QueryRow(ctx, query).Scan(&value)
	return value, errors.Join(err, c.Close(ctx))
}
