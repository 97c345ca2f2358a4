package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

func TestACrashedSuccessorAdmitsNoFirstUse(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, serving *running) {
		b := a.emptied().in("b")
		old := b.start(bank...)
		old.put(funded{"a", 1})
		next := a.start(bankWith(onPenalized)...)
		require.NoError(t, serving.stop())

		crashed := b.start(bankWith(onPenalized)...)
		crashed.put(funded{"a", 1})
		b.kill(crashed)
		time.Sleep(10 * time.Second)

		require.ErrorContains(t, next.tryPut(penalized{"a", 1}), "until those instances have gone")
		old.put(funded{"a", 1})

		b.start(bankWith(onPenalized)...).put(funded{"a", 1})
		require.NoError(t, old.stop())
		next.put(penalized{"a", 1})
	})
}

func TestACrashedSuccessorAdmitsNoTakeover(t *testing.T) {
	inProduction(t, "a", func(t *testing.T, a site, _ *running) {
		b := a.emptied().in("b")
		old := b.start(bank...)
		old.put(funded{"a", 1})
		crashed := b.fenced(1).start(bank...)
		crashed.waitsFor(`site "a"`)
		b.kill(crashed)

		next := a.fenced(1).start(bank...)
		next.waitsFor(`site "b"`)
		old.put(funded{"a", 1})

		b.fenced(1).start(bank...)
		next.put(funded{"a", 1})
	})
}

func TestFromNowOnIsRefusedBesideAnotherDatabase(t *testing.T) {
	copies := service.NewTable[string, wallet]("copies")
	noting := settingFrom(service.NewTable[string, walletWithNote]("wallets"), func(f funded) (string, walletWithNote) {
		return f.Wallet, walletWithNote{f.Amount, &f.Wallet}
	})
	following := service.Follow("sent", func(w *service.Writes, s sent) { copies.Put(w, s.To, wallet{s.Amount}) }, copies)

	for name, c := range map[string]struct {
		kind  service.Event
		kept  []service.Event
		query string
	}{
		"table":  {kind: settingIn(wallets, copies), query: "SELECT id FROM copies"},
		"column": {kind: noting, query: "SELECT note FROM wallets"},
		"kind":   {kind: following, kept: []service.Event{settingIn(wallets)}, query: "SELECT id FROM copies"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := onSQLite(t, 1).in("a")
				b := a.emptied().in("b")
				a.raw(0, "sent", `{"To":"x","Amount":1}`)
				a.start(settingIn(wallets)).put(funded{"x", 1})
				b.start(settingIn(wallets)).put(funded{"x", 2})
				settle()
				next := append(c.kept, c.kind)

				require.NotContains(t, a.planText(next...), "declare the kind with FromNowOn")
				a.planAndStartRefuse(`in the site "b" would begin at another transaction`, append(c.kept, c.kind.FromNowOn())...)

				for _, r := range []*running{a.version(2).start(next...), b.version(2).start(next...)} {
					require.Equal(t, []string{"x"}, r.rows(1, c.query))
				}
			})
		})
	}
}

func TestAnEarlierFromNowOnKeepsStartingBesideAnotherDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := onSQLite(t, 1).in("a")
		a.after([]service.Event{settingIn(wallets)}, funded{"x", 1})
		late := settingIn(wallets, service.NewTable[string, wallet]("copies")).FromNowOn()
		a.start(late).put(funded{"y", 1})

		b := a.emptied().in("b")
		require.Contains(t, b.findingsAt("warning", late), `in the site "a" may lack its past`)
		b.start(late).put(funded{"y", 2})

		a.after([]service.Event{late}, funded{"y", 3})
		a.after([]service.Event{late, nothing[sent]("sent")}, funded{"y", 4})
	})
}
