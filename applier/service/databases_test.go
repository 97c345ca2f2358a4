package service_test

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

func (s site) in(name string) site { return s.with(func(o *service.Options) { o.Site = name }) }

// successor returns the second version with a database of its own, which may stop the first version.
func (s site) successor() site {
	return s.emptied().version(2).with(func(o *service.Options) { o.OwnDatabase = true })
}

// inProduction runs a test with a bank that serves in a site, which may be "".
func inProduction(t *testing.T, name string, test func(t *testing.T, a site, serving *running)) {
	synctest.Test(t, func(t *testing.T) {
		a := onSQLite(t, 1).in(name)
		serving := a.start(bank...)
		serving.put(funded{"a", 100}, funded{"b", 100}, sent{"a", "b", 10})
		settle()

		test(t, a, serving)
	})
}

func (s site) editCatalog(change func(*contract.Catalog)) {
	_, err := contract.Update(s.t.Context(), s.log.Client(), func(c *contract.Catalog) error {
		change(c)
		return nil
	})
	require.NoError(s.t, err)
}

// kill stops an instance, and leaves its entry in the catalog.
func (s site) kill(r *running) {
	before := s.catalog()
	require.NoError(s.t, r.stop())
	s.editCatalog(func(c *contract.Catalog) { *c = *before })
}

func (s site) statusText() (text string) {
	for _, f := range health.Describe(s.catalog()).Findings {
		text += f.Text + "\n"
	}
	return text
}

func (r *running) waitsFor(whom string) {
	r.t.Helper()
	time.Sleep(70 * time.Second) // longer than a lost database counts
	require.ErrorContains(r.t, r.Check(r.t.Context()), whom)
}

func TestAnotherDatabaseMustAgreeOnTheFunctions(t *testing.T) {
	inProduction(t, "", func(t *testing.T, a site, serving *running) {
		const refusal = "wallets.balance in different ways"
		b := a.emptied()
		b.planAndStartRefuse(refusal, onFundedLessFee, onSent)
		time.Sleep(time.Minute)
		b.refuses(refusal, onFundedLessFee, onSent)
		a.emptied().after(bank, funded{"a", 1})

		a.kill(serving)
		b.refuses("if that database is lost", onFundedLessFee, onSent)
		time.Sleep(time.Minute)
		b.after([]service.Event{onFundedLessFee, onSent}, funded{"a", 1})
	})
}

func TestASiteThatReturnsToAnotherFunctionIsReported(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, serving *running) {
		require.NoError(t, serving.stop())

		// All builds of a test have one executable, so only a declaration tells them apart.
		type unused struct{ ID string }
		onUnused := service.Apply("unused", func(*service.Writes, unused) {})
		a.emptied().in("b").start(onFundedLessFee, onSent, onUnused).put(funded{"a", 5})
		time.Sleep(time.Minute)

		require.Contains(t, a.planText(bank...), "their rows may differ")
		a.start(bank...).put(funded{"a", 1})
		time.Sleep(time.Minute)
		require.Contains(t, a.statusText(), "their rows may differ")
	})
}

func TestASecondDatabaseWithTheSameSiteIsReported(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		a.emptied().start(bank...).put(funded{"a", 1})
		require.NotContains(t, a.statusText(), "its own WALTZ_SITE", "it may replace a lost database, whose instances are still listed")

		time.Sleep(2 * time.Minute)

		require.Contains(t, a.statusText(), "its own WALTZ_SITE")
	})
}

func TestATakeoverWaitsForEachSite(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, serving *running) {
		b := a.emptied().in("b")
		b.start(bank...).put(funded{"a", 1})
		require.Regexp(t, `(?s)site "a" has .*site "b" has .*the takeover waits.*--db of each database`, b.fenced(1).planText(bank...))

		nextB := b.fenced(1).version(2).start(bank...)
		nextB.waitsFor(`site "a"`)
		require.Regexp(t, `site "b", the takeover waits, .* site "a"`, a.statusText())
		a.editCatalog(func(c *contract.Catalog) { c.Service("test").Databases = nil }) // as the last release does
		nextB.waitsFor(`site "a"`)
		serving.put(funded{"a", 1})

		a.fenced(1).version(2).start(bank...).put(funded{"a", 1})
		nextB.put(funded{"a", 1})
		require.NotContains(t, a.statusText(), "waits")
	})
}

