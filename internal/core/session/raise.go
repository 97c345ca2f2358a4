package session

import (
	"bytes"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// retention is what a Leader knows about the local start. It raises the start in two steps: first
// in M, and then in the replicas (rule 7). So no replica lacks a record that M says it has.
type retention struct {
	start    txn.ID // M or a replica has had this start, so it may be sent to replicas
	asked    txn.ID // the highest start that Raise has asked for
	setting  Configure
	revision int // counts the changes of setting
}

// Start returns the local start: the first ID that the replicas must have.
func (l *Leader) Start() txn.ID { return l.retention.start }

// configure notes a setting, and sends it to the replicas if it is new.
func (l *Leader) configure(e Configure) {
	known := l.retention.setting
	if len(e.Setting) == 0 || bytes.Equal(e.Setting, known.Setting) && e.SegmentBytes == known.SegmentBytes {
		return
	}
	l.retention.setting = e
	l.retention.revision++
	l.trimReplicas()
}

// raise asks for a higher start. The last committed record always stays, since the next session
// reads its time.
func (l *Leader) raise(start txn.ID) {
	if l.phase != open {
		return
	}
	l.retention.asked = max(l.retention.asked, min(start, l.committed))
	l.recordStart()
}

// recordStart writes a higher start into M. It also does so if M is an old copy with a lower one.
func (l *Leader) recordStart() {
	start := max(l.retention.asked, l.retention.start)
	if l.phase != open || l.changing || start <= l.m.Start {
		return
	}
	l.change(l.m.Clone().startingAt(start, l.logMap))
}

// learnStart notes a start that M or a replica has. A replica's is above that of M only if M is an
// old copy. Since trimming needs no new session, nothing else shows that.
func (l *Leader) learnStart(start txn.ID) {
	l.retention.start = max(l.retention.start, start)
}

func (l *Leader) trimReplicas() {
	for _, r := range l.replicas {
		l.trim(r)
	}
}

// trim sends the start and the setting to a replica that takes copies or appends, unless it has
// them. One that is behind the start drops all that it has, since a full disk may hold it back.
func (l *Leader) trim(r *replica) {
	start := min(l.retention.start, r.last+1)
	known := r.start >= start && r.revision == l.retention.revision
	if known || r.step < copying || r.trimming {
		return
	}
	l.sendTrim(r, start, nil)
}

// belowStart reports whether a replica lacks records that the others may have dropped.
func (l *Leader) belowStart(r *replica) bool { return r.last+1 < l.retention.start }

// skip lets a replica continue at the start. Its log must be a beginning of the session's.
func (l *Leader) skip(r *replica) {
	r.step = skipping
	l.sendTrim(r, l.retention.start, l.logMap.Cut(l.retention.start-1).Clone())
}

func (l *Leader) sendTrim(r *replica, start txn.ID, below Map) {
	r.trimming = true
	l.emit(SendTrim{Storage: r.storage, Revision: l.retention.revision, Message: Trim{
		Partition: l.partition, Session: l.session, Replica: r.promise.Replica,
		Start: start, Stamp: l.logMap.StampAt(start - 1), Map: below,
		Setting: l.retention.setting.Setting, SegmentBytes: l.retention.setting.SegmentBytes,
	}})
}

// trimmed handles the answer to a Trim.
func (l *Leader) trimmed(e Trimmed) {
	r := l.replica(e.Storage)
	if r == nil || r.step < promised || !r.is(e.Replica) {
		return
	}
	r.start = max(r.start, e.Start)
	r.revision = max(r.revision, e.Revision)
	switch {
	case r.step != skipping:
		r.trimming = false
		l.trim(r)
	case e.Start > r.last+1:
		r.trimming = false
		r.last = e.Start - 1
		l.skipped(r)
	}
}

// skipped continues with a replica that has answered skip. The start may have risen since.
func (l *Leader) skipped(r *replica) {
	if r.promise.Installed == l.session {
		l.resume(r)
		return
	}
	if l.newcomer(r.storage) {
		r.goal = l.committed
	}
	l.copyTo(r)
}

// notTrimmed sends a Trim again. A replica that can't trim still counts.
func (l *Leader) notTrimmed(e NotTrimmed) {
	if r := l.replica(e.Storage); r != nil && r.step >= copying && r.is(e.Replica) {
		r.trimming = false
		l.trim(r)
	}
}
