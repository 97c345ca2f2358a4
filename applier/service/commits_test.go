package service_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

func committing(events []service.Event, kinds ...string) []service.Event {
	return append(slices.Clone(events), service.Commits(kinds...))
}

// bankWithLargeSums is the bank, with a private table that few transactions change.
func bankWithLargeSums() []service.Event {
	large := service.NewTable[string, wallet]("large")
	return []service.Event{onSent, service.Apply("funded", func(w *service.Writes, f funded) {
		plainFunding(w, f)
		if f.Amount > 1000 {
			large.Put(w, f.Wallet, wallet{f.Amount})
		}
	}, wallets, large)}
}

func TestAServiceIsHeldToItsCommits(t *testing.T) {
	box := service.NewSandbox(committing(bank)...)
	require.NoError(t, box.Given(funded{"a", 1}))
	_, err := box.When(func(d *service.Decision) error { return d.Put(funded{"a", 1}) })
	require.ErrorContains(t, err, "add it to Commits")

	require.ErrorContains(t, service.NewSandbox(committing(bank, "found")...).Given(), "is not declared")
	follow := service.Follow("sent", func(*service.Writes, sent) {})
	require.ErrorContains(t, service.NewSandbox(onSent, follow, service.Commits("sent")).Given(), "has a Follow")

	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		events := committing(committing(bank, "funded"))
		s.after(events, funded{"a", 1})

		_, err := service.Commit(t.Context(), s.Options, service.Correction{Kind: "sent", JSON: []byte(`{}`)}, events...)
		require.ErrorContains(t, err, `commits no kind "sent"`)
	})
}

func TestListsOfCommitsReplaceTheGuesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner := onSQLite(t, 1).named("owner")
		late := owner.emptied().named("late")
		owner.start(committing(bankWithLargeSums(), "funded")...).put(funded{"a", 1})
		settle()

		// An earlier release of Waltz drops the details, and the running instance publishes them again.
		owner.editCatalog(func(c *contract.Catalog) {
			c.Services[0].Builds[0].Detailed = false
			c.Services[0].Builds[0].ListsCommits = false
		})
		time.Sleep(time.Minute)

		guesses := late.findingsAt("warning", onFunded, onSent, onPenalized)
		require.Contains(t, guesses, `if "late" commits "fined", or "late" commits "funded": list`)
		require.NotContains(t, strings.TrimSpace(guesses), "\n")
		require.Empty(t, late.findingsAt("warning", committing(bank, "sent")...))
		require.Empty(t, late.findingsAt("refusal", committing(bank, "sent")...))
		late.planAndStartRefuse(`to the table large, whose locks "late" does not take`, committing(bank, "funded")...)
		late.planAndStartRefuse("in different ways", onFundedLessFee, onSent, service.Commits())

		// What was tolerated as a guess is refused once it is declared.
		late.after(bank, sent{"a", "a", 1})
		late.version(2).planAndStartRefuse("to the table large", committing(bank, "funded")...)
	})
}

func TestAFormerWriterStopsCounting(t *testing.T) {
	teams(t, func(t *testing.T, ours, theirs site, _ *running) {
		theirs.version(2).planAndStartRefuse("a Commits without it", bankWithLargeSums()...)

		ours.after(committing(bank, "sent"), sent{"a", "b", 1})
		require.Empty(t, ours.findingsAt("warning", committing(bank, "sent")...))
		theirs.version(2).start(bankWithLargeSums()...).put(funded{"a", 2000})

		ours.planAndStartRefuse("to the table large", bank...)
	})
}

func TestThePastOfAFormerWriterStillCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours := onSQLite(t, 1)
		noted := notedBank(notedWallets(), unedited) // so only its transactions show that "sent" changes a shared column
		ours.after(noted, funded{"a", 2000}, funded{"b", 1}, sent{"a", "b", 1})
		ours.start(committing(noted)...)
		settle()
		late := ours.emptied().named("late")

		late.planAndStartRefuse(`skips the kind "sent"`, onFunded, service.Ignore("sent"), service.Commits())

		events := committing(bankWithLargeSums(), "funded")
		require.Contains(t, late.findingsAt("refusal", events...), "AcceptUnlocked")
		events[1] = events[1].AcceptUnlocked()
		late.after(events, funded{"b", 3000})
		require.Equal(t, []string{"a", "b"}, late.sql(`SELECT id FROM large ORDER BY id`))
	})
}

func TestAFurtherWriterFillsTheFieldsThatOthersRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := onSQLite(t, 1)
		first.after([]service.Event{service.Apply("funded", func(*service.Writes, funded) {})}, funded{"a", 1})
		first.emptied().named("follower").start(service.Follow("funded", plainFunding, wallets))
		settle()

		type slim struct{ Wallet string }
		first.emptied().named("second").planAndStartRefuse(`"follower" reads zero for the field Amount`,
			service.Apply("funded", func(*service.Writes, slim) {}), service.Commits("funded"))
	})
}

func TestAKindForOwnColumnsNeedsNoOtherTeam(t *testing.T) {
	type annotated struct {
		Wallet, Note string
		Amount       int32
	}
	table := notedWallets().OwnColumns("note")
	events := append(notedBank(table, unedited), service.Apply("annotated", func(w *service.Writes, a annotated) {
		table.Upsert(w, a.Wallet, func(r *notedWallet) { *r = notedWallet{r.Balance + a.Amount, a.Note} })
	}, table).OwnColumnsOnly())
	require.ErrorContains(t, service.NewSandbox(onFunded.OwnColumnsOnly()).Given(), "name them in OwnColumns")

	teams(t, func(t *testing.T, ours, theirs site, they *running) {
		we := ours.version(2).start(events...)
		we.put(annotated{"a", "hi", 0})
		require.ErrorContains(t, we.tryPut(annotated{"a", "hi", 1}), "changes wallets.balance")
		require.ErrorContains(t, we.tryPut(annotated{"new", "hi", 0}), "changes wallets.id")
		they.put(funded{"a", 1})
		require.Empty(t, theirs.findingsAt("warning", bank...))
		ours.version(2).requireVerified(events...)

		// The log alone says that the others may skip it.
		require.NoError(t, we.stop())
		ours.editCatalog(func(c *contract.Catalog) { c.Services = nil })
		theirs.requireVerified(bank...)
		theirs.version(2).after(bank, funded{"a", 1})
		theirs.emptied().named("late").after(bank, funded{"a", 1})
	})
}

func TestPlanNamesACommittedKindThatCommitsLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after(bank, funded{"a", 1})

		require.Contains(t, s.findingsAt("warning", committing(bank, "sent")...), `has been committing the kind "funded"`)
		require.Empty(t, s.findingsAt("warning", committing(bank, "funded")...), "nobody has committed the other kind")

		s.after(committing(bank, "sent"), sent{"a", "a", 1})
		require.Empty(t, s.findingsAt("warning", committing(bank, "sent")...), "the service has given the kind up")
	})
}
