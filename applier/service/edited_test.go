package service_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// findingsAt returns the texts of a plan's findings of one level.
func (s site) findingsAt(level string, events ...service.Event) string {
	s.t.Helper()
	plan, err := service.Plan(s.t.Context(), s.Options, events...)
	require.NoError(s.t, err)
	var texts []string
	for _, f := range plan.Findings {
		if f.Level == level {
			texts = append(texts, f.Text)
		}
	}
	return strings.Join(texts, "\n")
}

// functionsFit requires that neither a plan nor Open refuses a program.
func (s site) functionsFit(events ...service.Event) {
	s.t.Helper()
	require.Empty(s.t, s.findingsAt("refusal", events...))
	require.NoError(s.t, service.Migrate(s.t.Context(), s.Options, events...))
}

const eraseSamples = `UPDATE waltz_service_records SET record = json_remove(record, '$.functions')`

// sendingWithFee is onSent with a fee for some amounts.
func sendingWithFee(charged func(amount int32) bool) service.Event {
	return service.Apply("sent", func(w *service.Writes, s sent) {
		wallets.Update(w, s.From, func(r *wallet) {
			r.Balance -= s.Amount
			if charged(s.Amount) {
				r.Balance--
			}
		})
		wallets.Update(w, s.To, func(r *wallet) { r.Balance += s.Amount })
	}, wallets)
}

func TestAnEditedFunctionIsRefusedAfterTheFirstTransaction(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		old := s.start(signingUp(asTyped))
		old.put(signedUp{1, "A@x"})
		s.refuses("to keep the past: Fence: 1, and the old function in Before(1, ...)", signingUp(folded))
		s.fenced(1).refuses("to correct the past: Fence: 1, Version: 2", signingUp(folded))
		s.fenced(1).refuses("Before(1, ...) must have the function", signingUp(folded), service.Before(1, folded))
		s.version(2).refuses("must not decide together: use Fence: 1", signingUp(folded))

		old.put(signedUp{2, "a@x"})
		require.Equal(t, `the function or codec of the kind "signed.up" has changed: it names other rows for 1 of 2 transactions, first 0:0; `+
			`it refuses 1 of 2 transactions, first 0:1; it gives another result for 2 rows of the table addresses, first written by transaction 0:0
  to keep the past: Fence: 1, and the old function in Before(1, ...)
  to correct the past: Fence: 1, Version: 2; the rebuild would refuse 1 transaction, so also give Before(1, ...) a function that accepts every old transaction
  if the edited function has already served without a new Fence, only a new Version helps`, s.findingsAt("refusal", signingUp(folded)))
		require.Contains(t, s.version(2).fenced(1).findingsAt("refusal", signingUp(folded)), "refuses 1 of 2 transactions")
		require.Contains(t, s.fenced(1).findingsAt("change", signingUp(folded), service.Before(1, asTyped)), "its new function at the takeover")
		s.fenced(1).functionsFit(signingUp(folded), service.Before(1, asTyped))
		require.Empty(t, s.version(2).findingsAt("refusal", signingUp(asTyped)))
	})
}

func TestAnotherTypeOfAFieldIsNotBlamedOnFunctionsOrPeople(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 5}, funded{"b", 5}, sent{"a", "b", 1})
	type fundedAsText struct{ Wallet, Amount string }
	asText := service.Apply("funded", func(w *service.Writes, f fundedAsText) { wallets.Put(w, f.Wallet, wallet{}) }, wallets)

	plan := s.planText(asText, onSent)

	require.Contains(t, plan, "keep its type, and add another field")
	require.NotContains(t, plan, "by hand")
	require.NotContains(t, plan, "Fence: 1")
}

func TestAnEditIsRefusedAfterAKillBeforeTheFirstBatch(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{signingUp(asTyped)})
	s.emptied().after([]service.Event{signingUp(asTyped)}, signedUp{1, "A@x"})
	s.refuses("has changed", signingUp(folded))
	s.functionsFit(signingUp(asTyped))
}

// voidLast declares the last transaction of a kind void.
func (s site) voidLast(kind string) {
	s.t.Helper()
	for _, c := range slices.Backward(s.log.All(0)) {
		if c.Header == txn.HeaderOf(kind) {
			s.log.Append(0, void.Transaction(&c, kind, "a mistake", "an operator"))
			return
		}
	}
	require.Fail(s.t, "the log has no such transaction", kind)
}

func TestAVoidTransactionThatNobodyHasAppliedShowsNoEdit(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{signingUp(asTyped)})
	s.emptied().after([]service.Event{signingUp(asTyped)}, signedUp{1, "A@x"})

	s.voidLast("signed.up")

	s.functionsFit(signingUp(folded))
}

func TestAPlanPassesAVoidTransactionOfAWithdrawnRelease(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := []service.Event{signingUp(asTyped)}
	s.after(old, signedUp{1, "A@x"})
	s.fenced(1).after([]service.Event{signingUp(folded), service.Before(1, asTyped)}, signedUp{2, "B@x"})
	s.rollBack(fence.Terms{})

	s.voidLast("signed.up")

	lost := s.emptied()
	lost.functionsFit(old...)
	lost.after(old, signedUp{3, "C@x"})
}

