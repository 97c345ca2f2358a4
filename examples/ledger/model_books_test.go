package main_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file is the model: the rules of README.md for one partition, and one request at a time.
// It leaves out balance-limit, which takes a million entries.

var scales = map[string]int{"JPY": 0, "KRW": 0, "CZK": 2, "EUR": 2, "GBP": 2, "USD": 2, "BHD": 3, "KWD": 3}

type books struct {
	partition int
	homes     map[int64]int         // the partition of each account
	journeys  map[position]*journey // by their TRANSFER_OUT
	accounts  map[int64]*account
	entries   []*entry
	keys      map[string]string // the request that has used each key
}

type account struct {
	terms
	openedOn, closedOn string
	balance            int64
	lines              []line // in the order of the log
	holds              []hold // also the expired ones
}

type entry struct {
	kind string
	note
	payment    // only if it has two parties
	postings   []posting
	reversedOn string
}

// journey is a transfer between partitions, with the entries that have ended it.
type journey struct {
	note
	payment
	currency      string
	out           position
	arrival, back *position
	credited      bool
}

// moment is what a decision depends on besides its partition.
type moment struct {
	own    time.Time // for the hold that the request places or names
	others time.Time // for all other holds
	seen   marks     // for money that has left the partition
}

func (b *books) cash() int64    { return int64(-2*b.partition - 1) }
func (b *books) transit() int64 { return int64(-2*b.partition - 2) }
func (b *books) last() position { return position{b.partition, len(b.entries) - 1} }

// keyOf returns a request's key with its scope, and what a repeat must have in common with it.
func keyOf(r request) (key, contents string) {
	switch r.op {
	case opOpen:
		r.Currency = cmp.Or(r.Currency, "CZK")
		return fmt.Sprint(r.op, r.account), asJSON(r.terms)
	case opClose:
		return fmt.Sprint(r.op, r.account), ""
	case opTransfer:
		return fmt.Sprintf("%s %d %s", r.op, r.From, r.key), r.String()
	default:
		return fmt.Sprintf("%s %s", r.op, r.key), r.String()
	}
}

// decide returns the outcome of a write. It changes nothing.
func (b *books) decide(r request, m moment) outcome {
	if slices.ContainsFunc(r.Legs, func(l leg) bool { return b.homes[l.Account] != b.partition }) {
		return badRequest
	}

	key, contents := keyOf(r)
	first, used := b.keys[key]
	switch {
	case used && first == contents:
		return repeated
	case used && r.op == opOpen:
		return accountExists
	case used:
		return keyReused
	}
	return cmp.Or(b.refusal(r, m), done)
}

// refusal returns the first rule that a request breaks, or "".
func (b *books) refusal(r request, m moment) outcome {
	switch r.op {
	case opTransfer:
		return b.refuseTransfer(r.payment, m, "")
	case opEntry:
		return b.refuseLegs(r.Legs, m)
	case opReverse:
		return b.refuseReversal(r.entry.id, m)
	case opHold:
		return b.refuseHold(r, m)
	case opCapture, opRelease:
		return b.refuseEndOfHold(r, m)
	case opClose:
		return b.refuseClosure(r.account, m)
	default:
		return ""
	}
}

// refusePosting does not count the hold with the ID captured.
func (b *books) refusePosting(l leg, currency string, m moment, captured string) outcome {
	a := b.accounts[l.Account]
	switch {
	case a == nil:
		return noSuchAccount
	case a.closedOn != "":
		return accountClosed
	case a.Currency != currency:
		return otherCurrency
	case l.Amount < 0 && !a.Unlimited && -l.Amount > a.balance-total(a.openHolds(m.others, captured))+a.Overdraft:
		return insufficient
	default:
		return ""
	}
}

func (b *books) refuseTransfer(p payment, m moment, captured string) outcome {
	currency := b.currency(p.From)
	sender := b.refusePosting(leg{p.From, -p.Amount}, currency, m, captured)
	if sender != "" || b.homes[p.To] != b.partition {
		return sender
	}
	return b.refusePosting(leg{p.To, p.Amount}, currency, m, "")
}

func (b *books) refuseLegs(legs []leg, m moment) outcome {
	sums := map[string]int64{}
	for _, l := range legs {
		currency := b.currency(l.Account)
		if refusal := b.refusePosting(l, currency, m, ""); refusal != "" {
			return refusal
		}
		sums[currency] += l.Amount
	}
	for _, sum := range sums {
		if sum != 0 {
			return unbalanced
		}
	}
	return ""
}

