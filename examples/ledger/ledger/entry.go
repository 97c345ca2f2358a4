package ledger

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/waltz"
)

// The headers of the ledger's transactions.
const (
	HeaderPosted    waltz.Header = 10 // postings
	HeaderCorrected waltz.Header = 11 // refused transfers, and the return of their money
	HeaderLifecycle waltz.Header = 12 // accounts opened and closed
)

// Posted, Corrected and Lifecycle declare the ledger's transactions. Their data is an
// [Entry].
var (
	Posted    = waltz.Kind[Entry]{Header: HeaderPosted, Name: "ledger.posted", Codec: Codec{}}
	Corrected = waltz.Kind[Entry]{Header: HeaderCorrected, Name: "ledger.corrected", Codec: Codec{}}
	Lifecycle = waltz.Kind[Entry]{Header: HeaderLifecycle, Name: "ledger.lifecycle", Codec: Codec{}}
)

// Kind says what an entry does.
type Kind string

// The kinds of entries. The first word of each comment names the header.
const (
	KindTransfer Kind = "TRANSFER"          // posted: within a partition
	KindOut      Kind = "TRANSFER_OUT"      // posted: to another partition, into transit
	KindIn       Kind = "TRANSFER_IN"       // posted: from another partition, out of transit
	KindRefused  Kind = "TRANSFER_REFUSED"  // corrected: the receiver can't get the money
	KindReturned Kind = "TRANSFER_RETURNED" // corrected: back out of transit to the sender
	KindOpened   Kind = "ACCOUNT_OPENED"    // lifecycle: may include a first deposit
	KindClosed   Kind = "ACCOUNT_CLOSED"    // lifecycle
)

// Side is the side of a posting.
type Side string

// The sides. A credit adds to the balance, because accounts are liabilities of the bank.
const (
	Debit  Side = "DR"
	Credit Side = "CR"
)

// Currency is the currency of all accounts.
const Currency = "CZK"

// Posting is one side of an entry.
type Posting struct {
	Account     Account `json:"account"`
	Currency    string  `json:"currency"`
	Side        Side    `json:"side"`
	AmountMinor int64   `json:"amount_minor"` // above 0, at most AmountMax
}

// Signed returns what the posting adds to its account's balance.
func (p Posting) Signed() int64 {
	if p.Side == Credit {
		return p.AmountMinor
	}
	return -p.AmountMinor
}

// Lock returns the lock that guards whether the account is open.
func (a Account) Lock() waltz.LockID { return standingLock.ID(uint64(a)) }

// Lock returns the lock that guards the side of the account that the posting changes. The bank's own
// accounts have no locks. For them, the name of the lock is empty.
func (p Posting) Lock() waltz.LockID {
	switch {
	case !p.Account.IsCustomer():
		return waltz.LockID{}
	case p.Side == Debit:
		return debitsLock.ID(uint64(p.Account))
	}
	return creditsLock.ID(uint64(p.Account))
}

// Entry is the data of one transaction of the ledger. Its fields are described in
// schema/transfer.record.yaml, for consumers that know nothing of Go.
//
// The postings of a valid entry add up to zero, and no two of them are on the same account.
// Every entry that [Codec] has encoded or decoded is valid.
type Entry struct {
	Kind           Kind      `json:"kind"`
	Type           string    `json:"type,omitempty"` // the bank's own word: PRIJEM, VYDAJ, VYBER, ...
	BookedOn       Date      `json:"booked_on"`
	AmountMinor    int64     `json:"amount_minor,omitempty"`
	From           Account   `json:"from,omitempty"` // of a transfer of any kind
	To             Account   `json:"to,omitempty"`
	AllowOverdraft bool      `json:"allow_overdraft,omitempty"`
	Postings       []Posting `json:"postings"`

	// For ACCOUNT_OPENED and ACCOUNT_CLOSED.
	Account  Account `json:"account,omitempty"`
	Currency string  `json:"currency,omitempty"`

	// For TRANSFER_IN, TRANSFER_REFUSED and TRANSFER_RETURNED: the TRANSFER_OUT that began
	// the transfer.
	Origin *Origin `json:"origin,omitempty"`
	Reason string  `json:"reason,omitempty"` // why it was refused
}

// Origin names the transaction that began a transfer across partitions.
type Origin struct {
	Partition waltz.Partition `json:"partition"`
	ID        waltz.ID        `json:"id"`
}

func (o Origin) String() string { return fmt.Sprintf("%d/%d", o.Partition, o.ID) }

// pair returns the two postings that move an amount.
func pair(from, to Account, amountMinor int64) []Posting {
	return []Posting{
		{Account: from, Currency: Currency, Side: Debit, AmountMinor: amountMinor},
		{Account: to, Currency: Currency, Side: Credit, AmountMinor: amountMinor},
	}
}

// Kinds returns the declarations of all the ledger's transactions.
func Kinds() []waltz.Kind[Entry] { return []waltz.Kind[Entry]{Posted, Corrected, Lifecycle} }

// IsHeader reports whether a header belongs to the ledger. Other services may use the same
// log.
func IsHeader(h waltz.Header) bool { return HeaderPosted <= h && h <= HeaderLifecycle }

// Of returns the declaration of the transactions that hold entries of this kind.
func (k Kind) Of() waltz.Kind[Entry] {
	switch k {
	case KindRefused, KindReturned:
		return Corrected
	case KindOpened, KindClosed:
		return Lifecycle
	}
	return Posted
}

var errMalformed = errors.New("malformed entry")

// validate reports the first rule that the entry breaks.
func (e *Entry) validate() error {
	switch e.Kind {
	case KindTransfer, KindOut:
	case KindIn, KindRefused, KindReturned:
		if e.Origin == nil {
			return fmt.Errorf("%w: %s without origin", errMalformed, e.Kind)
		}
	case KindOpened, KindClosed:
		if !e.Account.IsCustomer() {
			return fmt.Errorf("%w: %s of account %d", errMalformed, e.Kind, e.Account)
		}
	default:
		return fmt.Errorf("%w: kind %q", errMalformed, e.Kind)
	}
	return e.validatePostings()
}

func (e *Entry) validatePostings() error {
	sum := int64(0)
	for i, p := range e.Postings {
		if p.AmountMinor <= 0 || p.AmountMinor > AmountMax || p.Account == 0 || p.Side != Debit && p.Side != Credit {
			return fmt.Errorf("%w: posting %d: %s %d on account %d", errMalformed, i, p.Side, p.AmountMinor, p.Account)
		}
		for _, earlier := range e.Postings[:i] {
			if earlier.Account == p.Account {
				return fmt.Errorf("%w: two postings on account %d", errMalformed, p.Account)
			}
		}
		sum += p.Signed()
	}
	if sum != 0 {
		return fmt.Errorf("%w: postings sum to %d", errMalformed, sum)
	}
	return nil
}
