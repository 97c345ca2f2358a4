package sim

import (
	"fmt"
	"math"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/core/session"
)

// forceRecover gives up a majority of the members, like internal/ops/admin. The operator says
// that the members which don't answer are lost. In half of the cases this is true. In the
// others they come back later, with records that were given up. The fullest log is kept,
// or the one that the operator names.
//
// Nothing may be lost except what the report says. From there on, all rules must hold
// again. Older sessions may still do something, but that is lost.
func (w *world) forceRecover(a action) bool {
	before := w.register.m.Clone()
	silent := a.a & (a.b >> 1)
	if a.b&2 != 0 {
		silent = a.a | a.b>>1
	}
	if len(before.Members) == 0 || w.answering(before, silent) {
		return false
	}
	able := w.candidates(before, silent)
	if len(able) == 0 {
		return false
	}
	named := -1 // the operator may name a replica
	if a.b&12 == 12 {
		named = int(a.b>>4) % len(able)
	}
	kept, promise := w.keepOne(able, named)
	if named >= 0 {
		able = nil
	}
	if a.b&1 == 0 {
		w.destroy(before, silent)
	}
	m := w.register.m.Recover(session.Held{Storage: kept.name, Promise: promise}, 0)
	w.note("the operator recovers from s%d, which ends at %d, installed %d, by claiming %d", int64(kept.index+1), int64(promise.Last), int64(promise.Installed), int64(m.Session))
	agreed := w.agreement(kept)
	w.checkRecovery(before, kept, able, agreed)
	w.checkRegister(&w.register.m, &m)
	w.register.m, w.recovered = m, m.Session
	w.register.version++
	w.giveUpAbove(agreed)
	w.touch()
	if a.a&8 == 0 {
		w.lateTruncates(kept)
	}
	if a.a&3 == 0 {
		w.setTarget(w.drawTarget(a.a>>2, a.b)) // several replicas again; some of them may have been given up
	}
	if a.a&4 == 0 {
		w.takeOver(w.servers[int(a.b>>3)%len(w.servers)], int(a.b>>8)%6)
	}
	return true
}

// keepOne chooses the replica to keep: the one with the fullest log, or the named one. Then
// it claims a session, and the replica promises it. If it refuses, or has other records than
// before, everything begins again, as in internal/ops/admin.
func (w *world) keepOne(able []*storage, named int) (*storage, session.Promise) {
	for {
		kept := able[max(0, named)]
		for _, s := range able {
			if named < 0 && s.disk.state.Promise().Fuller(kept.disk.state.Promise()) {
				kept = s
			}
		}
		held := kept.disk.state.Promise()
		m, open := w.register.m.ClaimRecovery(0, held, w.draw())
		w.register.m = m
		w.register.version++
		kept.up, kept.room = true, hasRoom
		if write, err := kept.mem.state.CheckOpen(open); write && err == nil {
			kept.write(entry{promise: open.Session, committed: txn.None})
			kept.copied = math.MaxInt64
		}
		kept.sync(1)
		promise := kept.disk.state.Promise()
		if promise.Promised == open.Session && promise.SameLog(held) {
			kept.fence = max(kept.fence, promise.Promised)
			return kept, promise
		}
	}
}

// lateTruncates delivers what older sessions have sent to a storage long ago.
func (w *world) lateTruncates(s *storage) {
	for _, t := range w.sessions {
		if p := t.truncates[s.index]; p != nil {
			w.note("a truncation of session %d comes late", int64(t.leader.Session()))
			again := *p
			s.request(&again)
		}
	}
}

// answering reports whether a majority of the members answers and can vote. Then a server
// can open a session, and nothing is given up. Silent has a bit for each storage that
// does not answer.
func (w *world) answering(m session.PartitionState, silent uint16) bool {
	n := 0
	for _, one := range m.Members {
		if w.eligible(one) && silent>>w.storage(one.Storage).index&1 == 0 {
			n++
		}
	}
	return quorum.Reached(n, len(m.Members))
}

// candidates returns the storages that answer and have records, with the newcomers.
func (w *world) candidates(m session.PartitionState, silent uint16) (all []*storage) {
	for _, name := range m.Replicas() {
		if s := w.storage(name); silent>>s.index&1 == 0 && s.disk.state.Last > txn.None {
			all = append(all, s)
		}
	}
	return all
}

func (w *world) destroy(m session.PartitionState, silent uint16) {
	for _, one := range m.Members {
		if s := w.storage(one.Storage); silent>>s.index&1 == 1 {
			w.note("s%d is lost", int64(s.index+1))
			s.format()
		}
	}
}

// agreement returns the last ID up to which a disk has the committed records.
func (w *world) agreement(s *storage) txn.ID {
	end := min(s.disk.state.Last, w.committed())
	for end >= 0 && s.disk.log[end] != w.truth[end] {
		end--
	}
	return end
}

// checkRecovery checks that a forced recovery loses only what its report says. If the
// kept log reaches the session that was open last, these are the records beyond its end,
// and no other available log has more. Otherwise, the records above
// [session.PartitionState.Trusted] may be lost, too.
func (w *world) checkRecovery(m session.PartitionState, kept *storage, able []*storage, agreed txn.ID) {
	d := &kept.disk.state
	if d.Promise().Reached() < m.Opened {
		if known := min(m.Trusted(d.Promise()), w.committed()); agreed < known {
			panic(violation{"recovery", fmt.Sprintf("s%d is kept, which knows everything up to %d to be committed, and differs above %d", kept.index+1, known, agreed)})
		}
		return
	}
	if end := min(d.Last, w.committed()); agreed < end {
		panic(violation{"recovery", fmt.Sprintf("s%d is kept, which ends at %d, and has other records than were committed above %d", kept.index+1, d.Last, agreed)})
	}
	for _, s := range able {
		if more := w.agreement(s); more > agreed {
			panic(violation{"recovery", fmt.Sprintf("s%d is kept, with what was committed up to %d, and s%d has it up to %d", kept.index+1, agreed, s.index+1, more)})
		}
	}
}

// giveUpAbove forgets everything that was committed above an ID. The clients rebuild
// their views and forget their unanswered attempts.
func (w *world) giveUpAbove(end txn.ID) {
	for _, r := range w.truth[end+1:] {
		r.try.committed = txn.None
	}
	w.truth = w.truth[:end+1]
	for i := range w.lastTaken {
		w.lastTaken[i] = txn.None
	}
	for _, r := range w.truth {
		w.mark(r)
	}
	w.recoveries++
	for _, c := range w.clients {
		c.hwm = min(c.hwm, end)
		c.epoch++
		c.subscribed = false
		for _, a := range c.open {
			a.done = true
		}
		c.open = nil
	}
}

// forgotten reports whether an attempt was made before the last recovery, so that its client
// has forgotten it.
func (a *attempt) forgotten() bool { return a.recoveries < a.c.w.recoveries }

// givenUp reports whether a recovery has given up a session. Everything that the session
// still does is lost, and that is allowed.
func (t *serverSession) givenUp() bool { return t.leader.Session() < t.w.recovered }
