// Package status holds what a server reports about itself to operators. It is a leaf, so that
// the server does not import the operators' tools.
package status

import (
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Server describes a running server.
type Server struct {
	metadata.Server
	version.Version
	Partitions int    `json:"partitions"`        // that it owns
	Problem    string `json:"problem,omitempty"` // why it does not answer
}

// Leader is what the server of a partition knows about it.
type Leader struct {
	Server        string        `json:"server,omitempty"` // its name; empty if it is alone
	Open          bool          `json:"open"`
	Session       txn.SessionID `json:"session"`
	HighWaterMark txn.ID        `json:"high_water_mark"`   // last committed transaction that it knows of
	Problem       string        `json:"problem,omitempty"` // why the partition is not open, or can't append now
	// Unfit has the replicas that can't take part until an operator does something about
	// them: the names of their storages, with the reasons.
	Unfit map[string]error `json:"-"`
}
