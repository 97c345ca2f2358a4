package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// says runs a command on a database and a log, and returns all its output.
func (log payoutLog) says(t *testing.T, db string, wantCode int, args ...string) string {
	t.Helper()
	stdout, stderr, code := runHere(append(args, "--db", db, "--log", log.address))
	require.Equal(t, wantCode, code, stdout+stderr)
	return stdout + stderr
}

// resume ends the holds of a restored log, as its operator does.
func (log payoutLog) resume(t *testing.T, db string) {
	t.Helper()
	log.says(t, db, 0, "resume", "--yes")
}

func awaitHold(t *testing.T, db string) {
	t.Helper()
	poll.Eventually(t, func() bool {
		_, stderr, _ := runHere([]string{"reaction", "list", "--db", db})
		return strings.Contains(stderr, "waltz resume --db ")
	}, time.Minute, 20*time.Millisecond)
}

// plan returns the text of a plan on one line.
func (p *payouts) plan(log payoutLog, db string) string {
	var o service.Options
	events := p.declare(log, db, &o)
	plan, err := service.Plan(p.t.Context(), o, events...)
	require.NoError(p.t, err)
	return strings.Join(strings.Fields(plan.String()), " ")
}

// restoredWithOpenTask returns a restored log with a request whose reactions have not run.
func restoredWithOpenTask(t *testing.T) (*payouts, payoutLog) {
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	s, stop := p.start(log, sqliteFile(t), service.Options{HoldReactions: true})
	p.ask(s, "invoice 1", 1)
	stop()
	return p, p.restore(backUpLog(t, log.Client))
}

func TestReactionsWaitInARestoredLogUntilTheirRelease(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, system := range []string{"sqlite", "postgresql", "mariadb"} {
		t.Run(system, func(t *testing.T) {
			if system != "sqlite" {
				testrun.Long(t)
			}
			holdAndRelease(t, databaseOn(t, system))
		})
	}
}

func holdAndRelease(t *testing.T, db string) {
	p, log := restoredWithOpenTask(t)
	require.Contains(t, p.plan(log, db), "waltz resume")
	var output lines
	s, stop := p.start(log, db, loggingTo(&output))
	p.ask(s, "invoice 2", 2)
	awaitHold(t, db)
	require.Regexp(t, "ERROR.*the log was restored", output.String())
	require.True(t, s.Stats().Reactions[0].AwaitsRelease)
	status := statustest.New(t, &built.Programs, "--log", log.address, "--db", db)
	status.Turns(runbook.Reactions, "restored")
	require.Contains(t, log.says(t, db, 1, "status"), "waltz resume")
	require.Equal(t, 2, strings.Count(log.says(t, db, 0, "reaction", "list", "--open"), "approve"))

	require.JSONEq(t, `{"released":["pay"],"were_held":["pay"]}`, log.says(t, db, 0, "reaction", "release", "-o", "json"))
	p.awaitCalls(4)
	require.NoError(t, s.CatchUp(t.Context()))
	require.NotContains(t, log.says(t, db, 0, "reaction", "list"), "release")
	status.TurnsGreen()
	stop()

	// A rebuild keeps the release, and the next restore does not.
	require.NotContains(t, p.plan(log, sqliteFile(t)), "was restored")
	s, stop = p.start(log, sqliteFile(t), service.Options{})
	p.ask(s, "invoice 3", 3)
	p.awaitCalls(6)
	stop()
	log = p.restore(backUpLog(t, log.Client))
	require.Regexp(t, "use a copy of the database.*waltz resume", p.plan(log, db))
	p.start(log, db, service.Options{})
	awaitHold(t, db)
}

func TestRestoredLogInWhichReactionsHaveRunCountsAsReleased(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p, log := restoredWithOpenTask(t)
	db := sqliteFile(t)
	require.Contains(t, p.plan(log, db), "was restored")

	// An instance of 0.9.0 could take a lane without a release.
	lane := reaction.Lane{Service: "pay", Reaction: "approve"}
	var last reaction.Record
	for _, tx := range wholePartition(t, log.Client, lane.Partition) {
		if r, err := reaction.Parse(tx.Data); err == nil && r.Claim != nil && r.Reaction == lane.Reaction {
			last = r
		}
	}
	last.Claim.Number++
	last.Claim.Owner = "earlier"
	last.Claim.Log = log.LogID()
	_, err := log.Append(t.Context(), lane.Partition, waltz.Transaction{Header: reaction.Header, Key: lane.ClaimKey(last.Claim.Number), Data: last.Data()})
	require.NoError(t, err)

	require.NotContains(t, p.plan(log, db), "was restored")
	s, _ := p.start(log, db, service.Options{})
	for account := range 4 { // also in the lanes that have been idle
		p.ask(s, "", account)
	}
	p.awaitCalls(10)
}

func TestNewServiceInARestoredLogIsNotHeld(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	s, _ := p.start(p.restore(backUpLog(t, p.serveLog(t.TempDir()).Client)), sqliteFile(t), service.Options{})
	p.ask(s, "invoice 1", 1)
	p.awaitCalls(2)
}

func TestFirstTimerInARestoredLogIsHeld(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	bills := service.NewTable[int, billRow]("bills")
	sent := service.Apply("sent", func(w *service.Writes, b billRow) { bills.Put(w, 1, b) }, bills)
	dun := service.At("dun", bills, "due", func(*service.Decision, int, billRow) error {
		p.provide("", "")
		return service.Unchanged()
	})
	log := p.serveLog(t.TempDir())
	o := service.Options{}
	p.declare(log, sqliteFile(t), &o)
	s, _ := p.run(o, sent)
	_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(billRow{time.Unix(1, 0).UTC()}) })
	require.NoError(t, err)

	log = p.restore(backUpLog(t, log.Client))
	db := sqliteFile(t)
	p.declare(log, db, &o)
	plan, err := service.Plan(t.Context(), o, sent, dun)
	require.NoError(t, err)
	require.Contains(t, plan.String(), "the log was restored")
	p.run(o, sent, dun)
	awaitHold(t, db)
	log.says(t, db, 0, "reaction", "release")
	p.awaitCalls(1)
}
