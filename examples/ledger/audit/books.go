package audit

import (
	"encoding/json"
	"slices"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/waltz"
)

// books follows the log with simple code of its own. It reports each entry that breaks a rule, and
// sums up the rows that the tables must have.
type books struct {
	*Report
	log       *waltz.Client
	rows      digests
	accounts  map[ledger.Account]*account
	crossings map[ledger.Position]*crossing
	reversed  map[ledger.Position]bool
}

type account struct {
	ledger.Standing
	debited, credited, debits, credits int64
	holds                              []ledger.Hold
}

// crossing is a transfer between partitions.
type crossing struct {
	steps       []ledger.Kind
	amountMinor int64
	reason      string
}

func (b *books) add(at ledger.Position, e ledger.Entry) {
	b.Transactions++
	b.rows.add("entries", at.Partition, at.ID, e.Kind, e.Type, e.BookedOn, e.Memo, e.From, e.To, e.AmountMinor)
	b.addStanding(e)
	if e.Hold != nil {
		b.addHold(at, e)
	}
	sums := map[string]int64{}
	for _, p := range e.Postings {
		sums[p.Currency] += p.Signed()
		b.addPosting(at, e, p)
	}
	for currency, sum := range sums {
		b.require(sum == 0, "entry %s: its postings in %s add up to %d", at, currency, sum)
	}
	if e.Reverses != nil {
		b.require(!b.reversed[*e.Reverses], "entry %s: %s is reversed twice", at, e.Reverses)
		b.reversed[*e.Reverses] = true
		b.rows.add("reversals", e.Reverses.Partition, e.Reverses.ID, e.BookedOn)
	}
	if ledger.Steps[e.Kind] > 0 {
		b.addStep(at, e)
	}
}

func (b *books) account(number ledger.Account) *account {
	if b.accounts[number] == nil {
		b.accounts[number] = &account{}
	}
	return b.accounts[number]
}

func (b *books) addStanding(e ledger.Entry) {
	switch {
	case e.Kind == ledger.KindClosed:
		b.account(e.Account).ClosedOn = e.BookedOn
	case e.Account != 0:
		b.account(e.Account).Standing = ledger.Standing{Terms: e.Terms, OpenedOn: e.BookedOn}
	case e.Kind == ledger.KindTransfer && min(e.From, e.To) < 0: // an import opens its account
		if a := b.account(max(e.From, e.To)); a.OpenedOn == "" || e.BookedOn < a.OpenedOn {
			a.Currency, a.OpenedOn = ledger.HomeCurrency, e.BookedOn
		}
	}
}

func (b *books) addHold(at ledger.Position, e ledger.Entry) {
	a := b.account(e.Hold.From)
	isNamed := func(h ledger.Hold) bool { return h.ID == e.Hold.ID }
	b.require(e.Kind == ledger.KindHeld || slices.ContainsFunc(a.holds, isNamed), "entry %s: its hold has ended before", at)
	b.require(e.AmountMinor <= e.Hold.AmountMinor, "entry %s: it captures more than its hold has", at)
	a.holds = slices.DeleteFunc(a.holds, func(h ledger.Hold) bool { return isNamed(h) || !h.ExpiresAt.After(e.Hold.PlacedAt) })
	if e.Kind == ledger.KindHeld {
		a.holds = append(a.holds, *e.Hold)
	}
}

func (b *books) addPosting(at ledger.Position, e ledger.Entry, p ledger.Posting) {
	b.rows.add("postings", at.Partition, at.ID, p.Account, e.BookedOn, p.Currency, p.Signed())
	if p.Account == ledger.Transit(at.Partition) {
		b.InTransitMinor[p.Currency] += p.Signed()
	}
	if p.Account < 0 {
		return
	}

	a := b.account(p.Account)
	b.require(ledger.PartitionOf(b.log, p.Account) == at.Partition, "entry %s: account %d is in another partition", at, p.Account)
	b.require(a.Currency == p.Currency && a.ClosedOn == "", "entry %s: account %d is not open for %s", at, p.Account, p.Currency)
	if p.Signed() > 0 {
		a.credited, a.credits = a.credited+p.AmountMinor, a.credits+1
		return
	}
	a.debited, a.debits = a.debited+p.AmountMinor, a.debits+1
	b.require(a.credited-a.debited >= -a.OverdraftMinor || a.Unlimited || e.AllowOverdraft, "entry %s: it overdraws account %d", at, p.Account)
}

func (b *books) addStep(at ledger.Position, e ledger.Entry) {
	if e.Origin != nil {
		at = *e.Origin
	}
	if b.crossings[at] == nil {
		b.crossings[at] = &crossing{amountMinor: e.AmountMinor}
	}
	c := b.crossings[at]
	b.require(c.amountMinor == e.AmountMinor, "transfer %s: its steps have different amounts", at)
	c.steps, c.reason = append(c.steps, e.Kind), max(c.reason, e.Reason)
}

// courses has the steps that a transfer between partitions can have taken.
var courses = [][]ledger.Kind{
	{ledger.KindOut},
	{ledger.KindOut, ledger.KindIn},
	{ledger.KindOut, ledger.KindRefused},
	{ledger.KindOut, ledger.KindRefused, ledger.KindReturned},
}

// close adds the rows that depend on all entries.
func (b *books) close() {
	for at, c := range b.crossings {
		slices.SortFunc(c.steps, func(x, y ledger.Kind) int { return int(ledger.Steps[x] - ledger.Steps[y]) })
		last := ledger.Steps[c.steps[len(c.steps)-1]]
		b.rows.add("crossings", at.Partition, at.ID, last, c.reason)
		if last < ledger.Steps[ledger.KindReturned] {
			b.Pending++
		}
		// A view that is behind may have a later step from one partition, and lack an earlier one from another.
		possible := func(course []ledger.Kind) bool {
			lacks := func(step ledger.Kind) bool { return !slices.Contains(course, step) }
			return slices.Equal(c.steps, course) || b.Behind > 0 && len(c.steps) < len(course) && !slices.ContainsFunc(c.steps, lacks)
		}
		b.require(slices.ContainsFunc(courses, possible), "transfer %s has the steps %v", at, c.steps)
	}

	b.Accounts = len(b.accounts)
	for number, a := range b.accounts {
		b.rows.add("accounts", number, a.Currency, a.OverdraftMinor, a.Unlimited, a.OpenedOn, a.ClosedOn)
		if holds, _ := json.Marshal(a.holds); a.debits > 0 || a.holds != nil { // they have come from JSON
			b.rows.add("debits", number, a.debited, a.debits, string(holds))
		}
		if a.credits > 0 {
			b.rows.add("credits", number, a.credited, a.credits)
		}
	}
}
