package deploys

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service"
)

// stance is what a team's source does about an optional part.
type stance int

const (
	absent stance = iota
	declared
	ignored // with Ignore or Ignoring
	private // with OwnFields, Follow, or a name of its own
)

// bankSource is a release of one of three services that share the table accounts.
type bankSource struct {
	Version, Fence int

	Fee    int64 // of each payment
	Before bool  // earlier payments keep a fee that is lower by one
	Bug    bug
	Index  int // how often it was added or dropped

	Charge   stance // a kind that changes the balance
	Tip      stance // a field that changes the balance
	Merchant stance // a field that changes no column
	Spent    stance // a table that sums the payments
	Limits   stance // a table that only this team needs
	Notes    stance // a kind that sets only this team's column of a shared table
	Recent   stance // an own kind: without a table if private, and with FromNowOn if ignored
	Confirms stance // an effect that moves between the teams

	Lists      bool // it has Commits
	NoDeposits bool // it leaves them to another team
	Forgets    bool // its Commits lacks the withdrawals
	Large      bool // deposits also change a private table, if they are large

	MerchantOptional bool
	Bills            billFormat // in which cards writes them
	Reading          reading    // of the bills, by the other teams
}

type (
	account  struct{ Balance int64 }
	movement struct{ Account, Cents int64 }

	deposit    movement
	fine       movement
	limit      movement
	withdrawal struct{ movement }
	cardUse    struct{ movement }

	withdrawalWithTip struct {
		movement
		Tip int64 `json:",omitzero"`
	}
	cardUseAtMerchant struct {
		movement
		Merchant string `json:",omitzero"`
	}

	mover interface{ total() movement }
)

func (m movement) total() movement          { return m }
func (w withdrawalWithTip) total() movement { return movement{w.Account, w.Cents + w.Tip} }

func (s stance) has() bool { return s == declared || s == private }

func (s stance) about(field string, e service.Event) service.Event {
	if s == ignored {
		return e.Ignoring(field)
	}
	if s == private {
		return e.OwnFields(field)
	}
	return e
}

type accountTable = *service.Table[int64, account]

func newAccountTable(name string) accountTable {
	return service.NewTable[int64, account](name).PartitionBy(func(id int64) string { return fmt.Sprint(id) })
}

func debiting[T mover](fee int64, tables ...accountTable) func(*service.Writes, T) {
	return func(w *service.Writes, value T) {
		for _, t := range tables {
			t.Upsert(w, value.total().Account, func(a *account) { a.Balance -= value.total().Cents + fee })
		}
	}
}

func cardEvents[T mover](s bankSource, accounts accountTable) (all []service.Event) {
	spent := newAccountTable("spent")
	paid := service.Apply("paid", debiting[T](s.Fee, accounts), accounts)
	if s.Spent == declared {
		paid = service.Apply("paid", debiting[T](s.Fee, accounts, spent), accounts, spent)
	}
	if s.Spent == private {
		all = append(all, service.Follow("paid", debiting[T](0, spent), spent))
	}
	if s.MerchantOptional && s.Merchant.has() {
		paid = paid.OptionalFields("Merchant")
	}
	if s.Before {
		all = append(all, service.Before(s.Fence, debiting[T](s.Fee-1, accounts)))
	}
	return append(all, s.Merchant.about("Merchant", paid))
}

func (s bankSource) events(team string, remind func(cents int64)) []service.Event {
	accounts := newAccountTable("accounts")
	if s.Index%2 == 1 {
		byID := service.NewGroup(accounts, fmt.Sprint("all", s.Index), func(id int64, _ account) (int64, bool) { return id, true })
		byID.PartitionBy(func(id int64) string { return fmt.Sprint(id) })
	}
	debit := debiting[movement](0, accounts)

	all := cardEvents[cardUse](s, accounts)
	if s.Merchant.has() {
		all = cardEvents[cardUseAtMerchant](s, accounts)
	}

	withdrawn := service.Apply("withdrawn", debiting[withdrawal](0, accounts), accounts)
	if s.Tip.has() {
		withdrawn = service.Apply("withdrawn", debiting[withdrawalWithTip](0, accounts), accounts)
	}
	deposited := service.Apply("deposited", func(w *service.Writes, d deposit) { debit(w, s.Bug.credit(d)) }, accounts)
	if s.Large {
		large := newAccountTable("large_deposits")
		deposited = service.Apply("deposited", func(w *service.Writes, d deposit) {
			debit(w, s.Bug.credit(d))
			if d.Cents >= largeDeposit {
				large.Put(w, d.Account, account{d.Cents})
			}
		}, accounts, large)
	}
	all = append(all, deposited, s.Tip.about("Tip", withdrawn))

	if s.Charge == declared {
		all = append(all, service.Apply("charged", func(w *service.Writes, f fine) { debit(w, movement(f)) }, accounts))
	}
	if s.Charge == ignored {
		all = append(all, service.Ignore("charged"))
	}

	if s.Limits != absent {
		limits := newAccountTable(map[stance]string{declared: "limits", private: team + "_limits"}[s.Limits])
		all = append(all, service.Apply(team+"_limit", func(w *service.Writes, l limit) { limits.Put(w, l.Account, account{l.Cents}) }, limits))
	}
	if s.Lists {
		all = append(all, service.Commits(s.commits(team)...))
	}

	// All releases are in one executable, so only a declaration can tell them apart.
	all = append(all, service.Ignore(fmt.Sprint("release ", s)))
	return slices.Concat(all, s.profileEvents(team), s.recentEvents(team), s.billEvents(team, remind))
}

const largeDeposit = 1000

func (s bankSource) commits(team string) (kinds []string) {
	for kind, commits := range map[string]bool{
		"withdrawn": !s.Forgets, "visited": true, "deposited": !s.NoDeposits, "charged": s.Charge == declared,
		"paid": team == "cards", "billed": team == "cards", team + "_limit": s.Limits != absent, team + "_noted": s.Notes != absent,
		team + "_pinged": s.Recent != absent,
	} {
		if commits {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

// transactions returns what a team appends. Another service may lack a part of the optional ones.
func (s bankSource) transactions(team string, m movement) (usual, optional []any) {
	if s.Large {
		usual = append(usual, deposit{m.Account, largeDeposit + m.Cents})
	} else if !s.NoDeposits {
		usual = append(usual, deposit{m.Account, 3 * m.Cents})
	}
	if s.Notes == private {
		usual = append(usual, visit(m), annotation(m))
	}
	if team == "cards" {
		usual = append(usual, s.Bills.bill(m))
	}
	if s.Limits != absent {
		usual = append(usual, limit(m))
	}
	if s.Charge == declared {
		optional = append(optional, fine(m))
	}

	if s.Tip.has() {
		usual = append(usual, withdrawalWithTip{m, 0})
		optional = append(optional, withdrawalWithTip{m, 2})
	} else {
		usual = append(usual, withdrawal{m})
	}

	switch {
	case team != "cards":
	case s.Merchant == private:
		usual = append(usual, cardUseAtMerchant{m, "kiosk"})
	case s.Merchant == declared:
		usual = append(usual, cardUseAtMerchant{m, ""})
		optional = append(optional, cardUseAtMerchant{m, "kiosk"})
	default:
		usual = append(usual, cardUse{m})
	}
	return usual, optional
}
