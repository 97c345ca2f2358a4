package flow

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// Flow says what the replicas of one session get. It is not safe for concurrent use.
type Flow struct {
	queue
	replicas  []*Progress
	windowMax int // bytes that may be unanswered by one replica
	changed   bool
}

// New returns a Flow without replicas. A replica is sent at most windowMax bytes before it
// answers, or a single group that is larger.
func New(windowMax int) *Flow {
	f := &Flow{windowMax: windowMax}
	f.keptMax = windowMax
	f.Begin(0, txn.None, 0)
	return f
}

// Begin sets the session, and the end of its log before the first append.
func (f *Flow) Begin(id txn.SessionID, high txn.ID, stamp txn.SessionID) {
	f.session, f.high, f.highStamp = id, high, stamp
	f.last, f.committed = high, high
}

// Add begins with a replica that can take appends. Its log ends at last.
func (f *Flow) Add(storage string, last txn.ID) *Progress {
	p := &Progress{storage: storage, took: last, keep: keepNothing, current: last == f.last}
	f.replicas = append(f.replicas, p)
	f.changed = true
	return p
}

// Remove ends the flow to a replica.
func (f *Flow) Remove(p *Progress) {
	f.replicas = slices.DeleteFunc(f.replicas, func(other *Progress) bool { return other == p })
	p.gone, p.current, p.read = true, false, nil
	f.changed = true
	f.trim()
}

// Append adds a frame of new records, the last of which has the ID last. The caller must
// send the group to every replica that is current when Append returns.
func (f *Flow) Append(frame record.Frame, last txn.ID) Group {
	g := f.push(frame, last)
	for _, p := range f.replicas {
		switch {
		case !p.current:
		case p.window.fits(len(frame), f.windowMax):
			p.window.push(last, len(frame))
		default:
			f.fallBehind(p)
		}
	}
	return g
}

// Committed notes that everything up to id is committed. It returns false if that was known
// before.
func (f *Flow) Committed(id txn.ID) bool {
	if id <= f.committed {
		return false
	}
	f.release(id)
	f.trim()
	return true
}

// Answered notes that a replica has synced everything up to last.
func (f *Flow) Answered(p *Progress, last txn.ID) {
	if p.gone || last > f.last {
		return
	}
	p.silent, p.took = 0, max(p.took, last)
	p.window.answered(p.took)
	p.read = slices.DeleteFunc(p.read, func(g Group) bool { return g.Last <= p.took })
	if p.full != nil && last > p.fullAt {
		p.full, f.changed = nil, true
	}
}

// NotTaken handles an error instead of an answer: the storage did not accept the message
// that was sent last. Epoch is that of the message. If the storage has no room, the replica
// gets the message again. Otherwise NotTaken returns false, and the replica has failed.
func (f *Flow) NotTaken(p *Progress, epoch int, err error) bool {
	if p.gone || epoch != p.epoch {
		return true
	}
	p.window.takeBack()
	return f.noRoom(p, err)
}

// Refused handles an answer that refuses a message which the storage had accepted. Epoch is
// that of the message. If the replica has no room, it gets the message and all later ones
// again. Otherwise Refused returns false, and the replica has failed.
//
// The replica also refuses what was sent after this message, since it does not fit its log.
// Those messages have the same epoch, and the next ones have a higher one.
func (f *Flow) Refused(p *Progress, epoch int, err error) bool {
	if p.gone || epoch != p.epoch {
		return true
	}
	p.window = window{}
	p.epoch++
	return f.noRoom(p, err)
}

func (f *Flow) noRoom(p *Progress, err error) bool {
	switch {
	case errors.Is(err, session.ErrFull):
		p.pause = PauseFull
		f.full(p, err, p.sent())
	case errors.Is(err, session.ErrBusy):
		p.pause = PauseBusy
	default:
		return false
	}
	f.fallBehind(p)
	return true
}

// Full notes that a replica can't write what it was sent, because its disk is full.
func (f *Flow) Full(p *Progress, err error) {
	if !p.gone {
		f.full(p, err, p.took)
	}
}

// full notes that a replica has no room. It has room again when it has answered for more
// than the ID had.
func (f *Flow) full(p *Progress, err error, had txn.ID) {
	p.full, p.fullAt, f.changed = fmt.Errorf("storage %s: %w", p.storage, err), had, true
}

func (f *Flow) fallBehind(p *Progress) { p.current, f.changed = false, true }

// Changed reports whether a replica has become current, fallen behind, come, gone, become
// full or got room since the last call.
func (f *Flow) Changed() bool {
	changed := f.changed
	f.changed = false
	return changed
}

// Stalled returns an error if full disks keep a majority from taking appends. Majority must
// report whether a majority of the members fulfils a condition. If no disk is full, the
// result is nil, even if too few replicas are there.
func (f *Flow) Stalled(majority func(fulfils func(storage string) bool) bool) (full error) {
	for _, p := range f.replicas {
		if p.full != nil {
			full = p.full
		}
	}
	able := func(storage string) bool {
		return slices.ContainsFunc(f.replicas, func(p *Progress) bool { return p.storage == storage && p.full == nil })
	}
	if full == nil || majority(able) {
		return nil
	}
	return full
}

// Tick must be called at regular intervals while an answer is missing. It counts for how
// long each replica has been silent. It returns false if no replica owes an answer.
func (f *Flow) Tick() (owed bool) {
	for _, p := range f.replicas {
		if len(p.window.sent) == 0 {
			p.silent = 0
			continue
		}
		owed = true
		if p.silent++; p.full != nil {
			p.silent = 0 // the reason is known
		}
	}
	return owed
}
