package dbtest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// mysqldVariable is an environment variable. If it names the program of a MySQL server,
// the tests run that instead of MariaDB.
const mysqldVariable = "WALTZ_TEST_MYSQLD"

// IsMySQL reports whether a MySQL server runs in the place of MariaDB.
func IsMySQL() bool { return os.Getenv(mysqldVariable) != "" }

// MariaDB starts a server for this test only. The test may kill it and start it again.
// The server ends with the test. If WALTZ_TEST_MYSQLD names the program of a MySQL
// server, that is started instead.
func MariaDB(t testing.TB) *Server {
	t.Helper()
	testrun.NeedsServer(t, "MariaDB")
	return own(t, newMariaDB)
}

// account creates the tests' user during the installation. The server has not loaded the
// grant tables then, and can create a user only after FLUSH PRIVILEGES has loaded them.
const account = "FLUSH PRIVILEGES;\nCREATE USER " + User + "@'%' IDENTIFIED BY '" + Password + "';\nGRANT ALL ON *.* TO " + User + "@'%' WITH GRANT OPTION;\n"

func newMariaDB() (*Server, error) {
	if mysqld := os.Getenv(mysqldVariable); mysqld != "" {
		return newMySQL(mysqld)
	}
	return installMariaDB("--innodb-log-file-size=128M")
}

// installMariaDB starts a new MariaDB server with further options.
func installMariaDB(options ...string) (*Server, error) {
	install, err := program("mariadb-install-db", "/usr/bin")
	if err != nil {
		return nil, err
	}
	mariadbd, err := program("mariadbd", "/usr/sbin", "/usr/libexec")
	if err != nil {
		return nil, err
	}
	return newInnoDB("MariaDB", mariadbd, options, func(h *home) error {
		return h.run(install, "--no-defaults", "--datadir="+h.path("data"), "--auth-root-authentication-method=normal", "--skip-test-db", "--skip-name-resolve",
			"--extra-file="+h.path("account.sql"), "--innodb-flush-log-at-trx-commit=0", "--innodb-buffer-pool-size=32M", "--innodb-log-file-size=16M")
	})
}

func newMySQL(mysqld string) (*Server, error) {
	options := []string{
		"--innodb-redo-log-capacity=128M", "--secure-file-priv=", "--mysqlx=OFF",
		"--log-error-verbosity=3", // with aborted connections
		// These threads and statistics only cost time here. Metadata locks stay visible.
		"--innodb-log-writer-threads=OFF", "--performance-schema-digests-size=0",
		"--performance-schema-instrument=memory/%=OFF", "--performance-schema-instrument=statement/%=OFF",
		"--performance-schema-instrument=wait/io/%=OFF",
	}
	return newInnoDB("MySQL", mysqld, options, func(h *home) error {
		err := h.run(mysqld, "--no-defaults", "--datadir="+h.path("data"), "--initialize-insecure", "--init-file="+h.path("account.sql"),
			"--innodb-redo-log-capacity=32M")
		if err != nil {
			return err
		}
		return os.Remove(h.path("data/auto.cnf")) // so that each copy gets its own server UUID
	})
}

// newInnoDB starts a new server. install creates the data folder and the account. It is called for the
// first server of a run, and the others get a copy.
func newInnoDB(name, program string, options []string, install func(*home) error) (*Server, error) {
	h, err := newHome(strings.ToLower(name), "mysql")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(h.write("account.sql", account), initialize(h, originalOf(name), install)); err != nil {
		return nil, errors.Join(err, h.close())
	}
	return launch(kind{
		name: name, scheme: "mysql", database: "mysql", stop: syscall.SIGTERM, orphan: syscall.SIGKILL,
		command: func(h *home, port int) (*exec.Cmd, error) {
			return h.command(program, append([]string{
				"--no-defaults", "--datadir=" + h.path("data"), "--port=" + strconv.Itoa(port), "--bind-address=127.0.0.1",
				"--socket=" + h.path("socket"), "--pid-file=" + h.path("data/pid"), "--skip-name-resolve", "--skip-log-bin", "--max-connections=200",
				"--max-allowed-packet=16M", "--innodb-buffer-pool-size=128M", "--character-set-server=utf8mb4",
				"--innodb-flush-log-at-trx-commit=1", "--innodb-doublewrite=1",
			}, options...)...), nil
		},
		ping:      func(ctx context.Context, url string) error { return onMariaDB(ctx, url, "SELECT 1") },
		databases: onMariaDB,
		drop:      "DROP DATABASE IF EXISTS %s",
	}, h)
}

func onMariaDB(ctx context.Context, address, statement string) error {
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr, c.DBName = User, Password, "tcp", u.Host, strings.TrimPrefix(u.Path, "/")
	c.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	db := sql.OpenDB(connector)
	_, err = db.ExecContext(ctx, statement)
	return errors.Join(err, db.Close())
}
