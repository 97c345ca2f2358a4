package session

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Round is one question to the members: is this session still the latest? If a majority
// says so, no other session had opened when the round began. So the server knew everything
// that was committed by then. This is the read index of Raft (see [Confirm]).
//
// Any two majorities share a replica. A later session opens only after a majority of the
// members has promised it, and a replica that has promised it does not confirm this one. For
// that, only members with the incarnation and start that M was written for may answer.
type Round struct {
	after txn.ID
	yes   []confirmed
}

type confirmed struct {
	storage string
	self    Identity
}

// NewRound begins a round. A commit of records that are appended from now on answers it, too.
func (l *Leader) NewRound() *Round { return &Round{after: l.last} }

// Confirmed notes that a replica has answered [Confirm] without an error. It must have been
// asked after the round began.
func (r *Round) Confirmed(storage string, self Identity) {
	r.yes = append(r.yes, confirmed{storage, self})
}

// Needs reports whether a replica should be asked: it counts and has not confirmed yet.
func (l *Leader) Needs(r *Round, storage string, self Identity) bool {
	return l.Counts(storage, self) && !slices.Contains(r.yes, confirmed{storage, self})
}

// Latest reports whether a round has shown that the session was the latest when it began.
func (l *Leader) Latest(r *Round) bool {
	return l.committed > r.after || l.Majority(func(storage string) bool {
		return slices.ContainsFunc(r.yes, func(c confirmed) bool { return c.storage == storage && l.Counts(storage, c.self) })
	})
}
