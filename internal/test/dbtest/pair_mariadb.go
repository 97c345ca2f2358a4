package dbtest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strconv"

	"github.com/go-sql-driver/mysql"
)

// mariaDBEngine is the engine of a pair of MariaDB servers.
type mariaDBEngine struct {
	standbys int // number started so far
}

func (e *mariaDBEngine) newPrimary() (*Server, error) {
	s, err := installMariaDB("--innodb-log-file-size=16M", "--server-id=1", "--log-bin=binlog", "--sync-binlog=1",
		"--binlog-format=ROW", "--log-slave-updates", "--relay-log=relay", "--skip-slave-start")
	if err != nil {
		return nil, err
	}
	// With these privileges, the tests' account could write to a read-only server.
	if err := e.execute(s, "REVOKE SUPER, READ_ONLY ADMIN ON *.* FROM "+User+"@'%'"); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// newStandby copies the files of the paused primary, as a snapshot of its disk would.
func (e *mariaDBEngine) newStandby(primary *Server, through string) (*Server, error) {
	host, port, err := net.SplitHostPort(through)
	if err != nil {
		return nil, err
	}
	h, err := newHome("mariadb", "mysql")
	if err != nil {
		return nil, err
	}
	if err = primary.Pause(); err == nil {
		err = h.run("cp", "-R", primary.home.path("data"), h.path("data"))
	}
	if err := errors.Join(err, primary.Resume()); err != nil {
		return nil, errors.Join(err, h.close())
	}
	e.standbys++
	s, err := launch(primary.kind, h, "--server-id="+strconv.Itoa(1+e.standbys))
	if err != nil {
		return nil, err
	}
	err = e.execute(s, fmt.Sprintf(`SET GLOBAL read_only = ON;
		SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos;
		CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = '%s', MASTER_PASSWORD = '%s', MASTER_USE_GTID = slave_pos;
		START SLAVE`, host, port, User, Password))
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (e *mariaDBEngine) catchUp(standby, primary *Server) error {
	return patiently(func(ctx context.Context) error {
		var position string
		if err := e.scan(ctx, primary, &position, "SELECT @@gtid_binlog_pos"); err != nil {
			return err
		}
		if err := e.scan(ctx, standby, new(int), "SELECT MASTER_GTID_WAIT(?)", position); err != nil {
			return fmt.Errorf("wait for position %s: %w; end of the standby's log:\n%s", position, err, standby.Log())
		}
		return nil
	})
}

func (e *mariaDBEngine) promote(standby *Server) error {
	return e.execute(standby, "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = OFF")
}

func (e *mariaDBEngine) demote(primary *Server) error {
	return e.execute(primary, "SET GLOBAL read_only = ON")
}

func (*mariaDBEngine) startReadOnly(down *Server) error {
	down.args = append(down.args, "--read-only")
	return down.Start()
}

// hangCommits works because the standby is not semi-synchronous, and so acknowledges nothing.
func (e *mariaDBEngine) hangCommits(primary *Server) error {
	return e.execute(primary, "SET GLOBAL rpl_semi_sync_master_timeout = 3600000, GLOBAL rpl_semi_sync_master_enabled = ON")
}

func (e *mariaDBEngine) hangingCommits(ctx context.Context, primary *Server, database string) (n int, err error) {
	err = e.scan(ctx, primary, &n, "SELECT count(*) FROM information_schema.processlist WHERE state LIKE '%semi-sync ACK%' AND db = ?", database)
	return n, err
}

func (e *mariaDBEngine) syncCommits(primary *Server, on bool) error {
	return e.execute(primary, fmt.Sprintf("SET GLOBAL innodb_flush_log_at_trx_commit = %t", on))
}

func (*mariaDBEngine) dump(s *Server, database string) (*exec.Cmd, error) {
	path, err := program("mariadb-dump")
	return s.home.command(path, "--no-defaults", "--user=root", "--socket="+s.home.path("socket"), "--single-transaction", database), err
}

func (*mariaDBEngine) load(s *Server, database string) (*exec.Cmd, error) {
	path, err := program("mariadb")
	return s.home.command(path, "--no-defaults", "--user=root", "--socket="+s.home.path("socket"), database), err
}

func (e *mariaDBEngine) execute(s *Server, statements string) error {
	return patiently(func(ctx context.Context) error {
		return e.asRoot(s, func(db *sql.DB) error {
			_, err := db.ExecContext(ctx, statements)
			return err
		})
	})
}

func (e *mariaDBEngine) scan(ctx context.Context, s *Server, value any, query string, args ...any) error {
	return e.asRoot(s, func(db *sql.DB) error { return db.QueryRowContext(ctx, query, args...).Scan(value) })
}

// asRoot connects with the account that the installation has created for the administrator.
func (*mariaDBEngine) asRoot(s *Server, do func(*sql.DB) error) error {
	c := mysql.NewConfig()
	c.User = "root"
	c.Net = "unix"
	c.Addr = s.home.path("socket")
	c.MultiStatements = true
	c.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	return errors.Join(do(db), db.Close())
}
