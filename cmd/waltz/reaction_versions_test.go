package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/test/poll"
)

// Version 1 follows the lost log, and has more transactions than version 2.
func TestReactionCommandsAfterARestore(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	lost := p.serveLog(t.TempDir())
	db := sqliteFile(t)
	first, stop := p.start(lost, db, service.Options{HoldReactions: true})
	partition, id := p.ask(first, "", 1)
	backup := backUpLog(t, lost.Client)
	for range 60 {
		p.ask(first, "", 1)
	}
	stop()

	log := p.restore(backup)
	o := service.Options{Version: 2, HoldReactions: true}
	events := p.declare(log, db, &o)
	opened, err := service.Open(t.Context(), o, events...)
	require.NoError(t, err)
	require.NoError(t, opened.Close())
	assert.Contains(t, log.says(t, db, 1, "resume", "--yes"), "version 2 of pay follows this log, but has not caught up")

	second, stop := p.run(o, events...)
	poll.Eventually(t, func() bool {
		found, err := servicedb.Find(t.Context(), db)
		return err == nil && slices.ContainsFunc(found.Versions, func(v servicedb.Version) bool { return v.Version == 2 && v.Serving })
	}, time.Minute, 20*time.Millisecond)
	require.NoError(t, second.CatchUp(t.Context()))
	task := []string{"--db", db, "--log", log.address, "--reaction", "approve", "--partition", fmt.Sprint(partition), "--id", fmt.Sprint(id)}
	_, stderr, code := runHere(append([]string{"reaction", "dead-letter"}, task...))
	require.Zero(t, code, stderr)
	require.NoError(t, second.CatchUp(t.Context()))
	stop()

	list := func(args ...string) (stdout, stderr string) {
		stdout, stderr, code := runHere(append([]string{"reaction", "list", "--db", db}, args...))
		require.Zero(t, code, stderr)
		return stdout, stderr
	}
	stdout, stderr := list()
	assert.Contains(t, stdout, "approve")
	assert.Contains(t, stderr, "using version 2, which follows "+log.LogID())
	stdout, _ = list("--log", log.address)
	assert.Contains(t, stdout, "approve")
	stdout, _ = list("--log", lost.address)
	assert.Contains(t, stdout, "no task")
	_, stderr, code = runHere([]string{"reaction", "list", "--db", db, "--log", p.serveLog(t.TempDir()).address})
	assert.Equal(t, 1, code, stderr)

	p.start(log, db, service.Options{Version: 2})
	log.resume(t, db)
	stdout, stderr, code = runHere(append([]string{"reaction", "discard", "-o", "json"}, task...))
	require.Zero(t, code, stderr)
	assert.Contains(t, stdout, `"done":1`)
}
