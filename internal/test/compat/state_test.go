//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// The checkout writes state that the events can't rebuild, and the newest release obeys it.
func TestStateAfterARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, newest).waltz(t), find(t, checkout).waltz(t)
	dir, archive := t.TempDir(), t.TempDir()
	_, first := startLog(t, find(t, checkout), t.TempDir())
	log := servers.PostgreSQL(t).NewDatabase(t)
	run(t, now, "log", "append", "--log", first, "--partition", "0", "not JSON")
	run(t, now, "backup", "run", "--log", first, "--to", dir+"/backup")
	run(t, now, "restore", "--from", dir+"/backup", "--into", log)
	run(t, now, "cluster", "retention", "--log", log, "--retention", "300MiB", "--archive", archive)
	run(t, now, "backup", "run", "--log", log, "--to", archive)
	require.FileExists(t, archive+"/writer")

	db := newSQLite(t)
	file := filepath.Join(dir, "sink.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`sink: s
source: { record: { n: int64 } }
errors: { data: dead_letter }
views: [{ table: t, key: { n: d.n }, add: { total: d.n } }]
target: `+db), 0o600))
	run(t, now, "sink", "rebuild", file, "--log", first)
	run(t, now, "dead", "discard", "--db", db, "--view", "s", "--partition", "0", "--id", "0", "--reason", "test")
	sink := start(t, now, "sink", "run", file, "--log", log+"&locks-max=1", "--db", newSQLite(t))
	sink.says(t, "partition is applying", 1)
	sink.stop(t)
	run(t, now, "log", "seal", "--log", log)

	_, err := try(patient(t), old, "log", "append", "--log", log, "late")
	require.ErrorContains(t, err, "sealed")
	run(t, old, "log", "unseal", "--log", log)
	run(t, old, "sink", "rebuild", file, "--log", log) // only the ancestors let it continue in this log
	require.Equal(t, []string{"discarded"}, selectRows(t, db, "SELECT state FROM waltz_dead_letters"))
	require.Regexp(t, `300(\.0)? ?MiB`, run(t, old, "cluster", "retention", "--log", log))
	_, err = try(patient(t), old, "log", "append", "--log", log, "--partition", "0", "--write", "a:1", "--write", "a:2", "two")
	require.ErrorContains(t, err, "the log takes 1")

	run(t, old, "log", "append", "--log", log, "--partition", "0", "added")
	require.Equal(t, 1, report(t, find(t, newest), "backup", "run", "--log", log, "--to", archive).Added, "it is still the archive's writer")
}

// 0.7.0 knows neither the table of kinds nor a discard above the mark, and must tolerate both.
func TestKindsAndADiscardAheadAfterARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, seventhRelease), find(t, checkout)
	onDatabases(t, func(t *testing.T, newDB func() string) {
		b := newBank(t, now, embeddedLog(t), newDB())
		unknown := decode[record](t, run(t, now.waltz(t), "log", "append", "--log", b.log, "--partition", "0", "--header", "77", "--key", "k", "--write", "a:1", "-o", "json", "{}"))
		waiting := start(t, now.ledger(t), "serve", "--log", b.log, "--db", b.db, "--listen", "127.0.0.1:0", "--edition", "2")
		waiting.until(t, func(context.Context) error {
			if !slices.Contains(selectRows(t, b.db, "SELECT state FROM waltz_high_water_marks"), "waiting") {
				return errors.New("the view does not wait")
			}
			return nil
		})
		waiting.stop(t)
		run(t, now.waltz(t), "dead", "discard", "--db", b.db, "--log", b.log, "--partition", "0", "--id", fmt.Sprint(unknown.ID), "--reason", "test")
		kinds := selectRows(t, b.db, "SELECT * FROM waltz_view_kinds")
		require.NotEmpty(t, kinds)

		b.goesOn(old, records(t, now, b.log))

		require.Equal(t, kinds, selectRows(t, b.db, "SELECT * FROM waltz_view_kinds"))
		require.Equal(t, []string{"discarded"}, selectRows(t, b.db, "SELECT state FROM waltz_dead_letters"))
		require.Zero(t, b.imports(now, b.all))
	})
}

func TestPreferenceAfterARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, newest), find(t, checkout)
	c := newCluster(t, now, localcluster.WithZooKeeper)
	c.Servers = c.Servers[:1]
	require.NoError(t, c.Start(patient(t)))
	awaitHealth(t, now, c)
	server := c.Servers[0]
	run(t, now.waltz(t), "cluster", "prefer", "--server", server.Address, "--partition", "0", "--to", server.Name)

	killAndStart(t, c, old)

	require.Equal(t, server.Name, awaitHealth(t, old, c).States[0].Prefer)
}
