package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/pglog"
)

// passwordSource is one way to give Waltz a password that changes.
type passwordSource struct {
	system       string
	covers       []string // its names in the manual, and the lines of code that take a password from it
	onlyServices bool     // it can't be given with an address
	use          func(*dbUser)
}

var passwordSources = map[string]passwordSource{
	"file on PostgreSQL": {
		system: "postgresql", covers: []string{"password_file", "conn.Password, err = connlimit.ReadPassword"},
		use: func(u *dbUser) { u.address += "&password_file=" + url.QueryEscape(u.file) },
	},
	"passfile": { // the driver turns the variable and the default into this parameter
		system: "postgresql", covers: []string{"PGPASSFILE", "~/.pgpass", "conn.Password = cmp.Or"},
		use: func(u *dbUser) { u.address += "&passfile=" + url.QueryEscape(u.file+".pgpass") },
	},
	"BeforeConnect": {
		system: "postgresql", covers: []string{"BeforeConnect", "postgres.AtConfig", "conn.Password = changed.Password"},
		use: func(u *dbUser) {
			u.hook = u.setPassword
			u.atConfig()
		},
	},
	"function of the log": {
		system: "postgresql", covers: []string{"pglog.Options.Password", "c.Password, err = o.Password"},
		use: func(u *dbUser) { u.dial(pglog.Options{Password: u.password}) },
	},
	"file on MySQL": {
		system: "mariadb", covers: []string{"password_file", "config.Passwd, err = connlimit.ReadPassword"},
		use: func(u *dbUser) { u.address += "&password_file=" + url.QueryEscape(u.file) },
	},
	"function on MySQL": {
		system: "mariadb", covers: []string{"mysql.AtWithPassword", "config.Passwd, err = (*r.password)"}, onlyServices: true,
		use: func(u *dbUser) {
			u.at = func(address string) service.Database { return mysql.AtWithPassword(address, u.password) }
		},
	},
}

func TestEveryKindOfAddressFollowsEverySourceOfPasswords(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()

	for name, source := range passwordSources {
		if !slices.Contains(dbtest.Systems(), source.system) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newDBUser(t, source.system)
			source.use(u)

			running := map[string]dbWork{}
			for _, kind := range addressKinds {
				if kind.takes(source) {
					running[kind.name] = kind.start(u)
					u.works(kind.name+" with the first password", running[kind.name])
				}
			}

			u.rotate()

			for kind, work := range running {
				u.works(kind+" after the rotation", work)
			}
		})
	}
}

// dbUser is a user of a new database, who can't log in without the password.
type dbUser struct {
	*testing.T
	name, file     string
	admin, address string
	at             func(address string) service.Database
	hook           func(context.Context, *pgx.ConnConfig) error // for atConfig; may be nil
}

func newDBUser(t *testing.T, system string) *dbUser {
	u := &dbUser{T: t, name: "u" + strings.ToLower(rand.Text()), file: filepath.Join(t.TempDir(), "password")}
	u.publish("first")

	if system == "mariadb" {
		u.at = mysql.At
		u.admin = servers.MariaDB(t).NewDatabase(t)
		u.exec("CREATE USER "+u.name+" IDENTIFIED BY 'first'", "GRANT ALL ON *.* TO "+u.name)
		u.address = u.withoutPassword(u.admin, "timeout=1m")
		return u
	}

	server := dbtest.PostgreSQL(t)
	u.at = postgres.At
	u.admin = server.URL("postgres")
	rules := "host all " + u.name + " all scram-sha-256\nhost all all all trust\n"
	require.NoError(t, os.WriteFile(filepath.Join(server.Folder(), "data", "pg_hba.conf"), []byte(rules), 0o600))
	u.exec("CREATE USER "+u.name+" SUPERUSER PASSWORD 'first'", "SELECT pg_reload_conf()")

	// Behind a proxy, and with several hosts, Waltz makes further connections to examine the servers.
	proxy, err := url.Parse(dbtest.SessionProxy(t, u.admin))
	require.NoError(t, err)
	u.address = strings.Replace(u.withoutPassword(u.admin, "sslmode=disable"), "@", "@"+proxy.Host+",", 1)

	refused := func() bool { return sqltable.SQLState(sqldb.Exec(t.Context(), u.address, "SELECT")) == "28P01" }
	poll.Eventually(t, refused, time.Minute, 10*time.Millisecond)
	return u
}

func (u *dbUser) withoutPassword(address, query string) string {
	parsed, err := url.Parse(address)
	require.NoError(u, err)

	parsed.User = url.User(u.name)
	parsed.RawQuery = query
	return parsed.String()
}

func (u *dbUser) exec(statements ...string) {
	require.NoError(u, sqldb.Exec(u.Context(), u.admin, statements...))
}

// publish gives a password to all sources.
func (u *dbUser) publish(password string) {
	require.NoError(u, os.WriteFile(u.file, []byte(password), 0o600))
	require.NoError(u, os.WriteFile(u.file+".pgpass", []byte("*:*:*:*:"+password), 0o600))
}

func (u *dbUser) password(context.Context) (string, error) { return connlimit.ReadPassword(u.file) }

func (u *dbUser) setPassword(ctx context.Context, c *pgx.ConnConfig) (err error) {
	c.Password, err = u.password(ctx)
	return err
}

func (u *dbUser) atConfig() service.Database {
	config, err := pgxpool.ParseConfig(u.address)
	require.NoError(u, err)

	config.BeforeConnect = u.hook
	return postgres.AtConfig(config)
}

// rotate changes the password and ends all sessions. The sources learn of it only after a login has failed.
func (u *dbUser) rotate() {
	const password = "second +%&"
	change := "ALTER USER %s PASSWORD '%s'"
	sessions := "SELECT 'SELECT pg_terminate_backend(' || pid || ')' FROM pg_stat_activity WHERE usename = $1"
	if mysql.IsURL(u.admin) {
		change = "ALTER USER %s IDENTIFIED BY '%s'"
		sessions = "SELECT concat('KILL ', id) FROM information_schema.processlist WHERE user = ?"
	}
	ping := u.pingDatabase(u.at(u.address))
	u.works("the last login", ping)

	u.exec(fmt.Sprintf(change, u.name, password))
	u.works("the end of all sessions", func(ctx context.Context) error {
		return sqldb.With(u.admin, func(db *sql.DB) error {
			kills, err := sqltable.Strings(ctx, sqltable.Standard(db), 1, sessions, u.name)
			for _, kill := range kills {
				_, _ = db.ExecContext(ctx, kill[0]) // the session may have ended
			}
			if len(kills) > 0 || !errors.Is(ping(ctx), connlimit.ErrRefused) {
				return errors.New("a session is left")
			}
			return err
		})
	})

	u.publish(password)
}

// works waits for a success, because logins pause after a refusal.
func (u *dbUser) works(what string, work dbWork) {
	u.Helper()
	poll.EventuallyWithT(u, func(c *assert.CollectT) {
		ctx, cancel := context.WithTimeout(u.Context(), processGiveUp/2)
		defer cancel()
		require.NoError(c, work(ctx))
	}, processGiveUp, 50*time.Millisecond, what)
}
