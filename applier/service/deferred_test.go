package service_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The serving release's own transactions would be the first use of these changes.
func TestAReleaseThatNeverServesLocksNobodyOut(t *testing.T) {
	t.Parallel()
	type events = []service.Event
	noted := settingFrom(service.NewTable[string, walletWithNote]("wallets"), func(f funded) (string, walletWithNote) {
		return f.Wallet, walletWithNote{f.Amount, &f.Wallet}
	})
	for name, c := range map[string]struct {
		next  service.Event
		query string // the wallets that the new release has written
	}{
		"table":   {settingIn(wallets, service.NewTable[string, wallet]("copies")).FromNowOn(), "SELECT balance FROM copies"},
		"column":  {noted.FromNowOn(), "SELECT balance FROM wallets WHERE note IS NOT NULL"},
		"ignored": {service.Ignore("funded"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "table" {
				testrun.Long(t)
			}
			t.Parallel()
			s := onSQLite(t, 1).forReportDeploys()
			serving := append(shopWith(inBills), settingIn(wallets).AcceptUnlocked())
			old := s.start(serving...)
			old.put(funded{"a", 1}, clientSet{1, "no number"})

			right := append(shopWith(inBills), c.next)
			require.NoError(t, service.Migrate(t.Context(), s.Options, right...))
			old.put(funded{"b", 2})

			broken := judge("total", "SELECT max(json_extract(plan, '$')) AS n FROM clients")
			wrong := s.start(append(events{broken.Event()}, right...)...)
			s.eventually(func() bool {
				return strings.Contains(fmt.Sprint(wrong.Check(t.Context())), "the report total can't be read")
			})
			old.put(funded{"c", 3})
			require.NoError(t, old.stop())
			s.raw(0, "funded", `{"Wallet":"d","Amount":4}`) // only the wrong release is running
			old = s.start(serving...)
			old.put(funded{"e", 5})
			require.Len(t, s.sql("SELECT balance FROM wallets"), 5)

			old.put(clientSet{1, "7"}) // repairs the report
			wrong.put(clientSet{2, "8"})
			require.NoError(t, wrong.stop())
			if c.query == "" {
				return
			}
			_ = old.tryPut(funded{"f", 6}) // commits, but the instance may end before it answers
			require.ErrorIs(t, old.ends(), service.ErrOutdated)
			s.after(right)
			require.Equal(t, []string{"6"}, s.sql(c.query))
		})
	}
}

func TestAReleaseThatWasRolledBackLocksNobodyOut(t *testing.T) {
	t.Parallel()
	onAnySystem(t, 2, func(t *testing.T, s site) {
		serving := []service.Event{settingIn(wallets)}
		next := settingIn(wallets, service.NewTable[string, wallet]("copies")).FromNowOn()
		s.after(serving, funded{"a", 1})
		first := s.fenced(1).start(next)
		s.eventually(func() bool { return first.Check(t.Context()) == nil })
		undo := s.requireMove(backOnce)
		require.NoError(t, first.stop())
		old := s.start(serving...)
		old.put(funded{"b", 2})

		restarted := s.fenced(1).start(next)
		require.ErrorIs(t, restarted.tryPut(funded{"c", 3}), service.ErrFenced)
		old.put(funded{"c", 3})
		require.NoError(t, old.stop())

		s.requireMove(undo) // nobody applies the record
		restarted.put(funded{"d", 4})
		require.Equal(t, []string{"4"}, s.sql("SELECT balance FROM copies"))
	})
}
