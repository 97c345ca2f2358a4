package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/taskcmd"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// payouts is a service with a chain: a request, a follow-up in another partition that makes a new
// ID, an effect that pays, and an effect on the result of that. It is also their provider.
type payouts struct {
	t  *testing.T
	mu sync.Mutex
	// The provider's records: what it has done for each key, and how often it was called.
	done  map[string]string
	calls int
}

type (
	payoutAsked struct{ From, To int }
	payoutDue   struct {
		To int
		ID string
	}
	payoutPaid payoutDue
)

var payoutAccounts = service.NewTable[int, struct{ Uses int }]("accounts").PartitionBy(strconv.Itoa)

func (p *payouts) provide(key, what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if earlier, ok := p.done[key]; ok {
		assert.Equal(p.t, earlier, what, "the same key must come with the same request")
	}
	p.done[key] = what
	p.calls++
}

func (p *payouts) awaitCalls(n int) {
	p.t.Helper()
	poll.Eventually(p.t, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.calls >= n
	}, time.Minute, 5*time.Millisecond)
}

// payoutLog is a served log with two partitions.
type payoutLog struct {
	*waltz.Client
	address string
}

func (p *payouts) serveLog(dir string) payoutLog {
	node, err := embedded.Open(p.t.Context(), embedded.Options{Dir: dir, Partitions: 2, Listen: "127.0.0.1:0"})
	require.NoError(p.t, err)
	p.t.Cleanup(func() { assert.NoError(p.t, node.Close(context.Background())) })
	address := "waltz://" + node.Addr().String()
	c, err := waltz.Dial(p.t.Context(), address, waltz.Options{})
	require.NoError(p.t, err)
	p.t.Cleanup(func() { assert.NoError(p.t, c.Close()) })
	return payoutLog{c, address}
}

func (p *payouts) restore(backup string) payoutLog {
	dir := filepath.Join(p.t.TempDir(), "restored")
	restored(p.t, "--from", backup, "--dir", dir)
	return p.serveLog(dir)
}

// declare completes the options, and returns the service's declarations.
func (p *payouts) declare(log payoutLog, db string, o *service.Options) []service.Event {
	use := func(w *service.Writes, account int) {
		payoutAccounts.Upsert(w, account, func(a *struct{ Uses int }) { a.Uses++ })
	}
	o.Name = "pay"
	o.Log = log.address
	o.Database = databaseAt(db)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.ReactionLease = 200 * time.Millisecond
	return []service.Event{
		service.Apply("asked", func(w *service.Writes, a payoutAsked) { use(w, a.From) }, payoutAccounts),
		service.Apply("due", func(w *service.Writes, d payoutDue) { use(w, d.To) }, payoutAccounts),
		service.Apply("paid", func(w *service.Writes, d payoutPaid) { use(w, d.To) }, payoutAccounts),
		service.Then("approve", 0, func(d *service.Decision, a payoutAsked) error {
			return d.Put(payoutDue{a.To, d.NewID().String()})
		}),
		service.Effect("pay", func(_ context.Context, key string, d payoutDue) (any, error) {
			p.provide(key, fmt.Sprint("pay ", d))
			return payoutPaid(d), nil
		}),
		service.Effect("mail", func(_ context.Context, key string, d payoutPaid) (any, error) {
			p.provide(key, fmt.Sprint("mail ", d))
			return nil, nil
		}),
	}
}

// start runs an instance until stop is called or the test ends.
func (p *payouts) start(log payoutLog, db string, o service.Options) (s *service.Service, stop func()) {
	events := p.declare(log, db, &o)
	return p.run(o, events...)
}

// run is like start, for any service.
func (p *payouts) run(o service.Options, events ...service.Event) (s *service.Service, stop func()) {
	s, err := service.Open(p.t.Context(), o, events...)
	require.NoError(p.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(p.t, s.Run(ctx)) })
	stop = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(stop)
	return s, stop
}

func (p *payouts) ask(s *service.Service, key string, from int) (waltz.Partition, waltz.ID) {
	res, err := s.Decide(p.t.Context(), key, func(d *service.Decision) error { return d.Put(payoutAsked{from, from + 1}) })
	require.NoError(p.t, err)
	return res.Partition, res.ID
}

