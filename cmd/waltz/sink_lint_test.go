package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// logWithManifest returns the address of a log in which the capture shop describes the table orders.
func logWithManifest(t *testing.T) string {
	address := "file://" + t.TempDir() + "/log"
	c, err := waltz.Dial(t.Context(), address+"?partitions=1", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(t, err)
	integer := capture.Type{Schema: "pg_catalog", Name: "int4", SQL: "integer", Modifier: -1}
	m := capture.Manifest{Format: capture.Format}
	m.Database.SearchPath = []string{"public"}
	m.Tables = []capture.Table{{
		TableName: capture.TableName{Schema: "public", Name: "orders"}, ID: 1, Key: []int{1},
		Columns: []capture.Column{
			{Number: 1, Name: "id", Type: integer, Since: 1},
			{Number: 2, Name: "total", Type: integer, Since: 1},
			{Number: 3, Name: "tax", Type: integer},
		},
	}}
	data, err := json.Marshal(m)
	require.NoError(t, err)
	_, err = c.Append(t.Context(), capture.Partition, waltz.Transaction{Header: capture.Name("shop").Header(capture.KindManifest), Data: data})
	require.NoError(t, err)
	require.NoError(t, c.Close())
	return address
}

func TestSinkCommandsReadTheManifestOfASharedCapture(t *testing.T) {
	log := logWithManifest(t)
	write := func(name, sql string) string {
		dir := t.TempDir()
		path := filepath.Join(dir, "reports.yaml")
		require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `sink: reports
source: { capture: %s, log: "%s" }
target: sqlite://%s/reports.db
derived:
  - view: revenue
    materialized: true
    sql: %s
`, name, log, dir, sql), 0o600))
		return path
	}
	right := write("shop", "SELECT sum(total) AS total FROM orders")
	commandSays(t, 1, ":2:11: SINK073 only the source can tell whether the SELECTs mean the same in SQLite: write source.postgres", "sink", "lint", right)
	onPostgreSQL := "--db=" + servers.PostgreSQL(t).NewDatabase(t)
	commandSays(t, 0, "the file is right", "sink", "lint", right, "--strict", onPostgreSQL)
	commandSays(t, 0, "mirror of: public.orders", "sink", "explain", right)
	commandSays(t, 0, `CREATE TABLE "reports__orders__v1"`, "sink", "plan", right)
	commandSays(t, 1, "creates its tables itself", "sink", "plan", right, "--format", "goose")
	commandSays(t, 1, "has no tests", "sink", "test", right)
	commandSays(t, 1, "has no rules to try", "sink", "dry-run", right)

	misspelled := write("shop", "SELECT sum(totl) FROM orders")
	commandSays(t, 0, "the file is right", "sink", "lint", misspelled, "--offline")
	commandSays(t, 1, `:7:21: SINK071 table public.orders has no column "totl": did you mean "total"?`, "sink", "lint", misspelled)
	commandSays(t, 1, `"code":"SINK071"`, "sink", "lint", misspelled, "--output", "json")
	commandSays(t, 1, "can't be used", "sink", "explain", misspelled)

	random := write("shop", "SELECT total FROM orders WHERE random() > 0")
	commandSays(t, 1, ":7:41: SINK073", "sink", "lint", random)
	commandSays(t, 1, ":7:41: SINK060", "sink", "lint", random, onPostgreSQL)
	commandSays(t, 1, "is not captured: restart waltz log capture", "sink", "lint", write("shop", "SELECT tax FROM orders"))
	commandSays(t, 1, "restart waltz log capture", "sink", "lint", write("shop", "SELECT id FROM customers"))
	commandSays(t, 1, "the log has no capture other", "sink", "lint", write("other", "SELECT id FROM orders"))
}

func TestSinkCommandsAskTheCapturedSource(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	source := servers.PostgreSQL(t).NewDatabase(t)
	target := servers.PostgreSQL(t).NewDatabase(t)
	db, err := sqldb.Open(source)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `CREATE TABLE "Order" (id int PRIMARY KEY, "netTotal" numeric(10,2), note text);
		CREATE TABLE history (at date); CREATE VIEW recent AS SELECT id FROM "Order"`)
	require.NoError(t, errors.Join(err, db.Close()))
	says := func(code int, want, command, sql string) {
		t.Helper()
		path := filepath.Join(t.TempDir(), "reports.yaml")
		require.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `sink: reports
source: { postgres: "%s" }
target: "%s"
derived:
  - view: revenue
    materialized: true
    sql: %s
`, source, target, sql), 0o600))
		commandSays(t, code, want, "sink", command, path)
	}
	const right = `SELECT sum("netTotal") FROM "Order"`
	says(0, "the file is right", "lint", right)
	says(0, "mirror of: public.Order", "explain", right)
	says(0, "numeric(10,2)", "plan", right)
	says(1, ":7:25: SINK072", "lint", "SELECT id FROM recent")
	says(1, "is a view", "explain", "SELECT id FROM recent")
	says(1, ":7:25: SINK072", "lint", "SELECT at FROM history")
	says(1, "key", "plan", "SELECT at FROM history")
	says(1, ":7:25: SINK071", "lint", "SELECT id FROM missing")
}
