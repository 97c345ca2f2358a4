package service_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

func stepsOf[K comparable, R any](r *running, table *service.Table[K, R], key K) (all []service.Step[R], _ error) {
	for step, err := range table.History(r.t.Context(), r.Service, key) {
		if err != nil {
			return all, err
		}
		all = append(all, step)
	}
	return all, nil
}

type (
	purseClosed struct{ Wallet string }
	purseLoaded funded
)

// savings is a bank whose deposits count double from fence 1 on. rename corrects the keys of a version.
func savings(fence int, rename func(string) string) []service.Event {
	deposit := func(factor int32) func(*service.Writes, funded) {
		return func(w *service.Writes, f funded) {
			wallets.Upsert(w, rename(f.Wallet), func(r *wallet) { r.Balance += factor * f.Amount })
		}
	}
	all := []service.Event{
		service.Apply("closed", func(w *service.Writes, c purseClosed) { wallets.Delete(w, rename(c.Wallet)) }, wallets),
		service.Apply("loaded", func(w *service.Writes, l purseLoaded) { deposit(1)(w, funded(l)) }, wallets).AcceptUnlocked(),
		service.Apply("funded", deposit(int32(1+fence)), wallets),
	}
	if fence > 0 {
		all = append(all, service.Before(1, deposit(1), wallets))
	}
	return all
}

