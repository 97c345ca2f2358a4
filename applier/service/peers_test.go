package service_test

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// teams runs a test with two services that have the bank, and have both used it.
func teams(t *testing.T, test func(t *testing.T, ours, theirs site, they *running)) {
	synctest.Test(t, func(t *testing.T) {
		ours := onSQLite(t, 1).named("ours")
		theirs := ours.emptied().named("theirs")
		they := theirs.start(bank...)
		they.put(funded{"a", 100}, funded{"b", 100}, sent{"a", "b", 10})
		ours.after(bank, funded{"c", 5})
		settle()

		test(t, ours, theirs, they)

		they.put(funded{"a", 1})
		require.Empty(t, theirs.sql(`SELECT transaction_id FROM waltz_dead_letters`))
	})
}

func (s site) catalog() *contract.Catalog {
	c, err := contract.Load(s.t.Context(), s.log.Client())
	require.NoError(s.t, err)
	return c
}

func (s site) retire(name string) {
	_, err := contract.Update(s.t.Context(), s.log.Client(), func(c *contract.Catalog) error {
		c.Retire(name)
		return nil
	})
	require.NoError(s.t, err)
}

func (s site) planAndStartRefuse(want string, events ...service.Event) {
	s.t.Helper()
	require.Contains(s.t, s.findingsAt("refusal", events...), want)
	s.refuses(want, events...)
}

type (
	penalized   funded
	fundedNoted struct {
		Wallet string
		Amount int32
		Bonus  int32  `json:",omitzero"`
		Note   string `json:",omitzero"`
	}
	notedWallet struct {
		Balance int32
		Note    string
	}
)

func funding(amount func(funded) int32) func(*service.Writes, funded) {
	return func(w *service.Writes, f funded) {
		wallets.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += amount(f) })
	}
}

var (
	plainFunding    = funding(func(f funded) int32 { return f.Amount })
	onFundedLessFee = service.Apply("funded", funding(func(f funded) int32 { return f.Amount - 1 }), wallets)
	onPenalized     = service.Apply("fined", func(w *service.Writes, f penalized) { plainFunding(w, funded{f.Wallet, -f.Amount}) }, wallets)
	onBonus         = service.Apply("funded", func(w *service.Writes, f fundedNoted) { plainFunding(w, funded{f.Wallet, f.Amount + f.Bonus}) }, wallets)
)

// notedBank is the bank with a further column. edit completes the function of funded.
func notedBank(table *service.Table[string, notedWallet], edit func(*notedWallet)) []service.Event {
	return []service.Event{
		service.Apply("funded", notedFunding(table, edit), table),
		service.Apply("sent", func(w *service.Writes, s sent) {
			table.Update(w, s.From, func(r *notedWallet) { r.Balance -= s.Amount })
			table.Update(w, s.To, func(r *notedWallet) { r.Balance += s.Amount })
		}, table),
	}
}

func notedFunding(table *service.Table[string, notedWallet], edit func(*notedWallet)) func(*service.Writes, funded) {
	return func(w *service.Writes, f funded) {
		table.Upsert(w, f.Wallet, func(r *notedWallet) {
			r.Balance += f.Amount
			edit(r)
		})
	}
}

func notedWallets() *service.Table[string, notedWallet] {
	return service.NewTable[string, notedWallet]("wallets")
}

func unedited(*notedWallet) {}

func TestASharedRuleIsNotEdited(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, _ *running) {
		ours.fenced(1).planAndStartRefuse(`has a Before(1) for the kind "funded" that concerns the shared column wallets.balance, and "theirs"`,
			onFundedLessFee, onSent, service.Before(1, plainFunding))
		ours.version(2).planAndStartRefuse("compute the shared column wallets.balance in different ways", onFundedLessFee, onSent)
		require.NotContains(t, ours.fenced(1).findingsAt("refusal", onFundedLessFee, onSent), "to keep the past")
		ours.version(2).planAndStartRefuse(`"ours" skips the kind "sent"`, onFunded, service.Ignore("sent"))
	})
}

