package view

import (
	"context"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/waltz"
)

// accounts keeps accounts in memory.
var accounts = memory.NewEntity("account", func(ctx context.Context, s Snapshot, all []ledger.Account) (map[ledger.Account]ledger.Standing, error) {
	return NewBooks(s).standings(ctx, all)
})

// Remember returns a view of the accounts in memory. v is the ledger's view in SQL.
func Remember(log applier.Log, v View, o memory.Options) (*memory.View[Snapshot], error) {
	o.Changes = changes
	o.Kinds = map[waltz.Header]string{}
	for _, k := range ledger.Kinds() {
		o.Headers = append(o.Headers, k.Header)
		o.Kinds[k.Header] = k.Name
	}
	o.KeyExpired = func(waltz.Partition, waltz.ID) bool { return false } // so a missing key shows a gap in the tables
	return memory.New(log, v, o)
}

// changes says what an entry does to accounts. It must do the same as fold.
func changes(c waltz.Committed) (all []memory.Change, err error) {
	if !ledger.IsHeader(c.Header) {
		return nil, nil
	}
	var e ledger.Entry
	if err := (ledger.Codec{}).Decode(c.Data, &e); err != nil {
		return nil, err
	}
	for _, p := range e.Postings {
		amount := p.Signed()
		all = append(all, accounts.Becomes(p.Account, func(s ledger.Standing) ledger.Standing {
			s.Known = true
			s.BalanceMinor += amount
			return s
		}).Under(p.Lock()))
	}
	if e.Kind == ledger.KindOpened || e.Kind == ledger.KindClosed {
		closed := e.Kind == ledger.KindClosed
		all = append(all, accounts.Becomes(e.Account, func(s ledger.Standing) ledger.Standing {
			s.Known = true
			s.Closed = s.Closed || closed
			return s
		}).Under(e.Account.Lock()))
	}
	return all, nil
}

// Accounts answers the ledger's questions about accounts from memory.
type Accounts struct{ r *memory.Reads[Snapshot] }

// NewAccounts returns the Accounts of one execution.
func NewAccounts(r *memory.Reads[Snapshot]) Accounts { return Accounts{r} }

// Standing implements ledger.Accounts.
func (a Accounts) Standing(ctx context.Context, account ledger.Account) (ledger.Standing, error) {
	return accounts.Get(ctx, a.r, account)
}

// Parties implements ledger.Accounts.
func (a Accounts) Parties(ctx context.Context, from, to ledger.Account) (sender, receiver ledger.Standing, err error) {
	accounts.Ask(a.r, from, to)
	if sender, err = accounts.Get(ctx, a.r, from); err != nil {
		return sender, receiver, err
	}
	receiver, err = accounts.Get(ctx, a.r, to)
	return sender, receiver, err
}
