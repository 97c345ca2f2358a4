package contract

import "github.com/waltz-log/waltz/internal/base/txn"

// Reaction is a reaction of a build. A subscription has one for each of its kinds.
type Reaction struct {
	Name  string     `json:"name"`
	Kind  txn.Header `json:"kind"`  // of its causes; that of a timer or a schedule belongs to no kind
	First string     `json:"first"` // the service in which it began
	// Timer says that the reaction decides when a time has come. Releases before 0.9.0 drop it.
	Timer bool `json:"timer,omitempty"`
}
