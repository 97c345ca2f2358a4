package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// commandSays runs a command, and wants an exit code and a part of its output.
func commandSays(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	stdout, stderr, got := runHere(args)
	require.Equal(t, code, got, stderr)
	require.Contains(t, stdout+stderr, want)
}

// stockFile writes the file of a sink with a materialized view. source has further keys.
func stockFile(t *testing.T, dir string, version int, source string) string {
	name := filepath.Join(t.TempDir(), "stock.yaml")
	require.NoError(t, os.WriteFile(name, fmt.Appendf(nil, `sink: stock
version: %d
source: { record: { item: text, delta: int64 } %s }
target: sqlite://%s/stock.db
views: [{ table: stock, key: { item: d.item }, add: { delta: d.delta } }]
derived: [{ view: total, materialized: true, sql: "SELECT sum(delta) AS pieces FROM stock" }]
`, version, source, dir), 0o600))
	return name
}

func TestViewCheckChangesNothing(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := t.TempDir()
	at := "--log=file://" + dir
	live := "sqlite://" + dir + "/stock.db"
	require.NoError(t, dialFolder(t, dir+"/old").Close())
	require.NoError(t, dialFolder(t, dir+"/stranger").Close())
	copies := 0
	restoredTwice(t, dir, func() {
		commandSays(t, 0, "", "log", "append", at+"/old", `{"item":"pen","delta":5}`)
		commandSays(t, 0, "", "sink", "rebuild", stockFile(t, dir, 1, ""), at+"/old")
		copies++
		require.NoError(t, sqldb.Exec(t.Context(), live, fmt.Sprintf("VACUUM INTO '%s/copy%d.db'", dir, copies)))
	})
	check := func(code int, want, file, log string, more ...string) {
		t.Helper()
		before, err := os.ReadFile(filepath.Join(dir, file))
		require.NoError(t, err)
		commandSays(t, code, want, append([]string{"view", "check", "--db=sqlite://" + dir + "/" + file, at + "/" + log}, more...)...)
		after, err := os.ReadFile(filepath.Join(dir, file))
		require.NoError(t, err)
		require.Equal(t, before, after)
	}
	check(0, "1             fits     1", "copy1.db", "whole")
	check(0, "1             fits     0", "copy1.db", "short")
	check(0, `"behind"`, "stock.db", "old", "--output=json")
	check(1, "ahead", "copy2.db", "short")
	commandSays(t, 0, "", "log", "append", at+"/short", "{}")
	check(1, "is ahead of the restored log", "copy2.db", "short") // the log has reached its mark again
	check(1, "other_log", "copy1.db", "stranger")
	check(1, "no such view", "copy1.db", "old", "--view=other")

	// Version 2 of a service is in a file of its own.
	require.NoError(t, service.Migrate(t.Context(), service.Options{
		Name: "shop", Version: 2, Database: sqlite.At(live), Log: "file://" + dir + "/short", Schemes: []waltz.Scheme{embedded.Scheme},
	}, service.Apply("nothing", func(*service.Writes, struct{}) {})))
	check(1, "other_log", "stock.db", "whole")
	check(0, "shop  2", "stock.db", "short", "--version=2")

	require.NoError(t, sqldb.Exec(t.Context(), live, "UPDATE waltz_high_water_marks SET stamp = -1"))
	check(1, "damaged", "stock.db", "old", "--view=stock")
}

func TestASinkWithASetOfPartitions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, err := waltz.Dial(t.Context(), "file://"+dir+"/log?partitions=3", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(t, err)
	for p, delta := range []int{1, 10, 100} {
		_, err := c.Append(t.Context(), waltz.Partition(p), waltz.Transaction{Data: fmt.Appendf(nil, `{"item":"pen","delta":%d}`, delta)})
		require.NoError(t, err)
	}
	require.NoError(t, c.Close())
	at := "--log=file://" + dir + "/log"

	commandSays(t, 1, "such as 0-3,8", "sink", "lint", stockFile(t, dir, 1, ", partitions: 2-1"))
	v1 := stockFile(t, dir, 1, ", partitions: 1-2")
	commandSays(t, 1, "the log has only partitions 0-2", "sink", "rebuild", v1, at, "--partition-set=3")
	commandSays(t, 0, "", "sink", "rebuild", v1, at)
	commandSays(t, 0, "110", "sink", "export", v1, "--table=total")

	plain := stockFile(t, dir, 1, "")
	commandSays(t, 1, "give it the set 1-2", "sink", "run", plain, at)
	commandSays(t, 0, "only partitions 1-2", "sink", "verify", plain, at)
	commandSays(t, 0, "delta: 210", "sink", "dry-run", plain, at, "--partition=2", "--from=0")
	commandSays(t, 1, "partition 0 belongs to another database", "sink", "dry-run", plain, at)
	commandSays(t, 0, "fits", "view", "check", "--db=sqlite://"+dir+"/stock.db", at)

	v2 := stockFile(t, dir, 2, ", partitions: [0, 2]")
	commandSays(t, 0, "", "sink", "rebuild", v2, at)
	commandSays(t, 1, "version 2 has partitions 0,2, and version 1 has partitions 1-2", "sink", "promote", v2)
	commandSays(t, 0, "", "sink", "promote", v2, "--allow-incomplete")
	commandSays(t, 0, "101", "sink", "export", v2, "--table=total")
}
