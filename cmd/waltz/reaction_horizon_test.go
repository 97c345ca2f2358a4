package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// awaitHeldWarning runs a held instance until it has logged a text for each partition.
func (p *payouts) awaitHeldWarning(log payoutLog, o service.Options, text string) {
	p.t.Helper()
	said, err := os.Create(filepath.Join(p.t.TempDir(), "said"))
	require.NoError(p.t, err)
	o.Logger = slog.New(slog.NewTextHandler(said, nil))
	o.HoldReactions = true
	_, stop := p.start(log, sqliteFile(p.t), o)
	for n := range 2 {
		line := regexp.MustCompile(fmt.Sprintf("%s.* partition=%d ", text, n))
		poll.Eventually(p.t, func() bool {
			all, err := os.ReadFile(said.Name())
			return err == nil && line.Match(all)
		}, 20*time.Second, 10*time.Millisecond, line.String())
	}
	stop()
	require.NoError(p.t, said.Close())
}

// horizonsWith returns the records and probes of a partition whose data has a text.
func (p *payouts) horizonsWith(log payoutLog, n waltz.Partition, text string) (all []waltz.Committed) {
	for _, c := range wholePartition(p.t, log.Client, n) {
		if c.Header == horizon.Header && strings.Contains(string(c.Data), text) {
			all = append(all, c)
		}
	}
	return all
}

// awaitHorizons waits until both partitions have such a record or probe.
func (p *payouts) awaitHorizons(log payoutLog, text string) {
	p.t.Helper()
	poll.Eventually(p.t, func() bool {
		return p.horizonsWith(log, 0, text) != nil && p.horizonsWith(log, 1, text) != nil
	}, 20*time.Second, 10*time.Millisecond, text)
}

func TestHorizonOfARestoredLog(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const keep = 2 * time.Second
	expiring := service.Options{RequestKeysFor: keep, Now: time.Now}
	p := &payouts{t: t, done: map[string]string{}}
	log := p.serveLog(t.TempDir())
	before := backUpLog(t, log.Client)
	_, stop := p.start(log, sqliteFile(t), expiring)
	p.awaitHorizons(log, `"number":1`)
	stop()
	after := backUpLog(t, log.Client)
	time.Sleep(keep / 2) // a move becomes due

	t.Run("all records are lost", func(t *testing.T) {
		p := &payouts{t: t}
		p.awaitHeldWarning(p.restore(before), expiring, "has no horizon")
	})
	t.Run("a move may be lost", func(t *testing.T) {
		p := &payouts{t: t}
		p.awaitHeldWarning(p.restore(after), expiring, "may have lost a move")
	})
	t.Run("the rest begins with the first instance", func(t *testing.T) {
		p := &payouts{t: t}
		log := p.restore(after)
		time.Sleep(keep) // nobody runs the service
		began := time.Now()
		db := sqliteFile(t)
		const rest = `{"service":"pay","at"`
		_, stop := p.start(log, db, expiring)
		p.awaitHorizons(log, rest)
		stop()
		p.start(log, db, expiring)
		log.resume(t, db)
		p.awaitHorizons(log, log.LogID())
		for n := range waltz.Partition(2) {
			require.GreaterOrEqual(t, p.horizonsWith(log, n, log.LogID())[0].Time.Sub(began), keep)
			require.Len(t, p.horizonsWith(log, n, rest), 1, "a restart does not begin it again")
		}
	})
}