// SQL reads the table after each event.
func TestEachStepEqualsWhatTheTableHeld(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testrun.Size(1, 3, 30)) {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			onAnySystem(t, 1, func(t *testing.T, s site) { checkHistories(s, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func checkHistories(s site, random *rand.Rand) {
	t := s.t
	keys := []string{"a", "A", "b", "B"}
	held := map[waltz.ID][]string{}
	letters := map[waltz.ID]string{}

	var r *running
	for fence := range 2 {
		r = s.fenced(fence).start(savings(fence, strings.Clone)...)
		r.put(purseClosed{"none"})
		for range 25 {
			key, amount := keys[random.IntN(len(keys))], 1+random.Int32N(99)
			data := fmt.Sprintf(`{"Wallet":%q,"Amount":%d}`, key, amount)
			id := waltz.ID(len(s.log.All(0)))
			switch random.IntN(8) {
			case 0:
				r.put(purseClosed{key})
			case 1:
				s.raw(0, "loaded", data)
			case 2: // it lacks the lock
				s.raw(0, "funded", data)
				r.put()
				s.discard(id)
				letters[id] = key
				soon(t, "the row is free", func() bool {
					return r.do(func(d *service.Decision) error { wallets.Has(d, key); return service.Unchanged() }) == nil
				})
			default:
				r.put(funded{key, amount})
			}
			r.put()
			held[id] = s.sql(allWallets)
		}
		if fence == 0 {
			require.NoError(t, r.stop())
		}
	}

	shown := map[waltz.ID]string{}
	for _, key := range keys {
		steps, err := stepsOf(r, wallets, key)
		require.NoError(t, err)
		for id, rows := range held {
			want, got := "", ""
			for _, row := range rows {
				if balance, is := strings.CutPrefix(row, key+"|"); is {
					want = balance
				}
			}
			for _, step := range steps {
				if step.DeadLetter {
					shown[step.Position.ID] = key
				}
				if step.Position.ID <= id && step.After == nil {
					got = ""
				} else if step.Position.ID <= id {
					got = fmt.Sprint(step.After.Balance)
				}
			}
			require.Equal(t, want, got, "%s at %d", key, id)
		}
	}
	require.Equal(t, letters, shown)
	require.NoError(t, r.stop())

	// The old events have locked "a", and now change "A".
	r = s.fenced(2).version(2).start(savings(1, strings.ToUpper)...)
	counted := 0
	for _, key := range []string{"A", "B"} {
		steps, err := stepsOf(r, wallets, key)
		require.NoError(t, err)
		counted += len(steps)
	}
	require.Len(t, held, counted)
}

func TestHistorySaysWhyItIsNotExact(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.raw(0, "loaded", `{"Wallet":"late","Amount":5}`)
	s.after(bank, funded{"edited", 1}, funded{"deleted", 1}, funded{"late", 1})
	s.changeByHand(`UPDATE wallets SET balance = 7 WHERE id = 'edited'`, `DELETE FROM wallets WHERE id = 'deleted'`, `INSERT INTO wallets VALUES ('added', 1)`)

	all := savings(0, strings.Clone)
	r := s.start(onFunded, onSent, all[0], all[1].FromNowOn())
	r.put(purseClosed{"late"}) // the table and the replay agree again

	for key, want := range map[string]string{"edited": "differs in balance", "deleted": "is missing", "added": "is surplus", "late": "at 0:0, a kind with FromNowOn"} {
		_, err := stepsOf(r, wallets, key)
		require.ErrorIs(t, err, service.ErrInexact)
		require.ErrorContains(t, err, want)
	}
}

func TestHistoryDoubtsOnlyWhatFromNowOnCanHaveAffected(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 2, func(t *testing.T, s site) {
		copies := service.NewTable[string, wallet]("copies")
		late := settingIn(wallets, copies).FromNowOn()
		s.after([]service.Event{settingIn(wallets)}, funded{"old", 1})
		s.after([]service.Event{late}, funded{"new", 2}, funded{"old", 3})
		r := s.start(late)

		for _, key := range []string{"old", "new"} {
			_, err := stepsOf(r, wallets, key)
			require.NoError(t, err, key)
		}
		_, err := stepsOf(r, copies, "new")
		require.NoError(t, err)
		_, err = stepsOf(r, copies, "old")
		require.ErrorContains(t, err, "a kind with FromNowOn", "the table never had the first step")
	})
}

func TestHistoryDoubtsOnlyTheRowsThatAreOlderThanAColumn(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	noted := service.NewTable[string, walletWithNote]("wallets")
	late := settingFrom(noted, func(f funded) (string, walletWithNote) { return f.Wallet, walletWithNote{f.Amount, &f.Wallet} }).FromNowOn()
	s.after([]service.Event{settingIn(wallets)}, funded{"old", 1})
	s.after([]service.Event{late}, funded{"new", 2}, funded{"old", 3})
	r := s.start(late)

	_, err := stepsOf(r, noted, "new")
	require.NoError(t, err)
	_, err = stepsOf(r, noted, "old")
	require.ErrorContains(t, err, "a kind with FromNowOn")

	// The last release drops what tells the two rows apart.
	require.NoError(t, r.stop())
	s.execAll(`UPDATE waltz_service_records SET record = replace(record, '"gap"', '"dropped"')`)
	_, err = stepsOf(s.start(late), noted, "old")
	require.ErrorContains(t, err, "a kind with FromNowOn")
}

func TestHistoryDoubtsAPolicyThatReorders(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.Tune = func(o *applier.Options) { o.Policy = applier.PolicyDeadLetter }
	r := s.start(bank...)
	r.put(funded{"a", 1})

	_, err := stepsOf(r, wallets, "a")
	require.ErrorIs(t, err, service.ErrInexact)
	require.ErrorContains(t, err, "overtake a dead letter")
}

func TestHistoryNamesCauses(t *testing.T) {
	t.Parallel()
	type (
		loanKey struct {
			Branch string
			Number int32
		}
		loan    struct{ Due *time.Time }
		loanSet struct {
			Key loanKey
			Due *time.Time
		}
		audited struct{}
	)
	loans := service.NewTable[loanKey, loan]("loans").PartitionBy(func(k loanKey) string { return k.Branch })
	byBranch := service.NewGroup(loans, "branch", func(k loanKey, _ loan) (string, bool) { return k.Branch, true }).PartitionBy(strings.Clone)
	key := loanKey{"north/1%", -7}
	kinds := []service.Event{
		service.Apply("set", func(w *service.Writes, l loanSet) { loans.Put(w, l.Key, loan{l.Due}) }, loans),
		service.Apply("audited", func(*service.Writes, audited) {}),
	}
	reset := func(d *service.Decision) error { return d.Put(loanSet{Key: key}) }
	all := append([]service.Event{
		service.At("expire", loans, "due", func(d *service.Decision, _ loanKey, _ loan) error { return reset(d) }),
		service.ForEach("check", byBranch, func(audited) string { return key.Branch }, func(d *service.Decision, _ audited, _ loanKey, _ loan) error { return reset(d) }),
	}, kinds...)

	s := onSQLite(t, 3).clocked()
	r := s.start(all...)
	r.put(loanSet{key, new(time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC))})
	s.outcomes("expire", 1)
	r.put(audited{})
	s.outcomes("check", 2)
	s.emptied().named("cards").after(kinds, loanSet{Key: key})
	_, err := service.Commit(t.Context(), s.Options, service.Correction{Kind: "set", JSON: []byte(`{"Key":{"Branch":"north/1%","Number":-7}}`)}, all...)
	require.NoError(t, err)

	var causes []string
	for step, err := range service.History(t.Context(), s.Options, service.HistoryQuery{Table: "loans", Key: []string{"north/1%", "-7"}}, all...) {
		require.NoError(t, err)
		require.Equal(t, step.Cause == "by hand", step.ByHand)
		causes = append(causes, step.Cause)
	}
	require.Regexp(t, `^decided by test; expire, due at 1999-01-01T00:00:00Z; check, after \d:\d+ audited; decided by cards; by hand$`, strings.Join(causes, "; "))
}

func TestHistoryOfAFollowedRowNeedsOnePartition(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 2)
	totals := service.NewTable[string, wallet]("totals")
	for i, name := range []string{"both", "one", "other", "both", "other", "one"} {
		s.raw(waltz.Partition(i%2), "funded", fmt.Sprintf(`{"Wallet":%q,"Amount":1}`, name))
	}
	r := s.start(service.Follow("funded", func(w *service.Writes, f funded) {
		totals.Upsert(w, f.Wallet, func(r *wallet) { r.Balance += f.Amount })
	}, totals))

	steps, err := stepsOf(r, totals, "one")
	require.NoError(t, err)
	require.Equal(t, []wallet{{1}, {2}}, []wallet{*steps[0].After, *steps[1].After})

	steps, err = stepsOf(r, totals, "both")
	require.ErrorContains(t, err, "have no order")
	require.Empty(t, steps)
}

func TestHistoryIsBoundedAndOnlyReads(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(bank...)
	r.put(funded{"a", 1}, funded{"a", 1})
	read := func(*service.Decision) error {
		_, err := stepsOf(r, wallets, "a")
		return err
	}
	require.ErrorContains(t, r.do(read), "a decision can't")

	var third error
	for range wallets.History(t.Context(), r.Service, "a") {
		for range wallets.History(t.Context(), r.Service, "a") {
			third = read(nil)
			break
		}
	}
	require.Equal(t, service.CodeUnavailable, r.CodeOf(third))
	require.NoError(t, read(nil))
	require.NoError(t, r.stop())

	s.raw(0, "funded", `{"Wallet":"a","Amount":1}`, waltz.LockName("wallets").Text("a"))
	before := s.everything()
	var pending []bool
	for step, err := range service.History(t.Context(), s.Options, service.HistoryQuery{Table: "wallets", Key: []string{"a"}}, bank...) {
		require.NoError(t, err)
		pending = append(pending, step.Pending)
	}
	require.Equal(t, []bool{false, false, true}, pending)
	require.Equal(t, before, s.everything())
}

func TestIgnoredKindWithoutLocksIsNotForgotten(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	all := savings(0, strings.Clone)
	s.raw(0, "loaded", `{"Wallet":"a","Amount":5}`)
	s.after(all, funded{"a", 1}, purseClosed{"a"})

	steps, err := stepsOf(s.start(all[0], service.Ignore("loaded"), all[2]), wallets, "a")
	require.ErrorIs(t, err, service.ErrInexact)
	require.Contains(t, steps[0].Doubt, "at 0:0, the program ignores a kind")
}
