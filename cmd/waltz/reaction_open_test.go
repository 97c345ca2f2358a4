package main

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The procedure of the manual, with a provider that has forgotten its keys.
func TestChainIsFinishedByHandAfterARestore(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	db := sqliteFile(t)
	s, stop := p.start(log, db, service.Options{HoldReactions: true})
	partition, id := p.ask(s, "invoice 1", 1)
	stop()
	log = p.restore(backUpLog(t, log.Client))
	s, stop = p.start(log, db, service.Options{HoldReactions: true})

	run := func(want int, args ...string) string {
		t.Helper()
		require.NoError(t, s.CatchUp(t.Context()))
		stdout, stderr, code := runHere(append(append([]string{"reaction"}, args...), "--db", db, "--log", log.address))
		require.Equal(t, want, code, stderr)
		return stdout
	}
	list := func(args ...string) (out tasks.OpenList) {
		t.Helper()
		require.NoError(t, json.Unmarshal([]byte(run(0, append([]string{"list", "--open", "-o", "json"}, args...)...)), &out))
		return out
	}
	deadLetter := func(name string) {
		t.Helper()
		open := list().Tasks
		require.Len(t, open, 1)
		require.Equal(t, name, open[0].Reaction)
		run(0, "dead-letter", "--reaction", name, "--partition", fmt.Sprint(open[0].Partition), "--id", fmt.Sprint(open[0].TransactionID))
	}
	commit := func(event any) {
		t.Helper()
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(event) })
		require.NoError(t, err)
	}
	require.Regexp(t, fmt.Sprintf(`pay +approve +%d +%d +20\S+ +.*invoice 1`, partition, id), run(0, "list", "--open"))
	run(1, "list", "--open", "--reaction", "none")
	run(2, "list", "--open", "--partition", "2")
	_, stderr, code := runHere([]string{"reaction", "list", "--open", "--db", db})
	require.Equal(t, 2, code, stderr)

	deadLetter("approve")
	commit(payoutDue{To: 2})
	deadLetter("pay")
	commit(payoutPaid{To: 2})
	deadLetter("mail")
	require.Equal(t, "no task is open\n", run(0, "list", "--open"))

	// These two are new to the provider.
	p.ask(s, "invoice 2", 2)
	p.ask(s, "invoice 3", 3)
	require.False(t, list("--limit", "2").More)
	limited := list("--limit", "1")
	require.True(t, limited.More)
	require.Len(t, limited.Tasks, 1)
	stop()

	s, stop = p.start(log, db, service.Options{})
	log.resume(t, db)
	require.Contains(t, run(0, "discard", "--all", "-o", "json"), `"done":3`)
	p.awaitCalls(4)
	stop()
	require.Equal(t, 4, p.calls)
	s, _ = p.start(log, db, service.Options{HoldReactions: true})
	require.Empty(t, list().Tasks)
}
