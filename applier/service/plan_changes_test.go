package service_test

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// settingIn declares the kind funded, which sets a row in each of some tables.
func settingIn(tables ...*service.Table[string, wallet]) service.Event {
	return service.Apply("funded", func(w *service.Writes, f funded) {
		for _, table := range tables {
			table.Put(w, f.Wallet, wallet{f.Amount})
		}
	}, xslices.Map(tables, func(t *service.Table[string, wallet]) service.AnyTable { return t })...)
}

// settingFrom is like settingIn, with other types of transactions and rows.
func settingFrom[T, R any](table *service.Table[string, R], row func(T) (string, R)) service.Event {
	return service.Apply("funded", func(w *service.Writes, value T) {
		key, r := row(value)
		table.Put(w, key, r)
	}, table)
}

type walletWithNote struct {
	Balance int32
	Note    *string
}

func settingNoted(indexed bool) service.Event {
	table := service.NewTable[string, walletWithNote]("wallets")
	if indexed {
		service.NewUnique(table, "balance", func(_ string, w walletWithNote) (int32, bool) { return w.Balance, true })
	}
	return settingFrom(table, func(f funded) (string, walletWithNote) { return f.Wallet, walletWithNote{Balance: f.Amount} })
}

func settingWide() service.Event {
	type wide struct{ Balance, Limit int32 }
	return settingFrom(service.NewTable[string, wide]("wallets"), func(f funded) (string, wide) { return f.Wallet, wide{f.Amount, 1} })
}

func sameBalance(_ string, w wallet) (int32, bool) { return w.Balance, true }

func indexedWallets[V comparable](value func(string, wallet) (V, bool)) *service.Table[string, wallet] {
	table := service.NewTable[string, wallet]("wallets")
	service.NewUnique(table, "balance", value)
	return table
}

// selfEncoded hides its fields from the checks.
type selfEncoded struct{ n int }

func (s selfEncoded) MarshalJSON() ([]byte, error)     { return json.Marshal(s.n) }
func (s *selfEncoded) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &s.n) }

// plannedChange is an edit of a service that has two rows.
type plannedChange struct {
	old, next  []service.Event // default: settingIn(wallets)
	site       func(site) site // prepares the site, and returns it with the next release's options
	finding    string          // see headings
	fate       string          // of the old instances, after the edit; "" if no option ends the refusal
	partitions int             // default 1
}

