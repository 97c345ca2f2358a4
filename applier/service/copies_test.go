package service_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// unlucky is the only amount for which buggyBank is wrong.
const unlucky = 13

var buggyBank = []service.Event{onSent, service.Apply("funded", funding(func(f funded) int32 {
	if f.Amount == unlucky {
		return f.Amount + 1
	}
	return f.Amount
}), wallets)}

// statusAt returns the findings of one level, a minute from now.
func (s site) statusAt(level health.Level) string {
	time.Sleep(time.Minute)
	return s.statusNow(level)
}

func (s site) statusNow(level health.Level) (text string) {
	for _, f := range health.Describe(s.catalog()).WithComparisons() {
		if f.Level == level {
			text += f.Text + "\n"
		}
	}
	return text
}

// tally returns that of the only two copies, a minute from now. They must not differ.
func (s site) tally() contract.Tally {
	s.t.Helper()
	require.Empty(s.t, s.statusAt(health.Bad))
	all := s.catalog().Tallies(time.Now())
	require.Len(s.t, all, 1)
	return all[0]
}

// drifted runs a test after a rare branch has given our copy a wrong balance, which no sample shows.
func drifted(t *testing.T, test func(t *testing.T, ours, theirs site, we, they *running)) {
	synctest.Test(t, func(t *testing.T) {
		ours := onSQLite(t, 1).named("ours")
		theirs := ours.emptied().named("theirs")
		they := theirs.start(bank...)
		we := ours.start(buggyBank...)
		settle()
		for range 40 {
			they.put(funded{"a", 100})
		}
		require.Zero(t, ours.tally().Missed)

		they.put(funded{"a", unlucky})
		require.Regexp(t, `"ours" \(Version 1.* values of wallets.balance;.*2000-01-01T00:01:00Z.*compare`, ours.statusAt(health.Bad))
		test(t, ours, theirs, we, they)
	})
}

func TestADifferenceLastsUntilItsRepair(t *testing.T) {
	drifted(t, func(t *testing.T, ours, theirs site, we, they *running) {
		we.put(funded{"b", 1})
		require.NoError(t, we.stop())
		require.NoError(t, they.stop())
		require.NotEmpty(t, ours.statusAt(health.Bad))
		theirs.start(bank...)
		require.Contains(t, ours.planText(bank...), "to correct the past")
		require.NotContains(t, ours.planText(bank...), "stop the other services")

		ours.version(2).fenced(1).planAndStartRefuse("in different ways", onFundedLessFee, onSent)
		ours.version(2).fenced(1).start(bank...).put(funded{"a", 1})

		require.Empty(t, ours.statusAt(health.Bad))
	})
}

func TestARebuildThatRepairsNothingKeepsTheDifference(t *testing.T) {
	drifted(t, func(t *testing.T, ours, theirs site, _, _ *running) {
		time.Sleep(2 * contract.WindowLife)

		theirs.version(2).fenced(1).start(bank...)
		require.Contains(t, ours.statusAt(health.Bad), `"theirs" (Version 2`)
		ours.version(2).fenced(1).start(buggyBank...)
		require.Contains(t, ours.statusAt(health.Bad), `"ours" (Version 2`)

		ours.version(3).fenced(2).start(bank...)
		require.Empty(t, ours.statusAt(health.Bad))
	})
}

func TestADifferenceReturnsWithARollback(t *testing.T) {
	drifted(t, func(t *testing.T, ours, _ site, we, _ *running) {
		require.NoError(t, we.stop())
		ours.version(2).fenced(1).after(bank, funded{"b", 1})
		require.Empty(t, ours.statusAt(health.Bad))

		ours.rollBack(fence.Terms{Version: 1})
		ours.start(buggyBank...)

		require.NotEmpty(t, ours.statusAt(health.Bad))
	})
}

func TestADifferenceSurvivesTheLossOfMetadata(t *testing.T) {
	drifted(t, func(t *testing.T, ours, _ site, we, they *running) {
		ours.editCatalog(func(c *contract.Catalog) { c.Comparison = contract.Comparison{} }) // as the last release does
		require.NotEmpty(t, ours.statusAt(health.Bad))

		backUp := func() ([]byte, int64) {
			document, version, err := ours.log.Client().Declarations(t.Context())
			require.NoError(t, err)
			return contract.ForBackup(document), version
		}
		require.NoError(t, we.stop())
		first, _ := backUp()
		they.put(funded{"a", 100})
		time.Sleep(time.Minute)
		second, version := backUp()
		require.Equal(t, first, second, "traffic must not change the manifest of a backup")

		_, err := ours.log.Client().ReplaceDeclarations(t.Context(), contract.ForRestoredLog(second), version)
		require.NoError(t, err)
		require.NotEmpty(t, ours.statusNow(health.Bad))
	})
}

