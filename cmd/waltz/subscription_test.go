package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/test/poll"
)

type fedItem struct{ Name string }

type fedMessage struct {
	service.Message
	stableKey string
}

// feeder runs a service whose receiver refuses the item "poison".
type feeder struct {
	*service.Service
	t        *testing.T
	log      payoutLog
	db       string
	received chan fedMessage
}

func startFeeder(t *testing.T, log payoutLog, name string, more ...service.Event) *feeder {
	f := &feeder{t: t, log: log, db: sqliteFile(t), received: make(chan fedMessage, 100)}
	items := service.NewTable[string, fedItem]("items")
	added := service.Apply("added", func(w *service.Writes, i fedItem) { items.Put(w, i.Name, i) }, items)
	feed := service.Subscribe(name, func(ctx context.Context, batch []service.Message) error {
		if strings.Contains(fmt.Sprint(batch), "poison") {
			return errors.New("the index refuses it")
		}
		for _, m := range batch {
			key, err := service.StableKeyOf(ctx, m)
			if err != nil {
				return err
			}
			f.received <- fedMessage{m, key}
		}
		return nil
	}, fedItem{}).FromBeginning().With(service.ReactionOptions{Attempts: 2, BackoffMax: 50 * time.Millisecond})

	var err error
	o := service.Options{Name: "shop", Log: log.address, Database: sqlite.At(f.db)}
	f.Service, err = service.Open(t.Context(), o, append(more, added, feed)...)
	require.NoError(t, err)
	t.Cleanup(parallel.Start(context.Background(), func(ctx context.Context) { assert.NoError(t, f.Run(ctx)) }))
	return f
}

func (f *feeder) add(name string) (id string) {
	result, err := f.Decide(f.t.Context(), name, func(d *service.Decision) error { return d.Put(fedItem{name}) })
	require.NoError(f.t, err)
	return fmt.Sprint(result.ID)
}

func (f *feeder) next(name string) fedMessage {
	f.t.Helper()
	poll.Eventually(f.t, func() bool { return len(f.received) > 0 }, time.Minute, time.Millisecond)
	m := <-f.received
	require.Equal(f.t, fedItem{name}, m.Event)
	return m
}

func (f *feeder) awaitStatus(pattern string) (status string) {
	f.t.Helper()
	poll.EventuallyWithT(f.t, func(c *assert.CollectT) {
		status, _, _ = runHere([]string{"status", "--db", f.db, "--log", f.log.address})
		assert.Regexp(c, pattern, strings.Join(strings.Fields(status), " "))
	}, time.Minute, 50*time.Millisecond)
	return status
}

func TestOperatorUnblocksASubscription(t *testing.T) {
	t.Parallel()
	f := startFeeder(t, (&payouts{t: t}).serveLog(t.TempDir()), "feed")
	poison, _, unwanted, _ := f.add("poison"), f.add("a"), f.add("b"), f.add("c")
	status := f.awaitStatus(`reactions bad .*4 open.*blocked in 1 partition, last at the event 0:` + poison + `,.*the index refuses it`)

	require.Contains(t, f.log.says(t, f.db, 1, "reaction", "dead-letter", "--reaction", "feed", "--id", poison), "break its order")
	f.log.says(t, f.db, 0, "reaction", "discard", "--partition", "0", "--id", unwanted, "--open")
	_, stderr, code := runHere(strings.Fields(regexp.MustCompile(`reaction discard .*`).FindString(status)))
	require.Zero(t, code, stderr)

	f.next("a")
	f.next("c")
	require.NotContains(t, f.awaitStatus(`reactions ok .*0 open, 0 failing, 0 dead`), "receiver may have events")
}

func TestPausedSubscriptionContinuesInAMovedLog(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	old := startFeeder(t, p.serveLog(t.TempDir()), "feed")
	old.add("before")
	before := old.next("before")
	old.awaitStatus(` 0 open`)

	old.log.says(t, old.db, 0, "reaction", "pause", "--reaction", "feed")
	old.add("waiting")
	old.awaitStatus(` 1 open.*An operator has paused it`)

	dir := t.TempDir() + "/moved"
	moveLog(t, old.log.address, "--dir", dir)
	f := startFeeder(t, p.serveLog(dir), "feed")
	f.add("after")
	f.awaitStatus(` 2 open.*An operator has paused it`)
	require.Empty(t, old.received)
	require.Empty(t, f.received)

	f.log.says(t, f.db, 0, "reaction", "resume", "--reaction", "feed")
	waiting, after := f.next("waiting"), f.next("after")
	require.Greater(t, waiting.Position.Sequence(), before.Position.Sequence())
	require.Greater(t, after.Position.Sequence(), waiting.Position.Sequence())
	require.NotContains(t, f.awaitStatus(`reactions ok .* 0 open`), "receiver may have events")
}

func TestSubscriptionAfterARestore(t *testing.T) {
	t.Parallel()
	p := &payouts{t: t}
	f := startFeeder(t, p.serveLog(t.TempDir()), "feed")
	f.add("kept")
	kept := f.next("kept")
	f.awaitStatus(` 0 open`)
	backup := backUpLog(t, f.log.Client)
	var lost fedMessage
	for n := range 20 {
		f.add(fmt.Sprint(n))
		lost = f.next(fmt.Sprint(n))
	}

	f = startFeeder(t, p.restore(backup), "feed")
	f.add("19")
	f.awaitStatus(` 1 open.*Its reactions are held.*receiver may have events that the log has lost`)
	require.Empty(t, f.received)
	require.Contains(t, f.log.says(t, f.db, 0, "reaction", "release"), reaction.ReceiverWarning)

	again := f.next("19")
	require.Less(t, again.Position.ID, lost.Position.ID)
	require.Greater(t, again.Position.Sequence(), lost.Position.Sequence())
	require.Equal(t, lost.Key, again.Key)
	require.Equal(t, again.Key, again.stableKey)
	require.NotEqual(t, kept.Key, again.Key)
	require.NotContains(t, f.awaitStatus(`reactions ok`), "receiver may have events")

	// The last release may have a subscription that is newer than the backup, instead of the first one.
	f = startFeeder(t, p.restore(backup), "refill", service.Ignore("feed"))
	f.add("new")
	awaitHold(t, f.db)
	f.awaitStatus(`delivering the past`)
	f.log.says(t, f.db, 0, "reaction", "release")
	f.next("kept")
	f.next("new")
	require.NotContains(t, f.awaitStatus(`reactions ok .* 0 open`), "shop/feed")
	require.NotContains(t, f.log.says(t, f.db, 0, "reaction", "list", "--open"), "feed")
}
