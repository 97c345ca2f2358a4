package main

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// The restore loses the records of the timer, of the instant and of the fan-out's rows.
func TestTimersSchedulesAndFanOutsKeepTheirKeysThroughARestore(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	type (
		member struct{ Due *time.Time }
		joined struct{ Due time.Time }
		closed struct{}
		billed struct{ For string }
	)
	p := &payouts{t: t, done: map[string]string{}}
	members := service.NewTable[int, member]("members")
	everybody := service.NewGroup(members, "everybody", func(int, member) (bool, bool) { return true, true })
	events := []service.Event{
		service.Apply("joined", func(w *service.Writes, j joined) { members.Put(w, 1, member{&j.Due}) }, members),
		service.Apply("closed", func(*service.Writes, closed) {}),
		service.Apply("billed", func(w *service.Writes, b billed) {
			if b.For == "timer" {
				members.Put(w, 1, member{})
			}
		}, members),
		service.At("renew", members, "due", func(d *service.Decision, _ int, _ member) error { return d.Put(billed{"timer"}) }),
		service.Every("year", "@yearly", "UTC", func(d *service.Decision, _ time.Time) error { return d.Put(billed{"instant"}) }),
		service.ForEach("bill", everybody, func(closed) bool { return true }, func(d *service.Decision, _ closed, _ int, _ member) error {
			return d.Put(billed{"row"})
		}),
		service.Effect("charge", func(_ context.Context, key string, b billed) (any, error) {
			p.provide(key, b.For)
			return nil, nil
		}),
	}
	lastYear := time.Date(time.Now().UTC().Year()-1, time.June, 1, 0, 0, 0, 0, time.UTC)
	serve := func(log payoutLog, calls int) {
		db := sqliteFile(t)
		o := service.Options{Name: "club", Log: log.address, Database: sqlite.At(db), Logger: slog.New(slog.DiscardHandler)}
		s, stop := p.run(o, events...)
		defer stop()
		_, err := s.Decide(t.Context(), "join", func(d *service.Decision) error { return d.Put(joined{lastYear}) })
		require.NoError(t, err)
		_, err = s.Decide(t.Context(), "close", func(d *service.Decision) error { return d.Put(closed{}) })
		require.NoError(t, err)
		log.resume(t, db)
		p.awaitCalls(calls)
	}

	log := p.serveLog(t.TempDir())
	schedule := reaction.Record{Step: reaction.Scheduled, Service: "club", Reaction: "year"}
	schedule.Schedule = &reaction.Schedule{Expression: "@yearly", Zone: "UTC", After: lastYear}
	key := reaction.Lane{Service: "club", Reaction: "year"}.ScheduleKey(0)
	_, err := log.Append(t.Context(), 0, waltz.Transaction{Header: reaction.Header, Key: key, Data: schedule.Data()})
	require.NoError(t, err)
	backup := backUpLog(t, log.Client)
	serve(log, 3)
	serve(p.restore(backup), 6)
	require.Len(t, p.done, 3)
}