func (b *books) refuseReversal(id int, m moment) outcome {
	switch {
	case id >= len(b.entries) || b.entries[id].kind != "ENTRY" && b.entries[id].kind != "TRANSFER":
		return irreversible
	case b.entries[id].reversedOn != "":
		return alreadyReversed
	default:
		return b.refuseLegs(b.entries[id].opposite(), m)
	}
}

func (b *books) refuseHold(r request, m moment) outcome {
	switch {
	case !r.ExpiresAt.After(m.own) || r.ExpiresAt.After(m.own.Add(366*day)):
		return badExpiry
	case len(b.accounts[r.From].openHolds(m.others, "")) >= holdsMax:
		return tooManyHolds
	default:
		return b.refuseTransfer(r.payment, m, "")
	}
}

func (b *books) refuseEndOfHold(r request, m moment) outcome {
	h, found := b.accounts[r.account].hold(r.hold)
	switch {
	case !found || !h.ExpiresAt.After(m.own):
		return noSuchHold
	case r.op == opRelease:
		return ""
	case r.Amount > h.Amount:
		return aboveHold
	default:
		return b.refuseTransfer(payment{h.From, h.To, r.Amount}, m, h.ID)
	}
}

func (b *books) refuseClosure(number int64, m moment) outcome {
	a := b.accounts[number]
	if a == nil {
		return noSuchAccount
	}
	if a.balance != 0 || len(a.openHolds(m.others, "")) > 0 {
		return notEmpty
	}
	for _, l := range a.lines {
		if j := b.journeys[l.Transaction]; j != nil && !b.hasEnded(j, m) {
			return notEmpty
		}
	}
	return ""
}

func (b *books) hasEnded(j *journey, m moment) bool {
	if j.credited {
		return j.arrival.id <= m.seen[j.arrival.partition]
	}
	return j.back.id < len(b.entries)
}

// commit books a write that is allowed, and returns its answer. A new hold has the ID and the time of placed.
func (b *books) commit(r request, today string, placed hold) reply {
	key, contents := keyOf(r)
	b.keys[key] = contents
	noted := func(defaultType string) note {
		return note{cmp.Or(r.Type, defaultType), cmp.Or(r.BookedOn, today), r.Memo}
	}

	switch r.op {
	case opOpen:
		return b.open(r, noted("OPENING"))
	case opClose:
		b.accounts[r.account].closedOn = today
		return b.book(entry{kind: "ACCOUNT_CLOSED", note: noted("")})
	case opTransfer:
		return b.transfer(r.payment, noted("TRANSFER"))
	case opEntry:
		return b.book(entry{kind: "ENTRY", note: noted("ENTRY"), postings: b.postings(r.Legs)})
	case opReverse:
		original, n := b.entries[r.entry.id], noted("REVERSAL")
		original.reversedOn = n.BookedOn
		return b.book(entry{kind: "REVERSAL", note: n, postings: b.postings(original.opposite())})
	case opHold:
		answer := b.book(entry{kind: "HOLD_PLACED", note: noted("HOLD")})
		answer.Hold = hold{placed.ID, r.payment, placed.PlacedAt, r.ExpiresAt.UTC()}
		b.accounts[r.From].holds = append(b.accounts[r.From].holds, answer.Hold)
		return answer
	case opCapture:
		h := b.accounts[r.account].endHold(r.hold)
		return b.transfer(payment{h.From, h.To, r.Amount}, noted("TRANSFER"))
	default:
		answer := b.book(entry{kind: "HOLD_RELEASED", note: noted("RELEASE")})
		answer.Hold = b.accounts[r.account].endHold(r.hold)
		return answer
	}
}

func (b *books) open(r request, n note) reply {
	r.Currency = cmp.Or(r.Currency, "CZK")
	b.accounts[r.account] = &account{terms: r.terms, openedOn: n.BookedOn}

	e := entry{kind: "ACCOUNT_OPENED", note: n, payment: payment{b.cash(), r.account, r.Deposit}}
	if r.Currency != "CZK" {
		e.kind = "FOREIGN_ACCOUNT_OPENED"
	}
	if r.Deposit > 0 {
		e.postings = move(e.payment, r.Currency)
	}
	at := b.book(e).Entry
	return reply{Transaction: at, Account: r.account, Partition: b.partition, Deposit: r.Deposit, OpenedOn: n.BookedOn}
}

func (b *books) transfer(p payment, n note) reply {
	kind, status, receiver := "TRANSFER", "completed", p.To
	if b.homes[p.To] != b.partition {
		kind, status, receiver = "TRANSFER_OUT", "pending", b.transit()
	}
	at := b.book(entry{kind: kind, note: n, payment: p, postings: move(payment{p.From, receiver, p.Amount}, b.currency(p.From))}).Entry
	return reply{Transfer: at, note: n, payment: p, Status: status}
}