func TestAReplayShowsWhichColumnsAnEditConcerns(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, they *running) {
		for range 40 {
			they.put(funded{"rich", 100})
		}
		table := notedWallets()
		before := service.Before(1, notedFunding(table, unedited))
		ours.version(2).after(notedBank(table, unedited), funded{"c", 1})

		capped := notedBank(table, func(r *notedWallet) { r.Balance = min(r.Balance, 3000) }) // no sample gets that far
		ours.version(2).fenced(1).planAndStartRefuse("wallets.balance in different ways, for transactions that the log has", append(capped, before)...)
		ours.version(3).fenced(1).planAndStartRefuse("wallets.balance in different ways", capped...)

		require.Contains(t, ours.version(2).fenced(1).findingsAt("refusal", capped...), `only for columns that the service "theirs" lacks`)

		noted := notedBank(table, func(r *notedWallet) { r.Note = "funded" })
		ours.version(2).fenced(1).after(append(noted, before), funded{"c", 1})
	})
}

func TestANewVersionRepairsASharedRowThatWasChangedByHand(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, _ *running) {
		ours.execAll(`UPDATE wallets SET balance = 7 WHERE id = 'b'`)

		require.Contains(t, ours.version(2).findingsAt("warning", bank...), "repairs rows that were changed by hand")
		ours.version(2).after(bank, sent{"b", "a", 100})
	})
}

func TestALateServiceDoesNotShareAColumnWithABefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := onSQLite(t, 1)
		edited := []service.Event{onFundedLessFee, service.Before(1, plainFunding)}
		first.after([]service.Event{onFunded}, funded{"a", 100})
		first.fenced(1).after(edited, funded{"a", 100})

		late := first.emptied().named("late")
		late.fenced(1).planAndStartRefuse("has a Before(1)", edited...)
		late.planAndStartRefuse(`"test" has a Before(1)`, onFundedLessFee)

		first.fenced(2).version(2).after(edited[:1], funded{"a", 100})
		late.after(edited[:1], funded{"a", 100})
		require.Equal(t, []string{"a|396"}, late.sql(allWallets))

		late.retire("late")
		first.fenced(3).version(3).after([]service.Event{onFunded}, funded{"a", 100})
		late.fenced(1).version(2).after([]service.Event{onFunded}, funded{"a", 100})
		require.NotEmpty(t, late.catalog().Rollback("late", &fence.Terms{}), "the old rule must not return")
	})
}

func TestColumnsThatHaveAlwaysDifferedOnlyWarn(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, they *running) {
		third := ours.emptied().named("third")
		odd := []service.Event{onFundedLessFee, service.Ignore("sent")}

		require.Contains(t, third.findingsAt("warning", odd...), "wallets.balance in different ways")
		third.after(odd, funded{"a", 1})
		third.version(2).fenced(1).after(odd, funded{"a", 1})
		ours.version(2).after(bank, sent{"a", "b", 1})
		they.put(sent{"a", "b", 1})
		require.NotEmpty(t, ours.catalog().Conflicts())

		third.retire("third")
		third.version(2).fenced(1).after(odd, funded{"a", 1})

		intended := notedBank(notedWallets().OwnColumns("balance"), func(r *notedWallet) { r.Balance *= 2 })
		third.version(3).fenced(2).after(intended, funded{"a", 1})
		require.Empty(t, ours.catalog().Conflicts())
	})
}

func TestATransactionWaitsForAllBuildsThatNeedIt(t *testing.T) {
	teams(t, func(t *testing.T, ours, theirs site, they *running) {
		fine := service.Then("fine", 0, func(d *service.Decision, s sent) error { return d.Put(penalized{s.From, 3}) })
		withFines := []service.Event{onFunded, onSent, onPenalized}
		we := ours.start(onFunded, onSent, onPenalized, fine)
		we.put(sent{"a", "b", 1})

		handler := service.Handle(we.Service, func(d *service.Decision, f penalized) error { return d.Put(f) })
		answer := send(handler, "POST /", `{"Wallet":"a","Amount":1}`)
		require.Regexp(t, `^503 .*nothing was done: the service .*theirs.* lacks the kind .*fined`, answer)
		require.Len(t, ours.catalog().Waits(), 1)
		theirs.planAndStartRefuse(`"theirs" skips the kind "fined"`, onFunded, onSent, service.Ignore("fined"))

		canary := theirs.start(withFines...)
		time.Sleep(3 * time.Minute)
		require.ErrorIs(t, we.tryPut(penalized{"a", 1}), service.ErrIncompatible, "the old build still runs")
		require.NoError(t, canary.stop())
		require.NoError(t, they.stop())
		require.ErrorIs(t, we.tryPut(penalized{"a", 1}), service.ErrIncompatible, "a stopped service counts")

		they.Service = theirs.start(withFines...).Service
		time.Sleep(time.Minute)
		require.Contains(t, theirs.sql(allWallets), "a|86", "the task has waited")
		require.Empty(t, ours.catalog().Waits())
		theirs.emptied().planAndStartRefuse(`"theirs" lacks the kind "fined"`, bank...)
	})
}