func TestAPlanBlamesNoFunctionForAnAppliedVoidTransaction(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 5}, funded{"a", 7})
	s.voidLast("funded")
	s.after(bank)

	refusal := s.findingsAt("refusal", bank...)

	require.Contains(t, refusal, "which is void now")
	require.Contains(t, refusal, "Fence: 1, Version: 2")
	require.NotContains(t, refusal, "has changed")
	s.version(2).fenced(1).functionsFit(bank...)
}

func TestVerifyAndHistoryNameAnAppliedVoidTransaction(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 5}, funded{"a", 7})
	s.voidLast("funded")
	r := s.start(bank...)
	r.put()

	v := s.verified(bank...)
	_, err := stepsOf(r, wallets, "a")

	require.False(t, v.OK())
	require.Zero(t, v.DeadLetters)
	require.Contains(t, v.String(), "which is void now: raise Options.Version and Options.Fence")
	require.ErrorContains(t, err, "which is void now")
}

func TestANewVersionThatAcceptsMoreNeedsAFence(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{signingUp(asTyped)}, signedUp{1, "a"})
	replacing := signingUp(func(w *service.Writes, u signedUp) { addresses.Put(w, u.Address, addressOwner{u.User}) })
	s.version(2).refuses("disagrees with version 1", replacing)
	s.version(2).fenced(1).functionsFit(replacing)
	s.fenced(1).functionsFit(replacing) // the past has the same rows
}

func TestAWithdrawnFunctionNeedsBeforeOnlyInTheNextRelease(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	first := []service.Event{signingUp(asTyped)}
	s.after(first, signedUp{1, "A@x"})
	s.fenced(1).after([]service.Event{signingUp(folded), service.Before(1, asTyped)}, signedUp{2, "B@x"})
	s.rollBack(fence.Terms{})
	s.after(first, signedUp{3, "C@x"})
	s.functionsFit(first...)
	require.Contains(t, s.findingsAt("warning", first...), "Fence: 2, that release's function in Before(2, ...)")

	s.fenced(2).refuses("put its function in Before(2, ...), and the function before it in Before(1, ...)", first...)
	next := []service.Event{signingUp(asTyped), service.Before(1, asTyped), service.Before(2, folded)}
	s.fenced(2).functionsFit(next...)
	require.Empty(t, s.fenced(2).requireVerified(next...).Unchecked)
}

func TestARebuildDoesNotSilentlyChangeTheRowsOfAWithdrawnRelease(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := []service.Event{signingUp(asTyped)}
	withdrawn := []service.Event{signingUp(folded), service.Before(1, asTyped)}
	s.after(old, signedUp{1, "A@x"})
	s.fenced(1).after(withdrawn, signedUp{2, "B@x"})
	s.rollBack(fence.Terms{})
	s.after(old, signedUp{3, "C@x"})

	s.version(2).refuses("to correct the past: Fence: 2, Version: 2", old...)
	next := s.version(2).fenced(2)
	require.Contains(t, next.findingsAt("change", old...), "the past changes")
	require.NotContains(t, next.findingsAt("change", signingUp(asTyped), service.Before(1, asTyped), service.Before(2, folded)), "the past changes")

	const remedy = "run it until the tables have caught up"
	lost := s.emptied()
	require.Contains(t, lost.findingsAt("refusal", old...), remedy)
	stopped, err := lost.try(old...)
	if err == nil {
		err = stopped.ends()
	}
	require.ErrorContains(t, err, remedy)
	lost.fenced(1).after(withdrawn)
	lost.functionsFit(old...)
	const query = `SELECT id FROM addresses ORDER BY id`
	require.Equal(t, s.sql(query), lost.sql(query))
	lost.after(old, signedUp{4, "D@x"})
}

func TestAPlanHasTheFenceThatAnEditedFunctionNeeds(t *testing.T) {
	t.Parallel()
	requireFence := func(s site, want int) {
		t.Helper()
		plan, err := service.Plan(t.Context(), s.Options, signingUp(folded))
		require.NoError(t, err)
		require.Equal(t, service.Edit{Fence: want}, plan.Edit, plan)
		require.Contains(t, plan.String(), fmt.Sprintf("Fence: %d, and the old function in Before(%[1]d, ...)", want))
		for _, f := range plan.Findings {
			require.True(t, f.Level != "refusal" || f.Edit == plan.Edit, f)
		}
		require.Empty(t, s.fenced(want).findingsAt("refusal", signingUp(folded), service.Before(want, asTyped)))
	}
	s := onSQLite(t, 1)
	unedited := []service.Event{signingUp(asTyped)}
	s.after(unedited, signedUp{1, "A@x"})
	requireFence(s, 1)
	s.fenced(1).after(unedited, signedUp{2, "B@x"})
	requireFence(s, 2) // the fence refuses this release, too
	s.rollBack(fence.Terms{})
	s.fenced(2).after(unedited, signedUp{3, "C@x"})
	requireFence(s.fenced(2), 3)

	s = onSQLite(t, 1)
	s.fenced(1).after(unedited, signedUp{1, "A@x"}) // only the withdrawn release uses the kind
	s.rollBack(fence.Terms{})
	require.NoError(t, s.fenced(2).start(unedited...).do(func(*service.Decision) error { return service.Unchanged() }))
	requireFence(s.fenced(2), 3)
}

