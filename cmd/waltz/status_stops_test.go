package main

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/metadata"
)

// Each function of this file stops some work or a check, waits for the status to say so, and follows the printed remedy.
// TestWhateverStopsShowsInTheStatus then wants a green status.

func neverRun(m *market) {
	s := m.stall("shop", "").open()

	m.turns(health.Bad, "has not called Run or Serve")
	s.run()
}

func stopped(m *market) {
	s := m.stall("shop", "").start()
	s.sell(1)
	m.pass(time.Minute)
	s.halt()

	m.turns(health.Bad, "Start an instance")
	s.start()
}

func stoppedForGood(m *market) {
	other := m.stall("other", "").start()
	s := m.stall("shop", "").withEffect(nil).start()
	m.pass(time.Minute)
	s.halt()
	other.sell(1)
	m.pass(time.Minute)

	m.turns(health.Bad, "stopped for good, use waltz service retire")
	m.must(`waltz service retire shop --log "$LOG"`)
}

func drained(m *market) {
	s := m.stall("shop", "").start()
	s.sell(1)
	m.pass(time.Minute) // the status knows an instance only from its heartbeats
	s.Drain()

	m.turns(health.Bad, "shutting down")
	s.halt()
	s.start()
}

func fenced(m *market) {
	s := m.stall("shop", "").withEffect(nil).start()
	s.sell(1)
	s.Fence = 1
	s.start()
	m.pass(time.Second) // it takes over, and sells nothing, because the first instance would end at that sale
	s.halt()

	m.must(m.turns(health.Bad, "admit this one").Command)
}

func takeoverWaits(m *market) {
	a, b := m.twoSites()
	a.Fence = 1
	a.start()

	m.turns(health.Warn, "start this release there, too")
	b.Fence = 1
	b.start()
}

func catchUpBlocked(m *market) {
	s := m.stall("shop", "").start()
	s.sell(1)
	s.halt()
	s.db = sqliteFile(m.T)
	s.open()
	accept := s.refuseInserts("sales")
	s.run()

	problem := m.turns(health.Bad, "dead letter")
	accept()
	m.must(strings.Replace(problem.Command, "dead list", "dead retry", 1))
}

func jobKeepsFailing(m *market) {
	s := m.stall("shop", "").start()
	s.sell(1)
	s.halt()
	sales := service.NewTable[int64, itemCount]("sales")
	service.NewGroup(sales, "by_count", func(_ int64, r itemCount) (int64, bool) { return r.N, true })
	s.events = []service.Event{service.Apply("sold", func(w *service.Writes, s itemSold) { sales.Upsert(w, s.Item, func(r *itemCount) { r.N++ }) }, sales)}
	s.open()
	accept := s.refuseInserts("waltz_index_entries")
	s.run()

	m.turns(health.Warn, "and has tried")
	accept()
}

func deadLetter(m *market) {
	a, b := m.twoSites()
	accept := b.refuseInserts("sales")
	a.sell(2)

	problem := m.turns(health.Bad, "dead letter")
	require.Contains(m, problem.About, "site b, "+b.db)
	accept()
	m.must(strings.Replace(problem.Command, "dead list", "dead retry", 1))
}

func deadTask(m *market) {
	var down atomic.Bool
	down.Store(true)
	m.stall("shop", "").withEffect(&down).start().sell(1)

	problem := m.turns(health.Bad, "dead-lettered task")
	down.Store(false)
	m.must(problem.Command)
}

func heldByOption(m *market) {
	s := m.stall("shop", "").withEffect(nil)
	s.HoldReactions = true
	s.start().sell(1)
	m.pass(2 * time.Minute)

	m.turns(health.Bad, "Restart one without --hold-reactions")
	s.halt()
	s.HoldReactions = false
	s.start()
}

func paused(m *market) {
	m.stall("shop", "").withEffect(nil).start().sell(1)
	m.must(`waltz reaction pause --reaction mail --db "$DB" --log "$LOG"`)

	m.must(m.turns(health.Warn, "has paused it").Command)
}

func logRestored(m *market) {
	s := m.stall("shop", "").withEffect(nil).start()
	s.sell(1)
	m.pass(time.Second)
	s.halt()
	dir := filepath.Join(m.TempDir(), "restored")
	restored(m.T, "--from", backUpLog(m.T, m.client()), "--dir", dir)
	m.closeLog()
	m.openLog(dir)
	s.rebuild()

	problem := m.turns(health.Bad, "log: It was restored, so reactions are held. If this is production, follow the runbook: send again the requests that have succeeded since 2")
	m.must(problem.Command + " --yes")
}

func tailLost(m *market) {
	s := m.stall("shop", "").withEffect(nil).start()
	s.sell(1)
	m.pass(time.Second)
	earlier := m.TempDir()
	m.closeLog()
	require.NoError(m, os.CopyFS(earlier, os.DirFS(m.dir)))
	m.openLog(m.dir)
	s.sell(2)
	m.closeLog()
	m.openLog(earlier)

	m.turns(health.Bad, "has transactions that this log lacks")
	m.pass(time.Minute)
	s.rebuild()
	m.must(m.turns(health.Bad, "has lost committed transactions").Command + " --yes")
}