func TestThePrintedRollbackBringsBackEverySite(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		b := a.emptied().in("b")
		lost := a.emptied().in("c")
		lost.after(bank, funded{"a", 1})
		b.start(bank...).put(funded{"a", 1})
		next := []*running{a.fenced(1).start(bank...), b.fenced(1).start(bank...)}
		for _, r := range next {
			r.put(funded{"a", 1})
		}
		rollBack := func(s site, withdrawn *running) []string {
			settle()
			out, err := s.operatorsFence().Move(t.Context(), servicedb.Move{Target: fence.Target{To: new(0)}})
			require.NoError(t, err)
			require.NoError(t, withdrawn.stop())
			s.after(bank, funded{"a", 1})
			return out.Warnings
		}

		require.Regexp(t, `site "a".*site "b".*--db of each database`, rollBack(a, next[0]))
		rollBack(b, next[1])
		rollBack(lost, lost.fenced(1).start(bank...))

		require.Equal(t, []string{"a|97", "b|110"}, lost.sql(allWallets))
	})
}

func TestWaitingReleasesDoNotHoldEachOtherUp(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		a.emptied().in("b").fenced(1).start(bank...).waitsFor(`site "a"`)

		a.fenced(2).after(bank, funded{"a", 1})
	})
}

func TestALostSiteDelaysATakeoverByAtMostAMinute(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, serving *running) {
		b := a.emptied().in("b")
		a.kill(serving)
		began := time.Now()

		b.after(bank, funded{"a", 1})
		require.Less(t, time.Since(began), 5*time.Second, "a start without a takeover waits for nobody")
		b.fenced(1).after(bank, funded{"a", 1})
		require.Less(t, time.Since(began), time.Minute)

		a.fenced(1).after(bank, funded{"a", 1})
		require.Equal(t, []string{"a|93", "b|110"}, a.sql(allWallets))
	})
}

func TestASiteWhoseDatabaseFailsStopsCounting(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		next := a.emptied().in("b").fenced(1).start(bank...)
		next.waitsFor(`site "a"`)

		a.execAll(`ALTER TABLE waltz_service_records RENAME TO gone`)

		next.put(funded{"a", 1})
	})
}

func TestALaptopNeitherStopsNorBlocksProduction(t *testing.T) {
	inProduction(t, "", func(t *testing.T, a site, serving *running) {
		extended := []service.Event{onBonus.OwnFields("Note"), onSent, onPenalized}
		require.Regexp(t, `(?s)lacks the kind "fined".*old instances: unknown`, a.emptied().planText(extended...))
		laptop := a.emptied().start(extended...)

		require.ErrorContains(t, laptop.tryPut(fundedNoted{"a", 1, 0, "hi"}), "lacks the field Note")
		require.ErrorIs(t, laptop.tryPut(penalized{"a", 1}), service.ErrIncompatible)
		require.Regexp(t, `(?s)may run effects.*on the unnamed database \w+ lacks`, a.statusText())
		serving.put(funded{"a", 1})

		a.start(extended...).put(fundedNoted{Wallet: "a", Amount: 1})
		require.NoError(t, serving.stop())
		laptop.put(penalized{"a", 1})
		a.fenced(1).after(extended, penalized{"a", 1})
	})
}

func TestASiteKeepsUnnamedDatabasesOut(t *testing.T) {
	inProduction(t, "", func(t *testing.T, a site, serving *running) {
		earlier := a.emptied()
		earlier.after(bank, funded{"a", 1})
		a.in("a b").refuses("WALTZ_SITE must have", bank...)

		a.in("a").fenced(1).after(bank, funded{"a", 1}) // the unnamed instance still runs
		_ = serving.stop()                              // it may have ended at the takeover
		a = a.fenced(1)
		a.emptied().planAndStartRefuse("set WALTZ_SITE", bank...)
		earlier.fenced(1).after(bank, funded{"a", 1})
		require.ErrorContains(t, service.Migrate(t.Context(), a.emptied().Options, bank...), "set WALTZ_SITE")

		a.version(2).start(bank...).put(funded{"a", 1})
		require.Regexp(t, `^In use: .* site "a" has .* Version 2, Fence 1.\nThe instance .* has no site.*\n$`, a.statusText(), "a forgotten setting keeps the name")
		a.emptied().in("a").after(bank, funded{"a", 1})
	})
}