func TestRestorePaysNothingTwice(t *testing.T) {
	t.Parallel()
	for _, backedUp := range []string{"requests", "nothing"} {
		t.Run(backedUp, func(t *testing.T) {
			if backedUp == "nothing" { // not even the switch
				testrun.Long(t)
			}
			p := &payouts{t: t, done: map[string]string{}}
			log := p.serveLog(t.TempDir())
			backup := backUpLog(t, log.Client)
			held, _ := p.start(log, sqliteFile(t), service.Options{HoldReactions: true})
			p.ask(held, "invoice 1", 1)
			p.ask(held, "invoice 2", 2)
			want := 6
			if backedUp == "requests" {
				p.ask(held, "", 3)
				backup = backUpLog(t, log.Client)
				want += 2
			}
			p.ask(held, "invoice 4", 4)
			_, stop := p.start(log, sqliteFile(t), service.Options{})
			p.awaitCalls(want)
			stop()

			// The callers repeat their requests, in another order.
			log = p.restore(backup)
			db := sqliteFile(t)
			s, stop := p.start(log, db, service.Options{})
			for _, n := range []int{4, 2, 1} {
				p.ask(s, fmt.Sprint("invoice ", n), n)
			}
			log.resume(t, db)
			p.awaitCalls(2 * want)
			stop()
			require.Len(t, p.done, want)
		})
	}
}

// The partitions of a backup end at different moments. It has the follow-up's outcome, and lacks its cause.
func TestEffectWhoseKeyIsLostWaitsForTheOperator(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	held, stop := p.start(log, sqliteFile(t), service.Options{HoldReactions: true})
	lost := reaction.Task{Lane: reaction.Lane{Service: "pay", Reaction: "approve", Partition: 1}, ID: 1000, Stamp: 1}
	_, err := held.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(payoutPaid{To: 1}) })
	require.NoError(t, err)
	stop()
	_, err = log.Append(t.Context(), log.PartitionFor("1"), waltz.Transaction{
		Header: waltz.NewKind[payoutPaid]("paid").Header, Data: []byte(`{"To":1,"ID":"orphan"}`), Key: lost.DoneKey(),
		Locks: []waltz.Lock{waltz.LockName("accounts").ID(1).Append()},
	})
	require.NoError(t, err)

	dir := filepath.Join(t.TempDir(), "restored")
	restored(t, "--from", backUpLog(t, log.Client), "--dir", dir, "--until", "end")
	log = p.serveLog(dir)
	db := sqliteFile(t)
	p.start(log, db, service.Options{})
	log.resume(t, db)
	// The task is listed as failing before it is dead-lettered, and only then can it be retried.
	var listed taskcmd.Listing
	poll.Eventually(t, func() bool {
		stdout, _, _ := runHere([]string{"reaction", "list", "--db", db, "-o", "json"})
		return json.Unmarshal([]byte(stdout), &listed) == nil && len(listed.Tasks) > 0
	}, time.Minute, 20*time.Millisecond)
	require.Contains(t, listed.Tasks[0].Error, "a restore has lost")
	p.awaitCalls(1)
	stdout, stderr, code := runHere([]string{"reaction", "retry", "--db", db, "--log", log.address, "--all", "-o", "json"})
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, `"done":1`)
	p.awaitCalls(2)
}

func TestOperatorDeadLettersAnOpenTask(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	db := sqliteFile(t)
	held, _ := p.start(log, db, service.Options{HoldReactions: true})
	partition, id := p.ask(held, "", 1)
	_, other := p.ask(held, "", 1)
	require.NoError(t, held.CatchUp(t.Context()))
	says := func(want int, command, name string, id waltz.ID) string {
		t.Helper()
		stdout, stderr, code := runHere([]string{
			"reaction", command, "--db", db, "--log", log.address, "-o", "json",
			"--reaction", name, "--partition", fmt.Sprint(partition), "--id", fmt.Sprint(id),
		})
		require.Equal(t, want, code, stderr)
		require.NoError(t, held.CatchUp(t.Context()))
		return stdout + stderr
	}
	require.Contains(t, says(1, "dead-letter", "none", id), `has no reaction`)
	require.Contains(t, says(1, "dead-letter", "pay", id), "is not a cause")
	require.Contains(t, says(1, "dead-letter", "approve", 1000), "the log has no transaction 1000")
	for range 2 {
		require.Contains(t, says(0, "dead-letter", "approve", id), fmt.Sprint(`"transaction_id":`, id))
	}

	_, stop := p.start(log, db, service.Options{})
	p.awaitCalls(2)
	require.Contains(t, says(0, "discard", "approve", id), `"done":1`)
	require.Contains(t, says(1, "dead-letter", "approve", other), "has its outcome already")
	stop()
	require.Equal(t, 2, p.calls)
}