func logCopied(m *market) {
	s := m.stall("shop", "").withEffect(nil).start()
	s.sell(1)
	m.turnsGreen()
	s.halt()
	m.copyLog()
	s.start()

	m.must(m.turns(health.Bad, "Its reactions are held, because the log is in a database that may be a copy").Command + " --yes")
}

func discardedInOneSite(m *market) {
	a, b := m.twoSites()
	accept := b.refuseInserts("sales")
	id := a.sell(2)
	m.turns(health.Bad, "dead letter")
	said := m.must(fmt.Sprintf(`waltz dead discard --view shop --partition 0 --id %d --reason test --db "$SECOND_DB"`, id))
	require.Regexp(m, `only in "shop" .* site "b".*if another site`, said)
	accept()

	problem := m.turns(health.Bad, "operators have discarded 0 in the first, and 1 in the second")
	require.Contains(m, problem.Text, "on an empty database")
	output, err := m.paste(problem.Command)
	require.Error(m, err)
	require.Regexp(m, `"2"\) is missing in "shop" .* site "b"`, output)
	require.Contains(m, m.turns(health.Bad, "disagree on the values of sales.").Text, "where they were discarded")
	b.rebuild()
}

func joinedUnderLoad(m *market) {
	first := m.stall("first", "").start()
	first.sell(1)
	m.pass(time.Minute + time.Second)
	second := m.stall("second", "")
	second.events = []service.Event{countSales("sales", 2)}
	second.start().sell(rareItem)

	problem := m.turns(health.Unknown, "were not compared when they met")
	m.pass(2 * contract.WindowLife)
	require.False(m, m.status().Well, "time does not end it")
	_, err := m.paste(problem.Command)
	require.Error(m, err)
	m.turns(health.Bad, "disagree on the values of sales.n")

	second.halt()
	second.events = []service.Event{countSales("sales", 1)}
	second.Version = 2
	second.Fence = 1
	second.start()
}

func joinedWithTheSameRows(m *market) {
	m.stall("shop", "a").start().sell(1)
	m.pass(2*contract.WindowLife + time.Second)
	m.stall("shop", "b").start().sell(2)

	m.must(m.turns(health.Unknown, "were not compared when they met").Command)
	m.pass(2 * contract.WindowLife)
}

func renamedSite(m *market) {
	a, b := m.twoSites()
	b.halt()
	b.exec("UPDATE sales SET n = 7")
	b.start()
	a.sell(1)
	m.turns(health.Bad, "disagree on the values of sales.n")

	b.halt()
	b.Site = "eu"
	b.start()
	m.pass(time.Minute)

	m.turns(health.Bad, "restart only that copy's instances on an empty database")
	b.rebuild()
}

func followedTableDiffers(m *market) {
	heard := service.NewTable[int64, itemCount]("heard")
	follow := service.Follow("sold", func(w *service.Writes, s itemSold) { heard.Upsert(w, s.Item, func(r *itemCount) { r.N++ }) }, heard)
	a, b := m.stall("stats", "a"), m.stall("stats", "b")
	shop := m.stall("shop", "").start()
	for _, s := range []*stall{a, b} {
		s.events = []service.Event{follow}
		s.start()
		m.pass(time.Minute)
	}
	shop.sell(1)
	m.pass(time.Minute)
	b.halt()
	b.exec("UPDATE heard SET n = 9")
	b.start()
	shop.sell(1)

	problem := m.turns(health.Bad, "disagree on the values of heard.n")
	output, err := m.paste(problem.Command)
	require.Error(m, err)
	require.Regexp(m, `heard \(id, n\): 1 row compared, 1 different`, output)

	// Without locks, a copy that is behind proves nothing.
	b.halt()
	b.exec("UPDATE heard SET n = 3")
	shop.sell(1)
	m.pass(time.Second)
	output, err = m.paste(problem.Command + " --wait 0")
	require.Error(m, err)
	require.Contains(m, output, "0 rows compared, 0 different, 1 unsettled")

	b.exec("UPDATE heard SET n = 2")
	b.start()
	m.pass(time.Second)
	m.must(problem.Command)
}

func declarationsFull(m *market) {
	client := m.client()
	pad := func(bytes int) {
		noise := make([]byte, bytes)
		_, _ = rand.Read(noise)
		editCatalog(m.T, client, func(c *contract.Catalog) {
			c.SignOn(&contract.Build{Service: "old", ID: "1", Served: true, Samples: map[string]*contract.Sample{
				fmt.Sprint("9:", bytes): {Locks: []string{base64.StdEncoding.EncodeToString(noise)}},
			}}, "instance", time.Now())
			clear(c.Service("old").Builds[0].Instances)
		})
	}
	room := func() int {
		document, _, err := client.Declarations(m.Context())
		require.NoError(m, err)
		return metadata.DeclarationsBytesMax - len(document)
	}
	pad(room() * 95 / 100)
	m.turns(health.Warn, "of at most 749988 bytes")
	for room() > 200 {
		pad(room()*9/10 - 100)
	}
	m.stall("shop", "").start().sell(1)

	m.turns(health.Bad, "can't publish its declarations, so it is no longer checked")
	m.must(`waltz service retire old --log "$LOG"`)
}
