package session

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
)

// judge rejects a replica that can't take part. If a member has no vote, it reports why,
// because the choice may be waiting for this vote.
func (l *Leader) judge(r *replica) {
	if err := l.check(r); err != nil {
		l.reject(r, err)
		return
	}
	l.rejectTwin(r)
	if m, member := l.m.Member(r.storage); l.phase == choosing && member && r.step == promised && !l.votes(r) {
		r.why = voteless(r.promise, m)
		l.emit(Unfit{Storage: r.storage, Err: r.why})
	}
}

// voteless returns the reason why a member's promise is not a vote.
func voteless(p Promise, m Member) error {
	if m.Incarnation == 0 {
		return fmt.Errorf("%w, or is new: the metadata does not know its incarnation %d", ErrWiped, p.Replica.Incarnation)
	}
	return fmt.Errorf("%w: it is incarnation %d and has installed session %d, but the metadata names incarnation %d and session %d",
		ErrWiped, p.Replica.Incarnation, p.Installed, m.Incarnation, m.Installed)
}

func (l *Leader) reject(r *replica, why error) {
	r.step, r.near, r.why = unfit, false, why
	l.emit(Unfit{Storage: r.storage, Err: why})
}

// givenUp returns the error for a replica that has committed records which the session's
// log does not have. A session never chooses a log without committed records. But an
// operator can choose one, with a forced recovery.
func givenUp(p Promise, agreed txn.ID) error {
	return fmt.Errorf("%w: %d to %d; reset it", ErrGivenUp, agreed+1, p.Committed)
}

// Unfit returns the replicas that can't take part until an operator does something about
// them. The keys are the names of their storages, the values the reasons.
func (l *Leader) Unfit() map[string]error {
	all := map[string]error{}
	for _, r := range l.replicas {
		if r.step == unfit && l.wanted(r.storage) && NeedsOperator(r.why) {
			all[r.storage] = r.why
		}
	}
	return all
}

// check returns an error if no replica of this partition can have such a state.
func (l *Leader) check(r *replica) error {
	p := r.promise
	if err := Map(p.Map).Check(p.Last); err != nil {
		return fmt.Errorf("%w: %w", ErrForeignData, err)
	}
	switch {
	case p.Installed > p.Promised || p.Committed > p.Last || p.Replica.Incarnation == 0:
		return fmt.Errorf("%w: installed %d, promised %d, committed %d, last %d", ErrForeignData, p.Installed, p.Promised, p.Committed, p.Last)
	case p.Start < 0 || p.Start-1 > p.Committed:
		return fmt.Errorf("%w: it begins at %d, but only the records up to %d are committed", ErrForeignData, p.Start, p.Committed)
	case len(l.m.Members) == 0 && p.Last != txn.None:
		return fmt.Errorf("%w: the partition is new, but the replica has records up to %d", ErrForeignData, p.Last)
	}
	return nil
}

// rejectTwin rejects a replica that has already answered under another storage's name.
// Otherwise one disk with two names would count as two of three members (I1). The replica
// takes part under the name that M knows, unless it is already being installed under the
// other one.
func (l *Leader) rejectTwin(r *replica) {
	twin := l.twin(r)
	if twin == nil {
		return
	}
	if twin.step == promised && l.remembered(r) && !l.remembered(twin) {
		r, twin = twin, r
	}
	l.reject(r, fmt.Errorf("%w: %s and %s are both incarnation %d", ErrOneReplica, r.storage, twin.storage, r.promise.Replica.Incarnation))
}

// twin returns the same replica under another storage's name, or nil.
func (l *Leader) twin(r *replica) *replica {
	for _, other := range l.replicas {
		if other != r && other.step >= promised && other.promise.Replica.Incarnation == r.promise.Replica.Incarnation {
			return other
		}
	}
	return nil
}

// remembered reports whether M names this replica's incarnation for its storage.
func (l *Leader) remembered(r *replica) bool {
	m, ok := l.m.Member(r.storage)
	return ok && r.promise.Replica.Incarnation == m.Incarnation
}

// votes reports whether a replica's promise counts in the choice (step 3). The replica must
// be the one that M remembers, and must have installed at least the session that M says.
func (l *Leader) votes(r *replica) bool {
	m, ok := l.m.Member(r.storage)
	if !ok || r.step != promised {
		return false
	}
	return l.remembered(r) && r.promise.Installed >= m.Installed
}

// giveUpIfAllAnswered ends the attempt if all replicas have answered and too few can take
// part. So the operator hears of it at once. If some replicas have failed instead, the
// attempt goes on, but is not Alive.
func (l *Leader) giveUpIfAllAnswered() {
	if l.phase != choosing && l.phase != installing {
		return
	}
	var why error
	able := 0
	for _, r := range l.replicas {
		switch {
		case r.step == away || r.step.asks():
			return
		case r.why != nil && (r.step == unfit || l.phase == choosing):
			why = also(why, r)
		case l.phase == installing && slices.Contains(l.targets(), r.storage):
			able++
		}
	}
	if l.phase == choosing || !quorum.Reached(able, len(l.targets())) {
		l.end(fmt.Errorf("%w: %w", ErrNoMajority, why))
	}
}

// also adds the reason of one replica to an error with the reasons of others.
func also(err error, r *replica) error {
	if err == nil {
		return fmt.Errorf("storage %s: %w", r.storage, r.why)
	}
	return fmt.Errorf("%w; storage %s: %w", err, r.storage, r.why)
}
