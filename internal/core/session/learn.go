package session

import (
	"slices"

	"github.com/waltz-log/waltz/internal/core/quorum"
)

// A newcomer is a storage that is in M's target but not a member of the open session. It
// gets the committed records from the members' storages while appends go on. It has
// promised the session, so that no lower session can write to it. But it never installs the
// session, takes no appends, and does not count towards a majority.
//
// When all newcomers are near the end of the log, the next session can open on the target.
// Then there is little left to copy, so the pause is short.

// targets returns the storages that should be members of this session.
func (l *Leader) targets() []string {
	members := l.m.MemberNames()
	if l.phase >= open || l.keep && len(members) > 0 && !SameStorages(l.m.Target, l.prepared) {
		return members
	}
	return l.m.Target
}

// newcomer reports whether a storage should be a member of the next session and is not a
// member of this one.
func (l *Leader) newcomer(storage string) bool {
	_, member := l.m.Member(storage)
	return l.phase == open && !member && slices.Contains(l.m.Target, storage)
}

// Wants reports whether the session uses a storage, as a member or as a new replica.
func (l *Leader) Wants(storage string) bool { return l.replica(storage) != nil && l.wanted(storage) }

// wanted is Wants for a storage that is in l.replicas.
func (l *Leader) wanted(storage string) bool {
	_, member := l.m.Member(storage)
	return l.phase < open || member || slices.Contains(l.m.Target, storage)
}

// followTarget begins with new newcomers, and copies again to those that wait.
func (l *Leader) followTarget() {
	if l.phase != open {
		return
	}
	for _, storage := range l.m.Target {
		if !l.newcomer(storage) {
			continue
		}
		r := l.replica(storage)
		if r == nil {
			r = &replica{storage: storage}
			l.replicas = append(l.replicas, r)
		}
		if r.step <= unfit {
			l.openReplica(r)
		}
		l.bringIn(r)
		l.refresh(r)
	}
	l.offerSwitch()
}

// refresh copies the latest committed records to a newcomer that waits for the others.
func (l *Leader) refresh(r *replica) {
	if r.step == learned && r.last < l.committed {
		r.near, r.goal = false, l.committed
		l.copyTo(r)
	}
}

// learn continues after a copy to a newcomer. If the copy reached everything that was
// committed when it was sent, the newcomer is near the end: it lacks only what was
// committed during one message. Otherwise learn copies more, and also brings the newcomers
// up to date that are waiting for this one.
func (l *Leader) learn(r *replica) {
	if r.last >= r.goal {
		r.step, r.near = learned, true
		l.offerSwitch()
		return
	}
	r.goal = l.committed
	l.copyTo(r)
	for _, other := range l.replicas {
		if l.newcomer(other.storage) {
			l.refresh(other)
		}
	}
}

// offerSwitch emits Switchable, once for each target, when all newcomers are near the end.
func (l *Leader) offerSwitch() {
	if l.offered || len(l.m.Target) == 0 || SameStorages(l.m.Target, l.m.MemberNames()) {
		return
	}
	able := 0
	for _, storage := range l.m.Target {
		r := l.replica(storage)
		switch {
		case r != nil && (r.step == counted || r.step == learned && r.near):
			able++
		case l.newcomer(storage):
			return
		}
	}
	if quorum.Reached(able, len(l.m.Target)) {
		l.offered = true
		l.emit(Switchable{Target: slices.Clone(l.m.Target)})
	}
}
