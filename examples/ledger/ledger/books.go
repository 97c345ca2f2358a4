package ledger

import (
	"context"

	"github.com/waltz-log/waltz/waltz"
)

// Accounts answers questions about accounts. All answers are from the same moment. It is valid
// only during the execution that it was made for.
type Accounts interface {
	// Standing returns the state of an account, or the zero value if there is none.
	Standing(ctx context.Context, a Account) (Standing, error)
	// Parties returns the Standing of two accounts. Both are read together.
	//
	// A context locks only the parts of this result on which it depends: a credit does not lock the receiver's balance.
	// So it reads with txcontext.Unguarded, and the ledger's tests check its locks by races.
	Parties(ctx context.Context, from, to Account) (sender, receiver Standing, err error)
}

// Books answers all of the ledger's questions about its view, as Accounts does.
type Books interface {
	Accounts
	// Crossing returns a transfer across partitions. found is false if the view does not
	// show its TRANSFER_OUT.
	Crossing(ctx context.Context, o Origin) (c Crossing, found bool, err error)
	// Pending returns pending transfers that left partition p, in the order of their IDs.
	// It returns only IDs above the given one, and at most limit transfers.
	Pending(ctx context.Context, p waltz.Partition, above waltz.ID, limit int) ([]Crossing, error)
	// PendingFrom reports whether a transfer from an account is pending.
	PendingFrom(ctx context.Context, a Account) (bool, error)
}

// Standing is the state of an account.
type Standing struct {
	Known        bool // the account was opened, or has a posting
	Closed       bool
	BalanceMinor int64
}

// Open reports whether there can be new postings on the account.
func (s Standing) Open() bool { return s.Known && !s.Closed }

// Crossing is a transfer across partitions.
type Crossing struct {
	Origin
	From, To    Account
	AmountMinor int64
	BookedOn    Date
	Type        string
	Status      Status
	Reason      string // why it was refused
}

// Status is how far a transfer across partitions is.
type Status string

// The statuses. A refused transfer still counts as pending, because its money is on its way
// back to the sender.
const (
	Pending  Status = "pending"
	Refused  Status = "refused"
	Credited Status = "credited"
	Returned Status = "returned"
)