// arrive books the money of a journey for its receiver, or refuses it.
func (b *books) arrive(j *journey) {
	if b.refusePosting(leg{j.To, j.Amount}, j.currency, moment{}, "") != "" {
		b.book(entry{kind: "TRANSFER_REFUSED", note: j.note})
		return
	}
	b.book(entry{kind: "TRANSFER_IN", note: j.note, payment: j.payment, postings: move(payment{b.transit(), j.To, j.Amount}, j.currency)})
}

func (b *books) giveBack(j *journey) {
	b.book(entry{kind: "TRANSFER_RETURNED", note: j.note, payment: j.payment, postings: move(payment{b.transit(), j.From, j.Amount}, j.currency)})
}

func (b *books) book(e entry) reply {
	b.entries = append(b.entries, &e)
	at := b.last()
	for _, p := range e.postings {
		a := b.accounts[p.Account]
		if a == nil {
			continue // It is one of the bank's.
		}
		other := e.From
		if other == p.Account {
			other = e.To
		}
		a.balance += p.signed()
		a.lines = append(a.lines, line{Transaction: at, ID: at.id, Kind: e.kind, note: e.note, Counterparty: other, Amount: p.signed()})
	}
	return reply{Entry: &at, Kind: e.kind, note: e.note, Postings: e.postings}
}

// balance returns an account at the end of a day, or else with all postings and with the holds that are open.
func (b *books) balance(number int64, on string, isOpen func(hold) bool) reply {
	a := b.accounts[number]
	answer := reply{
		Account: number, Partition: b.partition, Currency: a.Currency, Overdraft: a.Overdraft, Unlimited: a.Unlimited,
		Scale: scales[a.Currency], OpenedOn: a.openedOn, ClosedOn: a.closedOn, AsOf: new(b.last()),
	}
	for _, l := range a.lines {
		if on == "" || l.BookedOn <= on {
			answer.Balance += l.Amount
			answer.Transactions++
		}
	}
	if on == "" {
		answer.Holds = slices.DeleteFunc(slices.Clone(a.holds), func(h hold) bool { return !isOpen(h) })
		answer.Available = new(answer.Balance - total(answer.Holds))
	}
	return answer
}

// statement returns all pages, without the status of transfers.
func (b *books) statement(number int64) reply {
	lines := slices.Clone(b.accounts[number].lines)
	slices.SortStableFunc(lines, func(x, y line) int { return cmp.Compare(x.BookedOn, y.BookedOn) })
	var sum int64
	for i := range lines {
		sum += lines[i].Amount
		lines[i].Balance = sum
	}
	return reply{Account: number, Lines: lines, AsOf: new(b.last())}
}

func (b *books) currency(number int64) string {
	if a := b.accounts[number]; a != nil {
		return a.Currency
	}
	return ""
}

func (b *books) postings(legs []leg) (all []posting) {
	for _, l := range legs {
		p := posting{l.Account, b.currency(l.Account), "CR", l.Amount}
		if l.Amount < 0 {
			p.Side, p.Amount = "DR", -l.Amount
		}
		all = append(all, p)
	}
	return all
}

func move(p payment, currency string) []posting {
	return []posting{{p.From, currency, "DR", p.Amount}, {p.To, currency, "CR", p.Amount}}
}

func (p posting) signed() int64 {
	if p.Side == "DR" {
		return -p.Amount
	}
	return p.Amount
}

func (e *entry) byAccount() []posting {
	return slices.SortedFunc(slices.Values(e.postings), func(x, y posting) int { return cmp.Compare(x.Account, y.Account) })
}

func (e *entry) opposite() (legs []leg) {
	for _, p := range e.byAccount() {
		legs = append(legs, leg{p.Account, -p.signed()})
	}
	return legs
}

func (a *account) openHolds(now time.Time, except string) []hold {
	if a == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.holds), func(h hold) bool { return h.ID == except || !h.ExpiresAt.After(now) })
}

func (a *account) hold(id string) (hold, bool) {
	for _, h := range a.openHolds(time.Time{}, "") {
		if h.ID == id {
			return h, true
		}
	}
	return hold{}, false
}

func (a *account) endHold(id string) hold {
	h, _ := a.hold(id)
	a.holds = a.openHolds(time.Time{}, id)
	return h
}

func total(holds []hold) (sum int64) {
	for _, h := range holds {
		sum += h.Amount
	}
	return sum
}
