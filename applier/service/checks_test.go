package service_test

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// ownDB is an empty database for a service with its own SQL. Its instances stop at a transaction that they
// can't apply, which fails the test.
type ownDB struct {
	t        *testing.T
	server   string
	address  string
	db       *sql.DB
	warnings *warningLog
}

func newOwnDB(t *testing.T, server string) *ownDB {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	o := &ownDB{t: t, server: server, warnings: &warningLog{}}
	switch server {
	case "sqlite":
		o.address = "sqlite://" + filepath.Join(t.TempDir(), "own.db")
	case "postgresql":
		o.address = servers.PostgreSQL(t).NewDatabase(t)
	default:
		o.address = servers.MariaDB(t).NewDatabase(t)
	}
	var err error
	o.db, err = sqldb.Open(o.address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, o.db.Close()) })
	return o
}

var numberedPlace = regexp.MustCompile(`\$\d`)

// sql returns a statement for the database. Its placeholders must be in order.
func (o *ownDB) sql(statement string) string {
	if o.server == "mariadb" {
		return numberedPlace.ReplaceAllString(statement, "?")
	}
	return statement
}

func (o *ownDB) exec(statement string, args ...any) {
	o.t.Helper()
	_, err := o.db.ExecContext(o.t.Context(), o.sql(statement), args...)
	require.NoError(o.t, err)
}

func (o *ownDB) number(query string, args ...any) (n int) {
	o.t.Helper()
	require.NoError(o.t, o.db.QueryRowContext(o.t.Context(), o.sql(query), args...).Scan(&n))
	return n
}

func (o *ownDB) options(log *waltztest.Log, tables ...string) service.Options {
	at := map[string]func(string) service.Database{"sqlite": sqlite.At, "postgresql": postgres.At, "mariadb": mysql.At}[o.server]
	all := options(log, at(o.address), tables...)
	all.Policy, all.Logger = applier.PolicyStop, slog.New(slog.NewTextHandler(o.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return all
}

func (o *ownDB) start(options service.Options, events ...service.Event) *service.Service {
	o.t.Helper()
	s, err := service.Open(o.t.Context(), options, events...)
	require.NoError(o.t, err)
	run(o.t, s)
	return s
}

// entityOf returns an entity whose value is the number that a query finds.
func (o *ownDB) entityOf(name, query string) *service.Entity[string, int] {
	return service.NewEntity(name, func(ctx context.Context, v service.View, key string) (n int, err error) {
		err = v.QueryRow(ctx, o.sql(query), key).Scan(&n)
		return n, err
	})
}

// warningLog keeps the lines of a log, but for those that only say that the machine is slow.
type warningLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *warningLog) Write(line []byte) (int, error) {
	if text := string(line); strings.Contains(text, "does not answer yet") || strings.Contains(text, "no server answers yet") {
		return len(line), nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *warningLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// codeOfPut commits a transaction without reading anything.
func codeOfPut(t *testing.T, s *service.Service, value any) service.Code {
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(value) })
	return s.CodeOf(err)
}