func TestAKilledBuildStopsCounting(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, _ *running) {
		_, err := contract.Update(t.Context(), ours.log.Client(), func(c *contract.Catalog) error {
			c.SignOn(&contract.Build{Service: "theirs", ID: "canary", Served: true}, "killed", time.Now())
			c.SignOn(&contract.Build{Service: "never served"}, "killed", time.Now())
			return nil
		})
		require.NoError(t, err)
		require.Len(t, ours.catalog().Others("ours"), 3)

		time.Sleep(time.Minute)

		left := ours.catalog().Others("ours")
		require.Len(t, left, 1)
		require.NotEqual(t, "canary", left[0].ID)
	})
}

func TestOwnFieldsNeedNoOtherTeam(t *testing.T) {
	teams(t, func(t *testing.T, ours, theirs site, they *running) {
		we := ours.start(onBonus, onSent)
		we.put(fundedNoted{Wallet: "a", Amount: 1})
		require.ErrorContains(t, we.tryPut(fundedNoted{"a", 1, 0, "hi"}), `"theirs" lacks the field Note`)
		require.NoError(t, we.stop())

		ours.refuses(`names "note"`, onBonus.OwnFields("note"), onSent)
		we = ours.start(onBonus.OwnFields("Note", "Bonus"), onSent)
		we.put(fundedNoted{"a", 1, 0, "hi"})
		require.ErrorContains(t, we.tryPut(fundedNoted{"a", 1, 5, "hi"}), `skips the field Bonus of the kind "funded", with which "ours" changes the shared column wallets.balance`)

		they.put()
		require.Equal(t, ours.sql(allWallets), theirs.sql(allWallets))
		require.Empty(t, they.logged())

		require.NoError(t, we.stop())
		ours.retire("ours")
		theirs.version(2).after(bank, funded{"a", 1}) // a rebuild needs only the log
	})
}

func TestAnIgnoredFieldDecidesNoSharedColumn(t *testing.T) {
	teams(t, func(t *testing.T, ours, theirs site, they *running) {
		ours.after([]service.Event{onFunded.Ignoring("*"), onSent}, funded{"a", 1})
		require.NoError(t, they.stop())
		next := theirs.start(onBonus, onSent)

		require.ErrorContains(t, next.tryPut(fundedNoted{"a", 1, 5, ""}), `"ours" skips the field Bonus`)
		newcomer := ours.emptied().named("third").start(onBonus, onSent)
		require.ErrorContains(t, newcomer.tryPut(fundedNoted{"a", 1, 5, ""}), `"ours" skips the field Bonus`)

		require.NoError(t, next.stop())
		they.Service = theirs.start(bank...).Service
	})
}

func TestAFollowBesideAnApply(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, they *running) {
		spent := service.NewTable[string, wallet]("spent")
		spend := func(w *service.Writes, s sent) { spent.Upsert(w, s.From, func(r *wallet) { r.Balance += s.Amount }) }
		ours.version(2).planAndStartRefuse(`to the table spent, whose locks "theirs" does not take`, onFunded, service.Apply("sent", spend, wallets, spent))

		events := []service.Event{service.Follow("sent", spend, spent), onFunded, onSent}
		we := ours.version(2).start(events...)
		we.put(funded{"a", 1})
		they.put(sent{"a", "b", 5})

		total, err := spent.Get(t.Context(), we.Service, "a")
		require.NoError(t, err)
		require.EqualValues(t, 15, total.Balance)
		require.NoError(t, we.do(func(d *service.Decision) error { return putIf(d, rowOf(d, wallets, "a").Balance == 86, funded{"a", 1}) }))
		require.ErrorContains(t, we.do(func(d *service.Decision) error { return putIf(d, spent.Has(d, "a"), funded{"a", 1}) }), "without locks")
		require.ErrorContains(t, we.tryPut(sent{"a", "b", 1}), "has a Follow")
		own := service.Follow("funded", func(*service.Writes, funded) {})
		require.Contains(t, ours.version(2).findingsAt("warning", append(events, own)...), `has appended the kind "funded"`)
		ours.version(2).requireVerified(events...)
		require.NoError(t, service.NewSandbox(events...).Given(funded{"a", 1}, sent{"a", "a", 1}))
	})
}

