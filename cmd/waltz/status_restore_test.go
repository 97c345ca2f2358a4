package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAfterARestoreWithoutReactionsTheStatusBeginsWithTheRestore(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	old := p.serveLog(t.TempDir())
	file, viewDB := filepath.Join(t.TempDir(), "tally.yaml"), sqliteFile(t)
	text := "sink: tally\ntarget: sqlite://tally.db\nsource: { headers: [7], record: { n: int64 } }\nviews: [ { table: tally, key: { share: 10 / d.n }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	old.putNote(t, "kept")
	backup := backUpLog(t, old.Client)
	old.putNote(t, "lost")
	old.applyNotes(t, viewDB)
	commandSays(t, 0, "", "sink", "rebuild", file, "--log", old.address)
	commandSays(t, 0, "", "log", "append", "--log", old.address, "--kind", "7", `{"n":0}`)
	commandSays(t, 1, "SINK_EVAL", "sink", "rebuild", file, "--log", old.address)

	log := p.restore(backup)
	status := []string{"status", "--log", log.address, "--sink", file, "--timeout", "2m"}
	stdout, _, code := runHere(append(status, "--db", viewDB))

	require.Equal(t, 1, code)
	require.Regexp(t, `^log +bad +has gone back`, stdout)
	findings := regexp.MustCompile(`(?m)^(bad|warn|unknown|so): .*`).FindAllString(stdout, -1)
	require.Len(t, findings, 3, stdout)
	require.Regexp(t, `^bad: log: It was restored, so views are ahead of it.* since 2`, findings[0])
	require.Regexp(t, `^so: view notes.* Rebuild it in a new schema or database`, findings[1])
	require.Regexp(t, `^so: sink tally.* This builds new tables`, findings[2])

	commands := regexp.MustCompile(`(?m)^  waltz (sink .*)`).FindAllStringSubmatch(stdout, -1)
	require.Len(t, commands, 1)
	commandSays(t, 0, "", strings.Fields(commands[0][1])...)
	commandSays(t, 0, "all is well", status...)
}