func plannedChanges() map[string]plannedChange {
	type events = []service.Event
	type (
		always struct {
			Wallet      string
			Amount, Fee int32
		}
		lacking struct{ Wallet string }
		retyped struct{ Wallet, Amount string }
		narrow  struct {
			Wallet string
			Amount int8
		}
	)
	table := service.NewTable[string, wallet]
	plain := settingIn(wallets)
	indexed := events{settingIn(indexedWallets(sameBalance))}
	version2 := func(s site) site { return s.version(2) }
	note := "note"
	copies := table("copies")
	copying := func(w *service.Writes, s sent) { copies.Put(w, s.To, wallet{}) }
	negated := events{settingIn(indexedWallets(func(_ string, w wallet) (int32, bool) { return -w.Balance, true }))}
	all := map[string]plannedChange{
		"nothing but a meaning":     {finding: "unchecked service test", fate: "continue"},
		"new kind":                  {next: events{plain, nothing[sent]("sent")}, finding: "change kind sent", fate: "stop_at_first_use"},
		"new table for a new kind":  {next: events{plain, service.Apply("sent", copying, copies)}, finding: "change table copies", fate: "stop_at_first_use"},
		"new table for an old kind": {next: events{settingIn(wallets, copies)}, finding: "refusal table copies", fate: "continue"},
		"new table from now on":     {next: events{settingIn(wallets, copies).FromNowOn()}, finding: "warning service test", fate: "stop_at_first_use"},
		"new table and new index":   {next: events{settingIn(indexedWallets(sameBalance), copies).FromNowOn()}, finding: "refusal service test"},
		"removed unused kind":       {old: events{plain, nothing[sent]("sent")}, finding: "warning kind sent", fate: "continue"},
		"nullable column":           {next: events{settingNoted(false)}, finding: "change column wallets.note", fate: "stop_at_first_use"},
		"column beside an index":    {old: indexed, next: events{settingNoted(true)}, finding: "change column wallets.note", fate: "stop_at_first_use"},
		"other column":              {next: events{settingWide()}, finding: "refusal table wallets", fate: "continue"},
		"new index":                 {next: indexed, finding: "change index wallets.balance", fate: "fenced"},
		"removed index":             {old: indexed, finding: "refusal index wallets.balance", fate: "fenced"},
		"version without an index":  {old: indexed, site: version2, finding: "refusal fence test", fate: "fenced"},
		"function of an index":      {old: negated, next: events{settingNoted(true)}, finding: "refusal index wallets.balance"},
		"SQL index":                 {next: events{settingIn(table("wallets").Index("balance"))}, finding: "change index wallets_balance", fate: "continue"},
		"report":                    {next: events{plain, judge("total", "SELECT count(*) AS n FROM wallets").Event()}, finding: "change report total", fate: "continue"},
		"own encoding":              {next: events{plain, nothing[struct{ S selfEncoded }]("coded")}, finding: "unchecked kind coded", fate: "stop_at_first_use"},
		"version without a prefix":  {site: version2, finding: "change service test", fate: "continue"},
		"table with its old locks":  {next: events{settingIn(table("accounts").LockName("wallets"))}, finding: "refusal table wallets", fate: "continue"},
		"name":                      {site: func(s site) site { return s.named("other") }, finding: "refusal table wallets"},
		"name and version":          {site: func(s site) site { return s.named("other").version(2) }, finding: "refusal service other"},
		"new field": {
			next:    events{settingFrom(wallets, func(f fundedWithFee) (string, wallet) { return f.Wallet, wallet{f.Amount} })},
			finding: "change field funded.Fee", fate: "stop_at_first_use",
		},
		"new field without omitzero": {
			next:    events{settingFrom(wallets, func(f always) (string, wallet) { return f.Wallet, wallet{f.Amount} })},
			finding: "warning field funded.Fee", fate: "stop_at_first_use",
		},
		"kind that has passed": {
			site: func(s site) site {
				s.raw(0, "sent", `{"To":"a"}`)
				s.after(events{plain})
				return s
			},
			next: events{plain, service.Follow("sent", copying, copies)}, finding: "refusal kind sent", fate: "continue",
		},
		"nullable column with a past": {
			next: events{settingFrom(service.NewTable[string, walletWithNote]("wallets"), func(f funded) (string, walletWithNote) {
				return f.Wallet, walletWithNote{f.Amount, &note}
			})},
			finding: "refusal kind funded", fate: "continue",
		},
		"type of an index": {
			old: indexed, next: events{settingIn(indexedWallets(func(key string, _ wallet) (string, bool) { return key, true }))},
			finding: "refusal index wallets.balance", fate: "fenced",
		},
		"corrected function": {
			next:    events{settingFrom(wallets, func(f funded) (string, wallet) { return f.Wallet, wallet{f.Amount + 1} })},
			finding: "refusal function funded", // only the author knows whether the past is to change
		},
		"version with other keys": {
			next: events{settingFrom(wallets, func(f funded) (string, wallet) { return strings.ToUpper(f.Wallet), wallet{f.Amount} })},
			site: version2, finding: "refusal function funded", fate: "fenced",
		},
		"row changed by hand": {
			site: func(s site) site {
				s.execAll("UPDATE wallets SET balance = 7")
				return s
			},
			finding: "warning table wallets", fate: "continue",
		},
	}
	// A new Version is no remedy for these.
	for name, c := range map[string]plannedChange{
		"removed kind":  {next: events{onSent}, finding: "refusal kind funded"},
		"removed field": {next: events{service.Apply("funded", func(*service.Writes, lacking) {}, wallets)}, finding: "refusal field funded.Amount"},
		"JSON type":     {next: events{service.Apply("funded", func(*service.Writes, retyped) {}, wallets)}, finding: "refusal field funded.Amount"},
		"narrower type": {next: events{service.Apply("funded", func(*service.Writes, narrow) {}, wallets)}, finding: "refusal kind funded"},
		"renamed table": {next: events{settingIn(table("accounts"))}, finding: "refusal table wallets"},
		"renamed locks": {next: events{settingIn(table("wallets").LockName("accounts"))}, finding: "refusal table wallets"},
		"placement":     {next: events{settingIn(table("wallets").PartitionBy(tenantOf))}, partitions: 2, finding: "refusal table wallets"},
	} {
		all[name] = c
		c.site = version2
		all[name+" in a new version"] = c
	}
	return all
}