func TestAnIndexNeedsOnlyTheWritersThatChangeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours := onSQLite(t, 1).named("ours")
		unique := notedWallets()
		service.NewUnique(unique, "name", func(key string, _ notedWallet) (string, bool) { return strings.ToLower(key), true })
		we := ours.start(notedBank(unique, unedited)...)
		we.put(funded{"a", 100}, funded{"b", 100})
		they := ours.emptied().named("theirs").start(bank...)
		they.put(sent{"a", "b", 1})
		settle()

		require.ErrorContains(t, they.tryPut(funded{"A", 1}), `"ours" has the index wallets.name`)
		ours.version(2).after(notedBank(unique, unedited), funded{"a", 1})

		grouped := notedWallets()
		service.NewGroup(grouped, "overdrawn", func(_ string, r notedWallet) (bool, bool) { return true, r.Balance < 0 })
		ours.version(3).fenced(1).planAndStartRefuse(`wallets.overdrawn, whose locks "theirs" does not take`, notedBank(grouped, unedited)...)
	})
}

func TestOfTwoNewcomersWithOneNameTheSecondIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := onSQLite(t, 1)
		opened, err := service.Open(t.Context(), first.emptied().named("second").Options, onPenalized)
		require.NoError(t, err)
		first.start(onFunded)
		settle()

		require.ErrorContains(t, opened.Run(t.Context()), "both have a table wallets")
		require.Nil(t, first.catalog().Service("second"))

		loans := service.NewTable[string, wallet]("loans")
		homonym := service.Apply("funded", func(w *service.Writes, f funded) { loans.Put(w, f.Wallet, wallet{f.Amount}) }, loans)
		first.emptied().named("third").planAndStartRefuse(`both have the kind "funded"`, homonym)

		numbered := service.NewTable[int32, wallet]("wallets")
		otherKey := service.Apply("funded", func(w *service.Writes, f funded) { numbered.Put(w, f.Amount, wallet{}) }, numbered)
		first.emptied().named("fourth").planAndStartRefuse("lock or place the rows of wallets in different ways", otherKey)
	})
}

func TestARetryDoesNotWaiveALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		r := s.start(onFunded)
		r.put(funded{"a", 1000})
		s.raw(0, "funded", `{"Wallet":"a","Amount":-5000}`)
		r.put()

		s.retry(1)
		settle()

		require.Equal(t, []string{"a|1000"}, s.sql(allWallets))
		require.Equal(t, []string{"dead"}, s.sql(`SELECT state FROM waltz_dead_letters`))
		require.Contains(t, s.version(2).findingsAt("warning", onFunded), "0:1 would become a dead letter")
		require.Contains(t, s.emptied().named("new").findingsAt("refusal", onFunded), "0:1 would become a dead letter")
	})
}

func TestTwoOwnFieldsDecideNoSharedColumnTogether(t *testing.T) {
	teams(t, func(t *testing.T, ours, _ site, _ *running) {
		either := service.Apply("funded", func(w *service.Writes, f fundedNoted) {
			if f.Bonus != 0 || f.Note != "" {
				f.Amount++
			}
			plainFunding(w, funded{f.Wallet, f.Amount})
		}, wallets)
		we := ours.start(either.OwnFields("Bonus", "Note"), onSent)

		require.ErrorIs(t, we.tryPut(fundedNoted{"a", 1, 1, "hi"}), service.ErrIncompatible)
	})
}

func TestAnOwnFieldDoesNotStopAServiceThatHasDeclaredItOnce(t *testing.T) {
	teams(t, func(t *testing.T, ours, theirs site, they *running) {
		require.NoError(t, theirs.start(onBonus, onSent).stop())

		ours.after([]service.Event{onBonus.OwnFields("Note"), onSent}, fundedNoted{"a", 1, 0, "hi"})

		require.NoError(t, they.CatchUp(t.Context()))
	})
}

func TestServicesThatFitInUnusualWaysWorkTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type loose struct{ Amount json.Number }
		s := onSQLite(t, 2)
		s.emptied().named("reader").start(service.Follow("funded", func(*service.Writes, loose) {}))
		s.emptied().named("elsewhere").only(1).start(onPenalized)
		settle()

		s.only(0).after(bank, funded{"a", 1})

		require.Len(t, s.catalog().Services, 3)
	})
}
