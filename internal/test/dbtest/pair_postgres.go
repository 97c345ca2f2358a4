package dbtest

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
)

// postgresEngine is the engine of a pair of PostgreSQL servers.
type postgresEngine struct{}

func (e postgresEngine) newPrimary() (*Server, error) {
	s, err := newPostgreSQL()
	if err != nil {
		return nil, err
	}
	// Standbys inherit these. They have no slot, and a promotion may wait for the retry interval.
	if err := errors.Join(e.set(s, "wal_keep_size", "64MB"), e.set(s, "wal_retrieve_retry_interval", "200ms")); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// set changes a setting, also in open sessions. A new session sees it only after all others were signalled.
func (postgresEngine) set(s *Server, name, value string) error {
	if err := s.execute(fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", name, value)); err != nil {
		return err
	}
	if err := s.execute("SELECT pg_reload_conf()"); err != nil {
		return err
	}
	return patiently(func(ctx context.Context) error {
		return s.until(ctx, fmt.Sprintf("SELECT (current_setting('%s') = '%s')::text", name, value))
	})
}

func (postgresEngine) newStandby(primary *Server, through string) (*Server, error) {
	return primary.newStandby(through)
}

func (postgresEngine) catchUp(standby, primary *Server) error { return standby.CatchUp(primary) }

func (postgresEngine) promote(standby *Server) error { return standby.Promote() }

func (e postgresEngine) demote(primary *Server) error {
	if err := e.set(primary, "default_transaction_read_only", "on"); err != nil {
		return err
	}
	// Transactions that have begun to write may still commit.
	return patiently(func(ctx context.Context) error {
		return primary.until(ctx, "SELECT (count(backend_xid) = 0)::text FROM pg_stat_activity")
	})
}

func (postgresEngine) startReadOnly(down *Server) error {
	if err := down.home.write("data/standby.signal", ""); err != nil {
		return err
	}
	return down.Start()
}

func (e postgresEngine) hangCommits(primary *Server) error {
	return e.set(primary, "synchronous_standby_names", "absent")
}

func (postgresEngine) hangingCommits(ctx context.Context, primary *Server, database string) (int, error) {
	n, err := primary.value(ctx, "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = '"+database+"'")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(n)
}

func (e postgresEngine) syncCommits(primary *Server, on bool) error {
	if on {
		return errors.Join(e.set(primary, "wal_writer_delay", "200ms"), e.set(primary, "synchronous_commit", "on"))
	}
	return errors.Join(e.set(primary, "wal_writer_delay", "10s"), e.set(primary, "synchronous_commit", "off"))
}

func (postgresEngine) dump(s *Server, database string) (*exec.Cmd, error) {
	path, err := postgresProgram("pg_dump")
	return s.home.command(path, "--format=custom", "-d", s.URL(database)), err
}

func (postgresEngine) load(s *Server, database string) (*exec.Cmd, error) {
	path, err := postgresProgram("pg_restore")
	return s.home.command(path, "--clean", "--if-exists", "-d", s.URL(database)), err
}