func TestInstancesStoreALostIdentityAgain(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		const identity = `SELECT record ->> 'database' FROM waltz_service_records`
		before := a.sql(identity)
		require.Contains(t, before[0], `"site":"a"`)

		a.execAll(`UPDATE waltz_service_records SET record = json_remove(record, '$.database')`)
		time.Sleep(time.Minute)

		require.Equal(t, before, a.sql(identity))
	})
}

func TestADumpInAnotherSiteIsAnotherDatabase(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		dump := filepath.Join(t.TempDir(), "dump.db")
		a.execAll(`VACUUM INTO '` + dump + `'`)
		b := a.in("b").with(func(o *service.Options) { o.Database = sqlite.At(dump) })

		b.fenced(1).start(bank...).waitsFor(`site "a"`)
	})
}

func TestAnInstanceWithoutItsSiteRunsNoReactionOnADump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var charges atomic.Int64
		charging := append(slices.Clone(bank), service.Effect("charge", func(context.Context, string, funded) (any, error) {
			charges.Add(1)
			return nil, nil
		}))
		a := onSQLite(t, 1).in("a")
		require.NoError(t, a.start(charging...).stop())
		dump := filepath.Join(t.TempDir(), "dump.db")
		a.execAll(`VACUUM INTO '` + dump + `'`)

		onLaptop := a.in("").with(func(o *service.Options) { o.Database = sqlite.At(dump) })
		for version := 1; version <= 2; version++ {
			laptop := onLaptop.version(version).start(charging...)
			laptop.put(funded{"a", 1})
			settle()
			require.Zero(t, charges.Load())
			require.Contains(t, a.statusText(), "has no site, and uses a copy")
			require.NoError(t, laptop.stop())
		}

		// On the database itself, a forgotten site is only a risk.
		a.in("").version(2).start(charging...)
		settle()
		require.EqualValues(t, 2, charges.Load())
		require.Contains(t, a.statusText(), "has no site, but uses")
		require.NotContains(t, a.statusText(), "uses a copy")
	})
}

func TestAnInstanceWithoutItsSiteRecognizesItsDatabase(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		require.NoError(t, s.in("a").start(bank...).stop())
		require.Contains(t, s.sql(`SELECT record FROM waltz_service_records`)[0], `"places":[`)

		s.version(2).start(bank...).put(funded{"a", 1})

		require.Contains(t, s.statusText(), "has no site, but uses")
		require.NotContains(t, s.statusText(), "uses a copy")
	})
}

func TestAVersionWithItsOwnDatabaseReplacesOnlyItsSite(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		a.emptied().in("b").start(bank...).put(funded{"a", 1})
		next := a.successor().fenced(1)

		first := next.emptied().start(bank...)
		first.waitsFor(`site "b"`)
		next.emptied().in("b").start(bank...)

		first.put(funded{"a", 1})
	})
}

func TestAClockThatIsAheadRemovesNoDatabase(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		a.emptied().in("b").fenced(1).start(bank...).waitsFor(`site "a"`)
		c := a.catalog()
		ahead := contract.Resident{Build: &contract.Build{Service: "test"}, In: &contract.Database{}}

		c.SignOn(ahead.Build, "ahead", time.Now().Add(time.Hour))
		c.Ask(ahead, "ahead", time.Now().Add(time.Hour))

		require.Len(t, c.Protected(ahead), 2)
	})
}

func TestALoneDatabaseLeavesTheCatalogAlone(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		a.emptied().in("b").after(bank, funded{"a", 1})
		versionLater := func() int64 {
			time.Sleep(time.Minute)
			_, version, err := a.log.Client().Declarations(t.Context())
			require.NoError(t, err)
			return version
		}

		settled := versionLater()

		require.Equal(t, settled, versionLater())
	})
}
