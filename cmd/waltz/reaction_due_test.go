package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// A timer ends a raffle, a fan-out draws each of its tickets, and an effect pays for each.
type (
	raffle       struct{ EndsAt time.Time }
	raffleOpened struct {
		Raffle string
		EndsAt time.Time
	}
	raffleEnded struct{ Raffle string }
	ticketKey   struct {
		Raffle string
		N      int
	}
	ticketDrawn struct {
		Key ticketKey
		ID  string
	}
)

const ticketsEach = 3

var (
	raffles   = service.NewTable[string, raffle]("raffles").PartitionBy(func(name string) string { return name })
	tickets   = service.NewTable[ticketKey, struct{ Drawn bool }]("tickets").PartitionBy(func(k ticketKey) string { return k.Raffle })
	ticketsOf = service.NewKeyGroup(tickets, "raffle", func(k ticketKey) string { return k.Raffle }).PartitionBy(func(name string) string { return name })
)

func (p *payouts) startRaffles(log payoutLog, db string, held bool) (s *service.Service, stop func()) {
	o := service.Options{
		Name: "raffles", Log: log.address, Database: sqlite.At(db), Logger: slog.New(slog.DiscardHandler),
		ReactionLease: 200 * time.Millisecond, HoldReactions: held,
	}
	s, err := service.Open(p.t.Context(), o,
		raffleOpening(),
		service.Apply("ended", func(w *service.Writes, e raffleEnded) { raffles.Put(w, e.Raffle, raffle{}) }, raffles),
		service.Apply("drawn", func(w *service.Writes, d ticketDrawn) { tickets.Put(w, d.Key, struct{ Drawn bool }{true}) }, tickets),
		service.At("end", raffles, "ends_at", func(d *service.Decision, name string, _ raffle) error { return d.Put(raffleEnded{name}) }),
		service.ForEach("draw", ticketsOf, func(e raffleEnded) string { return e.Raffle },
			func(d *service.Decision, _ raffleEnded, key ticketKey, _ struct{ Drawn bool }) error {
				return d.Put(ticketDrawn{key, d.NewID().String()})
			}),
		service.Effect("pay", func(_ context.Context, key string, d ticketDrawn) (any, error) {
			p.provide(key, fmt.Sprint("pay ", d))
			return nil, nil
		}))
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

// The restore loses all records of due tasks, and the provider gets the same keys again.
func TestTimersAndFanOutsAfterARestore(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	backup := backUpLog(t, log.Client)
	open := func(s *service.Service, names ...string) {
		for _, name := range names {
			_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(raffleOpened{name, time.Unix(1, 0).UTC()}) })
			require.NoError(t, err)
		}
	}
	s, stop := p.startRaffles(log, sqliteFile(t), false)
	open(s, "spring", "summer")
	p.awaitCalls(2 * ticketsEach)
	stop()

	log = p.restore(backup)
	db := sqliteFile(t)
	s, stop = p.startRaffles(log, db, true)
	open(s, "summer", "spring", "stopped")
	run := func(args ...string) string {
		t.Helper()
		require.NoError(t, s.CatchUp(t.Context()))
		stdout, stderr, code := runHere(append(append([]string{"reaction"}, args...), "--db", db, "--log", log.address))
		require.Zero(t, code, stderr)
		return stdout
	}
	var listed tasks.OpenList
	poll.Eventually(t, func() bool {
		return json.Unmarshal([]byte(run("list", "--open", "-o", "json")), &listed) == nil && len(listed.Tasks) == 3
	}, time.Minute, 20*time.Millisecond)
	for _, task := range listed.Tasks {
		cause, err := log.Fetch(t.Context(), task.Partition, []waltz.ID{task.TransactionID})
		require.NoError(t, err)
		if strings.Contains(string(cause[0].Data), `"row":"stopped"`) {
			run("dead-letter", "--reaction", "end", "--partition", fmt.Sprint(task.Partition), "--id", fmt.Sprint(task.TransactionID))
		}
	}
	stop()

	s, _ = p.startRaffles(log, db, false)
	log.resume(t, db)
	p.awaitCalls(4 * ticketsEach)
	require.Contains(t, run("retry", "--all", "-o", "json"), `"done":1`)
	p.awaitCalls(5 * ticketsEach)
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Len(t, p.done, 3*ticketsEach)
}

func raffleOpening() service.Event {
	return service.Apply("opened", func(w *service.Writes, o raffleOpened) {
		raffles.Insert(w, o.Raffle, raffle{o.EndsAt})
		for n := range ticketsEach {
			tickets.Insert(w, ticketKey{o.Raffle, n}, struct{ Drawn bool }{})
		}
	}, raffles, tickets)
}

func TestOpenListNamesTimersThatARollbackHasLeft(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	log := p.serveLog(t.TempDir())
	db := sqliteFile(t)
	o := service.Options{Name: "raffles", Log: log.address, Database: sqlite.At(db), Logger: slog.New(slog.DiscardHandler)}
	s, stop := p.run(o, raffleOpening())
	open := func(name string, end time.Time) {
		_, err := s.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(raffleOpened{name, end}) })
		require.NoError(t, err)
		require.NoError(t, s.CatchUp(t.Context()))
	}
	open("first", time.Time{})
	stop()

	s, stop = p.startRaffles(log, db, false)
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} { // the reactions begin in each partition
		open(name, time.Time{})
	}
	stop()

	s, _ = p.run(o, raffleOpening())
	open("spring", time.Unix(1, 0).UTC())
	stdout, stderr, code := runHere([]string{"reaction", "list", "--open", "--db", db, "--log", log.address})
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "raffles/end (the timers in raffles.ends_at) has been due since 1970-01-01T00:00:01Z")
	require.NotContains(t, stdout, "no task is open")
}
