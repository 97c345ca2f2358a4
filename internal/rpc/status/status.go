// Package status holds what a server reports about itself to operators. It is a leaf, so that
// the server does not import the operators' tools.
package status

import (
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/metadata"
)

// Access says how a process is protected. It is zero if the process has not answered.
type Access struct {
	NoPolicy bool `json:"no_policy,omitempty"` // it runs without a policy file
	// PolicyBroken means that its policy file can't be used, so an older policy applies.
	PolicyBroken bool `json:"policy_broken,omitempty"`
	// CertificateExpires is when its certificate expires, or an authority's on which it rests. It is
	// zero without TLS.
	CertificateExpires time.Time `json:"certificate_expires,omitzero"`
}

// Server describes a server.
type Server struct {
	metadata.Server
	version.Version
	Access
	Partitions int    `json:"partitions"`          // that it owns
	Problem    string `json:"problem,omitempty"`   // why it does not answer
	Unable     string `json:"unable,omitempty"`    // why the cluster can't rely on it although it answers
	Probation  string `json:"probation,omitempty"` // why it gets partitions only if no other server can take them
	// Connection says how a server of a log in PostgreSQL reaches the others: "direct", or "relay" if it needs that for any.
	Connection string `json:"connection,omitempty"`
}

// StoragesFull is the Problem of a partition that waits for room.
const StoragesFull = "nothing can be committed, since storages are full"

// Sealed is the Problem of a partition of a sealed log.
const Sealed = "the log is sealed; if it has moved, use its new address, and otherwise undo that with waltz log unseal"

// NoTrouble is the TrimTrouble of a partition whose trimming needs no operator.
const NoTrouble = "none"

// Leader is what the server of a partition knows about it.
type Leader struct {
	Server        string        `json:"server,omitempty"` // its name; empty if it is alone
	Open          bool          `json:"open"`
	Session       txn.SessionID `json:"session"`
	HighWaterMark txn.ID        `json:"high_water_mark"`   // last committed transaction that it knows of
	Problem       string        `json:"problem,omitempty"` // why the partition is not open, or can't append now
	// TrimWaitsFor says why the partition's local start does not rise although the retention asks
	// for it. It is empty if nothing holds it back.
	TrimWaitsFor string `json:"trim_waits_for,omitempty"`
	// TrimTrouble is the label of that reason in the metrics if it needs an operator, and otherwise
	// [NoTrouble].
	TrimTrouble string `json:"-"`
	// ClockAhead is how far the last transaction's time is ahead of the server's clock.
	ClockAhead time.Duration `json:"-"`
	// Unfit has the replicas that can't take part until an operator does something about
	// them: the names of their storages, with the reasons.
	Unfit map[string]error `json:"-"`
	// Details is nil if no session is open, or if the server's release does not tell them.
	Details *Details `json:"-"`
}

// Details is what an open store session knows about its replicas.
type Details struct {
	State metadata.PartitionState // as the session has last read or written it
	// Out has the storages on whose replicas the session can't rely now, with the reason why the
	// server can't use them. The reason is empty for a member that is catching up.
	Out map[string]string
}
