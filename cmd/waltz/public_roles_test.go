package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/personal"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

func TestOnlyTheOperatorsRolesInheritPrivileges(t *testing.T) {
	l := newDatabaseLog(t)
	db, err := postgres.OpenDB(l.address)
	require.NoError(t, err)
	defer db.Close()
	exec := func(statements string) {
		_, err := db.ExecContext(t.Context(), statements)
		require.NoError(t, err)
	}
	relations := func(condition string) (names string) {
		require.NoError(t, db.QueryRowContext(t.Context(), `SELECT coalesce(string_agg(relname, ' ' ORDER BY relname), '') FROM pg_class
			WHERE relkind IN ('r', 'v') AND relnamespace::regnamespace::text IN ('public', 'waltz_log') AND `+condition).Scan(&names))
		return names
	}
	exec(`CREATE ROLE web_anon; CREATE ROLE own_analyst; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO web_anon, own_analyst;
		CREATE TABLE posts (id int); CREATE TABLE waltz_of_an_earlier_release (id int)`)

	sink := filepath.Join(t.TempDir(), "s.yaml")
	writeAndBuild := func(key string) {
		text := "sink: s\nsource: { record: { a: int64 } }\nviews: [{ table: t, key: { " + key + ": d.a }, count: n }]\n" +
			"derived: [{ view: total, materialized: true, sql: SELECT max(n) AS n FROM t }]\n"
		require.NoError(t, os.WriteFile(sink, []byte(text), 0o600))
		l.says(0, "", "sink rebuild --replace --log $PG --db $PG "+sink)
	}
	l.says(0, "", `log append --create --log $PG {"a":1}`)
	writeAndBuild("a")
	require.Equal(t, "posts", relations("has_table_privilege('web_anon', oid, 'SELECT, DELETE')"))
	exec("GRANT SELECT ON t TO web_anon")
	writeAndBuild("b")

	type member struct {
		ID    int64 `waltz:"key"`
		Email string
	}
	members := service.NewTable[int64, member]("members")
	service.NewUnique(members, "email", func(_ int64, m member) (string, bool) { return m.Email, true })
	joined := service.Apply("joined", func(w *service.Writes, m member) { members.Put(w, m.ID, m) }, members)
	counted := service.NewReport[struct{ N int64 }]("counted", reports.Select("SELECT count(*) AS n FROM members"))
	s, err := service.Open(t.Context(), service.Options{
		Name: "club", Log: l.address, Schemes: []waltz.Scheme{pglog.Scheme}, Database: postgres.At(l.address),
		KeysDatabase: postgres.At(l.address), KeysSecret: strings.Repeat("11", 32),
	}, joined, counted.Event(), personal.Keys())
	require.NoError(t, err)
	defer parallel.Start(t.Context(), func(ctx context.Context) { assert.NoError(t, s.Run(ctx)) })()
	require.Eventually(t, func() bool { return relations("relname = 'counted'") != "" }, processGiveUp, 10*time.Millisecond)

	require.Equal(t, "posts t", relations("has_table_privilege('web_anon', oid, 'SELECT, DELETE')"))
	require.Empty(t, relations("NOT has_table_privilege('own_analyst', oid, 'SELECT')"))
}