// A refused release leaves nothing behind, and the edit that its plan prints is enough. A release that is abandoned
// after Open lets the serving release start again.
func TestPlanAndOpenAgree(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for name, c := range plannedChanges() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, events := range []*[]service.Event{&c.old, &c.next} {
				if *events == nil {
					*events = []service.Event{settingIn(wallets)}
				}
			}
			s := onSQLite(t, cmp.Or(c.partitions, 1))
			s.after(c.old, funded{"a", 1}, funded{"b", 1000})
			serving := s
			if c.site != nil {
				s = c.site(s)
			}
			p := s.deployPlan(c.next...)
			require.Contains(t, strings.Join(headings(p), "\n"), c.finding, p.String())
			require.Equal(t, !strings.HasPrefix(c.finding, "refusal"), p.OK(), p.String())
			if !p.OK() {
				before := s.everything()
				_, err := s.try(c.next...)
				require.Error(t, err)
				require.Equal(t, before, s.everything())
			}
			if c.fate == "" {
				return
			}
			s = s.version(cmp.Or(p.Edit.Version, s.Version)).fenced(p.Edit.Fence)
			edited := s.deployPlan(c.next...)
			require.Equal(t, c.fate, edited.OldInstances.Fate, "%v\n%v", p, edited)
			abandoned, err := service.Open(t.Context(), s.Options, c.next...)
			require.NoError(t, err)
			require.NoError(t, abandoned.Close())
			serving.after(c.old, funded{"c", 2})

			next := s.start(c.next...)
			s.eventually(func() bool { return next.readiness() == nil })
		})
	}
}

func TestAPlanNamesDuplicatesOfANewIndex(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{settingIn(wallets)}, funded{"a", 1}, funded{"b", 2}, funded{"c", 1})
	require.Contains(t, s.deployPlan(settingNoted(true)).String(), `rows such as "a" and "c" share a value`)
}

func TestAPlanSaysThatAStartUsesAColumn(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after([]service.Event{settingIn(wallets)}, funded{"a", 1})
	next := settingFrom(service.NewTable[string, walletWithNote]("wallets"), func(f funded) (string, walletWithNote) {
		return f.Wallet, walletWithNote{f.Amount, &f.Wallet}
	})
	require.Contains(t, headings(s.deployPlan(next.FromNowOn())), "warning column wallets.note")
}

// The column would stop the serving release before the index has found its duplicates.
func TestAColumnFromNowOnIsRefusedBesideANewIndex(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	old := s.start(settingIn(wallets))
	old.put(funded{"a", 1}, funded{"b", 1})
	noted := service.NewTable[string, walletWithNote]("wallets")
	service.NewUnique(noted, "balance", func(_ string, w walletWithNote) (int32, bool) { return w.Balance, true })
	next := settingFrom(noted, func(f funded) (string, walletWithNote) { return f.Wallet, walletWithNote{f.Amount, &f.Wallet} })
	const remedy = "add the index in a release of its own"
	s.refuses(remedy, next.FromNowOn())
	old.put(funded{"b", 2})
	require.Contains(t, s.deployPlan(next.FromNowOn()).String(), remedy)
}
