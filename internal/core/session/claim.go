package session

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// M decides which sessions there are. But M can be an old copy: it was restored from a
// backup, or a second server works on a copy. Then its next session numbers may have been
// used before, and its members may have been replaced. The storages know what really
// happened. Four rules make a leader notice it:
//
//   - A session number is drawn at random above the last one. So two servers never claim
//     the same number, even if they use different copies of M.
//   - Before it claims a number, a leader asks all storages of the cluster which sessions
//     they have promised and installed. A number that M never gave out proves that M is
//     old. The attempt ends with [ErrMetadataOld], and nothing was changed.
//   - A leader claims a number only when a majority of the members has answered. Otherwise
//     the numbers in M could grow past a number that an absent storage has promised, and
//     that storage could no longer prove anything.
//   - A replica replaces a promise only if the leader knows of that promise (Open.After).
//     A replica that has promised a number that M never gave out is opened last, after a
//     majority of the members has promised the leader's own number.
//
// Why is this enough? Assume that M is an old copy, and that a session has opened since
// with the newer metadata. The first such session had promises from a majority of the
// members that M names. A session that opens with M needs a majority of the same members.
// So both majorities share a replica. If this replica promised the other session first, it
// tells this leader, which then gets no majority. If it promised this session first, it
// tells the other leader, which then ends.
//
// If only a few replicas have promised an unknown number, and none has installed it, then
// no session has opened with that number. None can open with it any more when the others
// have promised this session. So one of two servers wins when both claim at the same time.

// DrawMax is the limit of the random number that is added to each new session number. Two
// servers draw the same number only once in 16 million times. At the same time, it is
// small enough that session numbers never run out.
const DrawMax = 1 << 24

// ask begins the attempt. It asks all storages of the cluster what they have promised.
func (l *Leader) ask(storages []string) {
	l.phase, l.unanswered = asking, len(storages)
	for _, name := range storages {
		l.emit(SendAsk{Storage: name, Message: Ask(l.partition)})
	}
	l.loadWhenAnswered()
}

// loadWhenAnswered reads M as soon as every storage has answered or failed, or the time is
// up.
func (l *Leader) loadWhenAnswered() {
	if l.phase == asking && (l.unanswered <= 0 || l.waited) {
		l.phase, l.compared = loading, len(l.told)
		l.emit(LoadM{})
	}
}

// handleTold handles an answer to SendAsk.
func (l *Leader) handleTold(t Told) {
	if l.phase < claiming {
		l.unanswered, l.stuck = l.unanswered-1, false
		l.told = append(l.told, t)
		l.loadWhenAnswered()
		return
	}
	if r := l.replica(t.Storage); r != nil && r.step == asked {
		l.openAsked(r, t)
	}
}

// consider claims a number, unless the answers of the storages show that M is old. M was
// read after these answers, so it knows every number that had been claimed in it by then.
func (l *Leader) consider(m PartitionState, draw txn.SessionID) {
	if len(m.Target) == 0 {
		l.end(ErrNoTarget)
		return
	}
	known, old := m.Compare(l.told[:l.compared])
	switch {
	case known || l.unasked || l.trusted && len(l.told) > 0:
		l.claim(m, l.highest(m)+1+draw)
	case l.compared < len(l.told): // more storages have answered in the meantime
		l.phase = asking
		l.loadWhenAnswered()
	case l.unanswered > 0:
		l.phase = asking
	case old != nil:
		l.end(old)
	default:
		l.phase, l.stuck = asking, true // until a failed storage is asked again
	}
}

// highest returns the highest session number that M or a storage knows.
func (l *Leader) highest(m PartitionState) txn.SessionID {
	id := m.Session
	for _, t := range l.told {
		id = max(id, t.Promised)
	}
	return id
}

// openAsked sends Open to a replica that has told what it has promised. If it has promised
// a session that M does not know, it must wait until a majority of the members has promised
// this one.
func (l *Leader) openAsked(r *replica, t Told) {
	switch {
	case l.phase == choosing && t.Installed >= l.session:
		l.end(l.m.old(r.storage, "installed", t.Installed)) // impossible in this session: no log was chosen yet
	case t.Promised > l.session:
		l.end(fmt.Errorf("%w: storage %s has promised session %d", ErrFenced, r.storage, t.Promised))
	case l.sole(r) && t.Installed < l.session:
		l.end(fmt.Errorf("%w: storage %s does not know session %d", ErrRolledBack, r.storage, l.session))
	case l.phase == choosing && !l.m.Gave(t.Promised) && !l.fenced() && !l.trusted:
		r.waits = &t
	default:
		r.waits = nil
		r.step = opening
		l.emit(SendOpen{Storage: r.storage, Message: Open{Partition: l.partition, Session: l.session, After: t.Promised}})
	}
}

// fenced reports whether a majority of the members has promised this session. None of them
// had promised an unknown session before, and none will promise a lower one now. So no
// other server can open such a session any more.
func (l *Leader) fenced() bool {
	return l.Majority(func(storage string) bool {
		r := l.replica(storage)
		return r != nil && r.step == promised
	})
}

// openWaiting opens the replicas that have promised an unknown session, as soon as that
// session can no longer open.
func (l *Leader) openWaiting() {
	if l.phase == choosing && !l.fenced() {
		return
	}
	for _, r := range l.replicas {
		if r.step == asked && r.waits != nil && l.phase != ended {
			l.openAsked(r, *r.waits)
		}
	}
}