func TestEarlierWindowsDoNotReviveAClearedDifference(t *testing.T) {
	drifted(t, func(t *testing.T, ours, _ site, _, they *running) {
		they.put(funded{"a", 1})
		settle()
		ours.editCatalog(func(c *contract.Catalog) {
			require.NoError(t, c.Record(c.Differences()[0].Copies, map[string]bool{"wallets.balance": false}, time.Now()))
		})
		require.Empty(t, ours.statusAt(health.Bad))

		they.put(funded{"b", unlucky})
		require.NotEmpty(t, ours.statusAt(health.Bad))
	})
}

func TestOwnColumnsEndADifference(t *testing.T) {
	drifted(t, func(t *testing.T, ours, _ site, we, _ *running) {
		require.NoError(t, we.stop())
		ours.version(2).fenced(1).start(notedBank(notedWallets().OwnColumns("balance"), func(r *notedWallet) { r.Balance++ })...).put(funded{"a", 1})

		require.Empty(t, ours.statusAt(health.Bad))
	})
}

func TestADifferenceThatANewcomerHasBroughtStaysAWarning(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, they *running) {
		third := ours.emptied().named("third")
		require.Contains(t, third.planText(onFundedLessFee, onSent), "all past transactions give the same wallets.id, wallets.balance")
		third.start(onFundedLessFee, onSent)
		time.Sleep(time.Minute)

		they.put(funded{"a", 5})

		require.Empty(t, ours.statusAt(health.Bad))
		require.Contains(t, ours.statusNow(health.Warn), "disagree on the values of wallets.balance")

		ours.start(bank...)
		time.Sleep(time.Minute)
		ours.version(2).fenced(1).planAndStartRefuse("in different ways", onFundedLessFee, onSent)
	})
}

func TestTheDatabasesOfAServiceAreCompared(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, serving *running) {
		b := a.emptied().in("b")
		b.after(bank, funded{"a", 1})
		b.execAll(`UPDATE wallets SET balance = 7 WHERE id = 'b'`)
		b.start(bank...)
		require.Zero(t, a.tally().Missed, "the windows from before a database don't count")

		serving.put(funded{"b", 1})
		require.Regexp(t, `site "a".*site "b".*wallets.balance`, a.statusAt(health.Bad))

		a.version(2).fenced(1).start(bank...)
		b.version(2).fenced(1).start(bank...).put(funded{"b", 1})
		require.Empty(t, a.statusAt(health.Bad))
	})
}

func TestDisturbancesRaiseNoAlarm(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, they *running) {
		time.Sleep(2 * contract.WindowLife)
		dump := filepath.Join(t.TempDir(), "dump.db")
		ours.execAll(`VACUUM INTO '` + dump + `'`)
		before := ours.tally()

		// A copy that is behind is not taken for agreement, and is compared once it has caught up.
		they.put(funded{"a", 1})
		require.Equal(t, before.Missed+1, ours.tally().Missed)
		we := ours.start(bank...)
		require.Equal(t, before.Compared+1, ours.tally().Compared)

		// The database refuses a row, and later takes it.
		ours.execAll(`CREATE TRIGGER refuse BEFORE INSERT ON wallets WHEN NEW.id = 'x' BEGIN SELECT RAISE(ABORT, 'no'); END`)
		they.put(funded{"x", 5})
		letter, err := ours.log.Client().HighWaterMark(t.Context(), 0)
		require.NoError(t, err)
		they.put(sent{"x", "a", 1}, funded{"b", 1})
		require.Equal(t, before.Missed+1, ours.tally().Missed)
		ours.execAll(`DROP TRIGGER refuse`)
		ours.retry(letter)
		time.Sleep(time.Minute)
		they.put(sent{"x", "a", 1})
		require.Equal(t, before.Compared+2, ours.tally().Compared)

		// A restored database applies the same transactions again.
		require.NoError(t, we.stop())
		ours.with(func(o *service.Options) { o.Database = sqlite.At(dump) }).start(bank...).put(funded{"a", 1})
		require.WithinDuration(t, time.Now(), ours.tally().Last, 2*contract.WindowLength)
	})
}

func TestAnIdleOrLoneCopyWritesNoDigests(t *testing.T) {
	inProduction(t, "", func(t *testing.T, a site, serving *running) {
		require.Empty(t, a.statusAt(health.Note))
		require.Zero(t, a.catalog().Comparison)

		a.emptied().named("off").with(func(o *service.Options) { o.NoComparison = true }).start(buggyBank...)
		time.Sleep(time.Minute)
		serving.put(funded{"a", unlucky})
		require.Contains(t, a.statusAt(health.Note), "have not been compared yet; not compared: 1 of the last 1 window")

		time.Sleep(contract.WindowLife)
		_, before, _ := a.log.Client().Declarations(t.Context())
		a.raw(0, "unrelated", "{}")
		time.Sleep(time.Minute)
		_, after, _ := a.log.Client().Declarations(t.Context())
		require.Equal(t, before, after)
	})
}

