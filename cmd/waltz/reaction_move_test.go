package main

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/poll"
)

func TestCommandsFollowAMovedReaction(t *testing.T) {
	t.Parallel()
	old := newBilling(t, "sqlite", "ada", "bob", "eve")
	old.says(0, "pause", "--reaction", "mail")
	old.stop()

	b := &billing{payouts: old.payouts, log: old.log, db: sqliteFile(t)}
	charge := service.Effect("charge", func(_ context.Context, key string, s billSent) (any, error) {
		b.provide(key, s.Customer)
		return nil, nil
	})
	mail := service.Effect("mail", func(context.Context, string, billSent) (any, error) {
		return nil, service.RetryAfter(time.Hour, errors.New("out of stamps"))
	})
	o := service.Options{Name: "payments", Log: b.log.address, Database: databaseAt(b.db), Logger: slog.New(slog.DiscardHandler)}
	b.Service, b.stop = b.run(o, service.Apply("sent", func(*service.Writes, billSent) {}), charge.MovedFrom("billing"), mail.MovedFrom("billing"))
	defer b.stop()
	poll.Eventually(t, func() bool { return len(b.list("--open").Tasks) == 3 }, time.Minute, 20*time.Millisecond)

	// The pause and the dead letters have come along, but only those of the moved reactions.
	status, _, _ := runHere([]string{"status", "--db", b.db, "--log", b.log.address})
	require.Contains(t, status, "3 open, 0 failing, 3 dead")
	require.Contains(t, status, "An operator has paused it")
	require.Contains(t, status, "--service payments --reaction charge --all")
	b.says(0, "resume", "--service", "payments", "--reaction", "mail")
	poll.Eventually(t, func() bool { return len(b.list().Failing) == 1 }, time.Minute, 20*time.Millisecond)

	require.Contains(t, b.says(0, "discard", "--subject", "eve", "-o", "json"), `"asked":2,"done":2`)
	require.Contains(t, b.says(0, "retry", "--subject", "ada", "-o", "json"), `"asked":1,"done":1`)
	bob := b.list("--subject", "bob")
	require.Equal(t, "payments", bob.Tasks[0].Service)
	open := bob.Open[0]
	b.says(0, "dead-letter", "--service", open.Service, "--reaction", "mail", "--partition", strconv.Itoa(int(open.Partition)), "--id", strconv.Itoa(int(open.TransactionID)))

	// The first service's database reaches the tasks, too.
	old.says(0, "retry", "--all", "--reaction", "charge", "--wait", "0")
	b.awaitCalls(2)
}
