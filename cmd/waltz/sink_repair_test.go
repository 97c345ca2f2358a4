package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// repairAsPrinted runs a waltz sink verify that must fail, then the command in its last line, and then verifies again.
func repairAsPrinted(t *testing.T, args ...string) {
	t.Helper()
	verify := append([]string{"sink", "verify"}, args...)
	stdout, stderr, code := runHere(verify)
	require.Equal(t, 1, code, stderr)
	_, repair, found := strings.Cut(stdout, "\n  waltz ")
	require.True(t, found, stdout+stderr)
	commandSays(t, 0, "", strings.Fields(repair)...)
	commandSays(t, 0, "ok", verify...)
}

func TestVerifyPrintsTheCommandThatRepairsASink(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, err := waltz.Dial(t.Context(), "file://"+dir+"/log?partitions=2", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(t, err)
	require.NoError(t, c.Close())
	at := "--log=file://" + dir + "/log"
	file := stockFile(t, dir, 1, ", start: latest")
	commandSays(t, 0, "", "log", "append", at, `{"item":"before the start","delta":100}`)
	commandSays(t, 0, "", "sink", "rebuild", file, at, "--partition-set=0")
	commandSays(t, 0, "", "log", "append", at, "--partition=1", `{"item":"outside of the set","delta":10}`)
	commandSays(t, 0, "", "log", "append", at, `{"item":"pen","delta":5}`)
	commandSays(t, 0, "keeps its tables", "sink", "rebuild", file, at, "--partition-set=0", "--replace")

	for _, table := range []string{"stock__v1", "stock__v10001"} {
		require.NoError(t, sqldb.Exec(t.Context(), "sqlite://"+dir+"/stock.db", "DELETE FROM "+table))
		repairAsPrinted(t, file, at)
		commandSays(t, 0, "pieces\n5\n", "sink", "export", file, "--table=total")
	}
}

func TestVerifyPrintsTheCommandThatRepairsACapturedSink(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newCapturedShop(t, "repaired")
	target := sqliteFile(t)
	s.write(target, revenueByCountry)
	stop := s.start()
	s.willSay("fr,30", "export")
	require.NoError(t, viewdb.With(target, func(db viewdb.DB) error {
		shown, err := db.State().Publication(t.Context(), viewstate.View{Name: s.sink, Version: 1})
		require.NoError(t, err)
		_, err = db.Pool.ExecContext(t.Context(), "DELETE FROM "+viewstate.SinkTable(shown.Tables[0], 1))
		return err
	}))
	repairAsPrinted(t, s.file)
	stop()
	s.removeCapture()
}