func TestSamplesCoverARareBranchAndAPlanCoversAll(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	values := []any{funded{"a", 1_000_000}, funded{"b", 1}, funded{"c", 1}}
	for amount := range int32(50) {
		values = append(values, sent{"a", "b", amount})
	}
	s.after(bank, append(values, sent{"a", "b", 70_000}, sent{"a", "b", 1})...)
	s.refuses(`kind "sent" has changed`, onFunded, sendingWithFee(func(n int32) bool { return n > 1000 }))

	refusal := s.findingsAt("refusal", onFunded, sendingWithFee(func(n int32) bool { return n == 42 }))
	require.Contains(t, refusal, `"sent" has changed, or rows were changed by hand: the function gives another result for 1 row of the table wallets, first written by transaction 0:3`)
	require.NotContains(t, refusal, "funded")
}

func TestChangesByHandRefuseNoProgram(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 1})
	s.changeByHand(`UPDATE wallets SET balance = 7`, `INSERT INTO wallets (id, balance) VALUES ('x', 1)`, `CREATE UNIQUE INDEX mine ON wallets (balance)`)
	s.functionsFit(bank...)
	warnings := s.findingsAt("warning", bank...)
	require.Contains(t, warnings, "changed 2 rows of the table wallets by hand")
	require.Contains(t, warnings, `the unique index "mine"`)
	require.Contains(t, s.findingsAt("unchecked", bank...), `"sent": the tables have no such transaction`)
}

func TestAnExistingServiceGetsSamplesWithoutATransaction(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(bank, funded{"a", 5}, funded{"b", 5}, sent{"a", "b", 1})
	s.changeByHand(eraseSamples)
	s.start(bank...)
	soon(t, "there are samples", func() bool { return strings.Contains(s.sql(`SELECT record FROM waltz_service_records`)[0], `"builds"`) })
	s.refuses(`kind "sent" has changed`, onFunded, sendingWithFee(func(int32) bool { return true }))
}

// adjustingCodec reads JSON, and then changes or refuses the value.
type adjustingCodec struct {
	waltz.Codec[funded]
	adjust func(*funded) error
}

func (c *adjustingCodec) Decode(data []byte, f *funded) error {
	if err := c.Codec.Decode(data, f); err != nil {
		return err
	}
	return c.adjust(f)
}

func TestAChangedCodecIsNoticed(t *testing.T) {
	t.Parallel()
	reading := func(adjust func(*funded) error) service.Event {
		kind := waltz.NewKind[funded]("funded")
		kind.Codec = &adjustingCodec{waltz.JSON[funded](), adjust}
		return service.ApplyKind(kind, func(w *service.Writes, f funded) { wallets.Put(w, f.Wallet, wallet{f.Amount}) }, wallets)
	}
	s := onSQLite(t, 1)
	s.after([]service.Event{reading(func(*funded) error { return nil })}, funded{"a", 5}, funded{"a", 50})
	s.refuses(`codec of the kind "funded" has changed`, reading(func(f *funded) error {
		f.Amount *= 100
		return nil
	}))
	strict := reading(func(f *funded) error {
		if f.Amount > 9 {
			return errors.New("too large")
		}
		return nil
	})
	require.Contains(t, s.findingsAt("refusal", strict), "restore the codec")
	require.Equal(t, []service.VerifiedKind{{Name: "funded", Transactions: 2, Undecodable: 1, First: "0:1"}}, s.verified(strict).Kinds)

	s.after([]service.Event{reading(func(*funded) error { return nil }), onSent}, funded{"b", 50}, funded{"c", 50}, sent{"b", "c", 1})
	require.NotContains(t, s.planText(strict, onSent), "by hand", "the rows differ only because the replay lacks transactions")
}

func TestSamplesOfEqualTransactionsHaveNothingInCommon(t *testing.T) {
	t.Parallel()
	var stored []string
	for range 2 {
		s := onSQLite(t, 1)
		s.after([]service.Event{onNotedCards}, notedDrawn{Card: "ada@example.com", Note: new("private")})
		require.NotZero(t, s.log.All(0)[0].RequestID())
		stored = append(stored, s.sql(`SELECT json_extract(record, '$.functions.samples') FROM waltz_service_records`)...)
	}
	require.Regexp(t, `^\[(\{"\d+":\["0 [0-9a-f]{6} [\w-]{24} 0:0@0"\]\} ?){2}\]$`, fmt.Sprint(stored))
	require.NotEqual(t, stored[0], stored[1])
}
