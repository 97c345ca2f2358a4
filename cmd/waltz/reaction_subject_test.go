package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/taskcmd"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

type (
	billKey struct {
		Number   int
		Customer string
	}
	billRow  struct{ Due time.Time }
	billSent billKey
)

// billing is a service in which each bill has four tasks: two are dead-lettered, one backs off, and one is delayed.
type billing struct {
	*payouts
	*service.Service
	log    payoutLog
	db     string
	stop   func()
	mended atomic.Bool
}

func newBilling(t *testing.T, system string, customers ...string) *billing {
	b := &billing{payouts: &payouts{t: t, done: map[string]string{}}, db: databaseOn(t, system)}
	b.log = b.serveLog(t.TempDir())
	b.open()
	for n, customer := range customers {
		_, err := b.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(billSent{n, customer}) })
		require.NoError(t, err)
	}
	poll.Eventually(t, func() bool {
		all := b.list()
		return len(all.Tasks) == 2*len(customers) && len(all.Failing) == 1 && all.Failing[0].Tasks == len(customers) && all.Failing[0].Subject != ""
	}, time.Minute, 100*time.Millisecond)
	return b
}

func (b *billing) open() {
	bills := service.NewTable[billKey, billRow]("bills").PartitionBy(func(k billKey) string { return fmt.Sprint(k.Number) })
	customer := service.SubjectField(func(s *billSent) *string { return &s.Customer })
	call := func(_ context.Context, key string, s billSent) (any, error) {
		if !b.mended.Load() {
			return nil, errors.New("the provider is down")
		}
		b.provide(key, s.Customer)
		return nil, nil
	}
	o := service.Options{Name: "billing", Log: b.log.address, Database: databaseAt(b.db), Logger: slog.New(slog.DiscardHandler)}
	b.Service, b.stop = b.run(o,
		service.Apply("sent", func(w *service.Writes, s billSent) { bills.Insert(w, billKey(s), billRow{time.Unix(1, 0).UTC()}) }, bills),
		service.At("dun", bills, "due", func(*service.Decision, billKey, billRow) error { return service.Unchanged() }).
			With(service.ReactionOptions{Subject: service.SubjectField(func(k *billKey) *string { return &k.Customer })}),
		service.Then("remind", time.Hour, func(*service.Decision, billSent) error { return nil }).With(service.ReactionOptions{Subject: customer}),
		service.Effect("charge", call).With(service.ReactionOptions{Subject: customer, Attempts: 1}),
		service.Effect("mail", call).With(service.ReactionOptions{Subject: customer, BackoffMin: time.Hour}))
}

func (b *billing) says(code int, args ...string) string {
	b.t.Helper()
	return b.log.says(b.t, b.db, code, append([]string{"reaction"}, args...)...)
}

func (b *billing) list(args ...string) (out taskcmd.Listing) {
	stdout, stderr, _ := runHere(append([]string{"reaction", "list", "-o", "json", "--db", b.db, "--log", b.log.address}, args...))
	assert.NoError(b.t, json.Unmarshal([]byte(stdout), &out), stderr)
	return out
}

func TestDiscardedSubjectIsNeverCharged(t *testing.T) {
	t.Parallel()
	for system, instance := range map[string]string{"sqlite": "running", "postgresql": "stopped", "mariadb": "running"} {
		t.Run(system+" "+instance, func(t *testing.T) {
			if system != "sqlite" {
				testrun.Long(t)
			}
			const erased = "a/d%a\t\x1b[2J"
			b := newBilling(t, system, erased, "bob", erased)
			found := b.list("--subject", erased)
			require.Len(t, found.Tasks, 4)
			require.Len(t, found.Open, 4)
			require.Equal(t, 2, found.Failing[0].Tasks)
			require.Equal(t, 9, strings.Count(b.says(0, "list", "--subject", erased), `  "a/d%a\t\x1b[2J"  `))

			if instance == "stopped" {
				b.stop()
			}
			require.Contains(t, b.says(0, "discard", "--subject", erased, "-o", "json"), `{"asked":8,"done":8,"failed":0,"waiting":0}`)
			b.mended.Store(true)
			b.says(0, "retry", "--all", "--reaction", "charge", "--wait", "0")
			b.stop()
			b.open()
			b.awaitCalls(2)
			require.NoError(t, b.CatchUp(t.Context()))
			require.Contains(t, b.says(0, "list", "--subject", erased), "no task is open\n\nno task is set aside\n")
			b.stop()
			for _, customer := range b.done {
				require.Equal(t, "bob", customer)
			}
		})
	}
}

func TestRetryOfASubjectLeavesOthersAlone(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	b := newBilling(t, "mariadb", "ada", "ada", "ada", "bob", "ada", "ada", "ada")
	b.mended.Store(true)
	require.Contains(t, b.says(0, "retry", "--subject", "ada", "--reaction", "charge", "-o", "json"), `"asked":6,"done":6`)
	b.stop()
	require.Len(t, b.done, 6)
	require.Contains(t, b.says(2, "discard", "--subject", ""), "--subject is empty")
	require.Contains(t, b.says(2, "discard", "--open", "--all"), "needs --id")
}

func TestTasksWithUnknownSubjectsAreNamed(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	log := p.serveLog(t.TempDir())
	db := sqliteFile(t)
	s, _ := p.start(log, db, service.Options{HoldReactions: true})
	partition, id := p.ask(s, "", 1)
	require.NoError(t, s.CatchUp(t.Context()))
	require.Contains(t, log.says(t, db, 1, "reaction", "discard", "--subject", "1"), "pay/approve that are left out, because their subject is not known: 1")

	// The operator decides by the cause instead.
	discard := []string{"reaction", "discard", "--open", "--partition", fmt.Sprint(partition), "--id", fmt.Sprint(id), "-o", "json"}
	require.Contains(t, log.says(t, db, 0, discard...), `"done":1`)
	require.NoError(t, s.CatchUp(t.Context()))
	require.Contains(t, log.says(t, db, 1, discard...), "no task of transaction")
	require.Contains(t, log.says(t, db, 0, "reaction", "retry", "--all", "-o", "json"), `"asked":0`)
}

func TestDroppedReactionFailsNeitherDiscardNorStatus(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	log := p.serveLog(t.TempDir())
	db := sqliteFile(t)
	o := service.Options{HoldReactions: true}
	events := p.declare(log, db, &o)
	for _, exitCode := range []int{1, 0} {
		s, stop := p.run(o, events...)
		partition, id := p.ask(s, "", 1)
		require.NoError(t, s.CatchUp(t.Context()))
		log.says(t, db, 0, "reaction", "dead-letter", "--service", "pay", "--reaction", "approve", "--partition", fmt.Sprint(partition), "--id", fmt.Sprint(id))
		require.NoError(t, s.CatchUp(t.Context()))
		log.says(t, db, exitCode, "reaction", "discard", "--subject", "1")
		status, _, _ := runHere([]string{"status", "-o", "json", "--db", db, "--log", log.address})
		require.Equal(t, exitCode == 1, strings.Contains(status, "pay/approve"), status)
		stop()
		events[3] = service.Ignore("approve")
	}
}
