package sim

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// A replica's image keeps its trimmed records, so that the checks can compare whole logs. But no
// storage returns a record below its start. Servers read those from the archive, which has every
// record that a session was asked to trim.

// Trims counts what happened to local starts.
type Trims struct {
	Dropped uint64 // replicas that dropped records
	Skipped uint64 // replicas that continued at the start, because they lacked records below it
	Behind  uint64 // those of them that had installed the session
}

func (t *Trims) add(o Trims) {
	t.Dropped += o.Dropped
	t.Skipped += o.Skipped
	t.Behind += o.Behind
}

// raise asks a server to raise the local start, perhaps too far. The server may have been replaced.
// Sometimes the retention has changed, too.
func (s *server) raise(b uint16) {
	t := s.current
	if t == nil || t.ended {
		return
	}
	if b%16 == 0 {
		t.step(session.Configure{Setting: []byte(number(s.w.number()))})
	}
	start := t.leader.Committed() + 2 - txn.ID(b>>4%12)
	s.w.note("%c wants to trim below %d", int64(s.letter()), int64(start))
	t.step(session.Raise{Start: start})
}

// trim handles a Trim.
func (s *storage) trim(t *serverSession, o session.SendTrim) (session.Event, error) {
	m := o.Message
	state := &s.mem.state
	write, err := state.CheckTrim(&m)
	if err != nil {
		return nil, err
	}
	if write {
		s.w.note("%c → s%d: trim below %d, last %d", int64(t.server.letter()), int64(s.index+1), int64(m.Start), int64(state.Last))
		skipped := s.w.recordsOf(m.Map, state.Last+1, m.Start-1)
		s.w.checkRecords(s, skipped)
		s.w.countTrim(state, m)
		s.write(entry{start: m.Start, below: m.Map, recs: skipped, committed: txn.None})
		s.w.checkTrim(t, s)
	}
	return session.Trimmed{Storage: s.name, Replica: m.Replica, Start: m.Start, Revision: o.Revision}, nil
}

func (w *world) countTrim(state *session.ReplicaState, m session.Trim) {
	if state.Last >= m.Start-1 {
		w.trims.Dropped++
		return
	}
	w.trims.Skipped++
	if state.Installed == m.Session {
		w.trims.Behind++
	}
}

// recordsOf returns the records first to last of the log that a session map describes.
func (w *world) recordsOf(m session.Map, first, last txn.ID) (all []*rec) {
	for id := first; id <= last; id++ {
		r := w.written[place{id, m.StampAt(id)}]
		demand(r != nil, "I2", "a replica skips record %d, which nobody has written", id)
		all = append(all, r)
	}
	return all
}

// checkTrim checks that a replica has dropped only committed records, and only those that the
// metadata has given up before (P10).
func (w *world) checkTrim(t *serverSession, s *storage) {
	start := s.mem.state.Start
	demand(start <= w.startMax, "P10", "s%d drops the records below %d, but M has never had a start above %d", s.index+1, start, w.startMax)
	if t.isOpen || w.recoveries < 2 { // a second recovery can bring back a start that the first gave up
		w.checkCommitted(t, s)
	}
}

// checkStart checks a change of M by a server. Its start never goes back, and the record at the
// start is committed (P10).
func (w *world) checkStart(t *serverSession, now, m *session.PartitionState) {
	demand(m.Start >= now.Start, "P10", "the start in M goes back from %d to %d", now.Start, m.Start)
	w.startMax = max(w.startMax, m.Start)
	if m.Start == now.Start || w.disaster || t.givenUp() {
		return
	}
	if m.Start > w.committed() && w.recovered == 0 || m.Start-1 > w.committed() || w.truth[m.Start-1].stamp != m.StartStamp {
		panic(violation{"P10", fmt.Sprintf("M starts at %d after stamp %d, and %d is committed", m.Start, m.StartStamp, w.committed())})
	}
}

// readArchived returns committed records of which the first ones are below the local start.
func (t *serverSession) readArchived(first, last txn.ID) ([]*rec, bool) {
	start := min(t.leader.Start(), last+1)
	local, ok := t.read(start, last)
	var archived []*rec
	for id := first; id < start; id++ {
		archived = append(archived, t.w.written[place{id, t.leader.StampAt(id)}])
	}
	return slices.Concat(archived, local), ok
}
