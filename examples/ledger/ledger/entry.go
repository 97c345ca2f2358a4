package ledger

import (
	"fmt"
	"strconv"
	"time"
	"uuid"

	"github.com/waltz-log/waltz/waltz"
)

// Scales has the currencies, with the number of decimals of each. All amounts are whole numbers of
// minor units, so 1234 is 12.34 EUR, 1234 JPY or 1.234 KWD. Add currencies, but never change a scale.
var Scales = map[string]int{"CZK": 2, "EUR": 2, "GBP": 2, "USD": 2, "JPY": 0, "KRW": 0, "BHD": 3, "KWD": 3}

// HomeCurrency is the currency of an account that names none.
const HomeCurrency = "CZK"

// Account is the number of an account. Customers' numbers are positive, and the bank's are negative.
type Account int64

// PartitionOf returns the partition of a customer's account. It must never change for an account that exists.
func PartitionOf(log *waltz.Client, a Account) waltz.Partition {
	return log.PartitionFor("account:" + strconv.FormatInt(int64(a), 10))
}

// Cash returns the bank's account that is the other side of first deposits and of imported bookings.
func Cash(p waltz.Partition) Account { return -Account(2*p) - 1 }

// Transit returns the bank's account through which money leaves and enters a partition.
func Transit(p waltz.Partition) Account { return -Account(2*p) - 2 }

// Position is the place of an entry in the log, and so its name.
type Position struct {
	Partition waltz.Partition `json:"partition" waltz:"column=partition_no"`
	ID        waltz.ID        `json:"id"`
}

func (p Position) String() string { return fmt.Sprintf("%d:%d", p.Partition, p.ID) }

// Entry is the ledger's only event. Nothing but its postings moves money, and in each currency they
// add up to zero. Sinks read this JSON and the log keeps it forever, so only ever add fields.
type Entry struct {
	Kind Kind `json:"kind"`
	Note
	Postings []Posting `json:"postings"`

	// A first deposit and each step of a transfer have these, and a currency.
	From        Account `json:"from,omitzero"`
	To          Account `json:"to,omitzero"`
	AmountMinor int64   `json:"amount_minor,omitzero"`

	Account Account `json:"account,omitzero"` // is opened or closed
	Terms
	Hold           *Hold     `json:"hold,omitzero"`     // is placed, captured or released
	Reverses       *Position `json:"reverses,omitzero"` // the entry that this one undoes
	Origin         *Position `json:"origin,omitzero"`   // the TRANSFER_OUT that this step continues
	Reason         string    `json:"reason,omitzero"`   // why that transfer was refused
	AllowOverdraft bool      `json:"allow_overdraft,omitzero"`
}

// Note is what a statement shows beside an amount. A request may leave out each part.
type Note struct {
	Type     string `json:"type,omitzero"` // a word for reports, such as FEE
	BookedOn string `json:"booked_on"`     // such as 2026-01-31; by default today, in UTC
	Memo     string `json:"memo,omitzero"`
}

// Terms are fixed when an account is opened.
type Terms struct {
	Currency       string `json:"currency,omitzero"`
	OverdraftMinor int64  `json:"overdraft_minor,omitzero"` // how far the available balance may go below zero
	Unlimited      bool   `json:"unlimited,omitzero"`       // it may go any distance
}

// Posting is one leg of an entry. An entry has at most one for each account.
type Posting struct {
	Account     Account `json:"account"`
	Currency    string  `json:"currency"`
	Side        string  `json:"side"`         // CR adds to the balance, and DR takes from it
	AmountMinor int64   `json:"amount_minor"` // above zero
}

func newPosting(a Account, currency string, signedMinor int64) Posting {
	if signedMinor < 0 {
		return Posting{a, currency, "DR", -signedMinor}
	}
	return Posting{a, currency, "CR", signedMinor}
}

// Signed returns what the posting adds to its account's balance.
func (p Posting) Signed() int64 {
	if p.Side == "DR" {
		return -p.AmountMinor
	}
	return p.AmountMinor
}

// Move returns the two postings that take the entry's amount from one account to another.
func (e Entry) Move(from, to Account) []Posting {
	return []Posting{newPosting(from, e.Currency, -e.AmountMinor), newPosting(to, e.Currency, e.AmountMinor)}
}

// Hold reserves money for a transfer, until it is captured, is released, or expires.
type Hold struct {
	ID          uuid.UUID `json:"id"`
	From        Account   `json:"from"`
	To          Account   `json:"to"`
	AmountMinor int64     `json:"amount_minor"`
	PlacedAt    time.Time `json:"placed_at"`
	ExpiresAt   time.Time `json:"expires_at"`
}

// Kind says what an entry does.
type Kind string

// The kinds of entries.
const (
	KindEntry         Kind = "ENTRY"             // has any number of legs
	KindTransfer      Kind = "TRANSFER"          // has two legs
	KindOut           Kind = "TRANSFER_OUT"      // from the sender into transit
	KindIn            Kind = "TRANSFER_IN"       // from transit to the receiver
	KindRefused       Kind = "TRANSFER_REFUSED"  // the receiver can't take the money
	KindReturned      Kind = "TRANSFER_RETURNED" // from transit back to the sender
	KindReversal      Kind = "REVERSAL"
	KindOpened        Kind = "ACCOUNT_OPENED"
	KindOpenedForeign Kind = "FOREIGN_ACCOUNT_OPENED" // stops a reader that knows only the home currency
	KindClosed        Kind = "ACCOUNT_CLOSED"
	KindHeld          Kind = "HOLD_PLACED"
	KindReleased      Kind = "HOLD_RELEASED"
)

// The log sorts entries under three headers, by which a sink can select them.
var (
	posted    = waltz.Kind[Entry]{Header: 10, Name: "ledger.posted"}
	corrected = waltz.Kind[Entry]{Header: 11, Name: "ledger.corrected"}
	lifecycle = waltz.Kind[Entry]{Header: 12, Name: "ledger.lifecycle"}

	Headers = []waltz.Kind[Entry]{posted, corrected, lifecycle}
)

func (k Kind) header() waltz.Kind[Entry] {
	switch k {
	case KindEntry, KindTransfer, KindOut, KindIn:
		return posted
	case KindRefused, KindReturned, KindReversal:
		return corrected
	}
	return lifecycle
}