type (
	pagePosted struct {
		Page, Text string
		Remove     bool
	}
	webPage struct {
		Text  string
		Size  int32
		Ratio float64
		At    time.Time
		Place struct{ X, Y int }
	}
	ownPage struct {
		Visits int
		Place  struct{ Y, X int }
		At     time.Time
		Ratio  float64
		Size   int64
		Text   string
	}
)

var postedAt = time.Date(2020, 1, 2, 3, 4, 5, 678901234, time.UTC)

// blindPages replaces its rows. edit may plant a bug.
func blindPages(edit func(*pagePosted) (skip bool)) service.Event {
	table := service.NewTable[string, webPage]("pages").PartitionBy(func(key string) string { return key })
	return service.Apply("posted", func(w *service.Writes, p pagePosted) {
		if edit(&p) {
			return
		}
		if p.Remove {
			table.Delete(w, p.Page)
			return
		}
		table.Put(w, p.Page, webPage{p.Text, int32(len(p.Text)), 0.1, postedAt, struct{ X, Y int }{len(p.Text), 2}})
	}, table)
}

func noBug(*pagePosted) bool { return false }

// updatedPages has the same shared values as blindPages, by way of other types and other writes.
func updatedPages() service.Event {
	table := service.NewTable[string, ownPage]("pages").PartitionBy(func(key string) string { return key })
	return service.Apply("posted", func(w *service.Writes, p pagePosted) {
		table.Upsert(w, p.Page, func(r *ownPage) { r.Text = "" })
		table.Update(w, p.Page, func(r *ownPage) {
			*r = ownPage{r.Visits + 1, struct{ Y, X int }{2, len(p.Text)}, postedAt, 0.1, int64(len(p.Text)), p.Text}
		})
		if p.Remove {
			table.Delete(w, p.Page)
		}
	}, table)
}

func TestEqualValuesAgreeOnEveryDatabase(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, ours site) {
		theirs := ours.named("theirs")
		theirs.system = "sqlite"
		theirs = theirs.emptied()
		ours.after([]service.Event{blindPages(noBug)}, pagePosted{Page: "a", Text: "é"})

		// A rebuild gives our copy the whole window. An instance that stops publishes at once, unless that takes seconds.
		ours = ours.version(2)
		soon(t, "a window is compared", func() bool {
			they := theirs.start(updatedPages())
			they.put(pagePosted{Page: "b"})
			for _, last := range []pagePosted{{Page: "b", Text: "new"}, {Page: "a", Remove: true}} {
				ours.after([]service.Event{blindPages(noBug)}, pagePosted{Page: "a", Text: "é"}, last)
			}
			require.NoError(t, they.CatchUp(t.Context()))
			require.NoError(t, they.stop())
			return ours.catalog().Tallies(time.Now())[0].Compared > 0
		})

		require.Empty(t, ours.statusNow(health.Bad))
	})
}

func TestEachKindOfBugShowsAmongManyPartitions(t *testing.T) {
	bugs := map[string]func(*pagePosted) bool{
		"pages.text;":                         func(p *pagePosted) bool { p.Text = "RARE"; return false },
		"pages.place, pages.size, pages.text": func(*pagePosted) bool { return true },
		"pages.at, pages.id":                  func(p *pagePosted) bool { p.Remove = true; return false },
	}
	for columns, bug := range bugs {
		synctest.Test(t, func(t *testing.T) {
			const partitions = 64
			ours := onSQLite(t, partitions)
			they := ours.emptied().named("theirs").start(updatedPages())
			var sets [2][]waltz.Partition
			for p := range waltz.Partition(partitions) {
				sets[min(p/20, 1)] = append(sets[min(p/20, 1)], p)
			}
			for _, set := range sets {
				ours.only(set...).emptied().start(blindPages(func(p *pagePosted) bool { return p.Text == "rare" && bug(p) }))
			}
			time.Sleep(contract.RenewEvery + time.Second)

			for i := range 2 * partitions {
				require.NoError(t, they.tryPut(pagePosted{Page: they.keyIn(waltz.Partition(i % partitions)), Text: fmt.Sprint(i)}))
			}
			require.Empty(t, ours.statusAt(health.Bad))
			require.Regexp(t, `(?s)0 of the last \d+ windows.*0 of the last \d+ windows`, ours.statusNow(health.Note))
			require.Empty(t, ours.catalog().Comparison.Windows)

			they.put(pagePosted{Page: they.keyIn(41), Text: "rare"})
			require.Contains(t, ours.statusAt(health.Bad), columns)
		})
	}
}
