package replicas

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// Recovery builds the replicas from the entries of a replayed journal.
//
// If the journal is damaged, Recovery continues and notes what is missing. It closes each
// replica that may have lost something, so that the replica takes no more messages. Such
// a replica could break a promise that was lost (I3), or vote for records that it does
// not have.
//
// A gap that can't be read may have had entries of any replica, so it makes all replicas
// suspect. Each journal file begins with the state of all replicas. If a later file shows
// that a replica has lost nothing, the replica is no longer suspect.
type Recovery struct {
	Replicas map[txn.Partition]*State
	Start    session.Start
	Dir      string // folder of the journal, for messages

	// Unknown has the partitions whose state was lost.
	Unknown map[txn.Partition]*damage.Error
	// Oddities has damage that lost nothing.
	Oddities []*damage.Error

	gaps      []*damage.Error                 // places that could not be read
	suspects  map[txn.Partition]*damage.Error // replicas that may have lost something
	permanent map[*damage.Error]bool          // damage that an earlier process has found
	first     uint64                          // number of the oldest file
	seen      bool                            // first is set
}

// NewRecovery returns a Recovery without replicas.
func NewRecovery(dir string, start session.Start) *Recovery {
	return &Recovery{
		Replicas: map[txn.Partition]*State{}, Start: start, Dir: dir,
		Unknown: map[txn.Partition]*damage.Error{}, suspects: map[txn.Partition]*damage.Error{}, permanent: map[*damage.Error]bool{},
	}
}

var _ journal.Replayer = (*Recovery)(nil)

// Entry applies an entry of the journal.
func (v *Recovery) Entry(e journal.Entry, at journal.Place, opens bool) error {
	v.begin(at)
	if e.Kind == journal.State {
		return v.state(e, at, opens)
	}
	if e.Kind == journal.Reset || e.Kind == journal.Gone {
		return v.resetOrEnd(e, at)
	}
	r := v.Replicas[e.Partition]
	if r == nil {
		if len(v.gaps) == 0 && v.Unknown[e.Partition] == nil {
			return fmt.Errorf("partition %d was never created", e.Partition)
		}
		v.unknown(e.Partition, at, "its state was lost")
		return nil
	}
	if e.Kind == journal.Records && e.First != r.Now.Last+1 {
		v.mend(r, e.First, at)
	}
	switch e.Kind {
	case journal.Flushed:
		v.heal(r, e.Last)
	case journal.Damaged:
		return v.marked(r, e)
	case journal.Trim:
		t, ok := decodeTrim(e.Body)
		if !ok {
			return errors.New("journal entry about a trim is incomplete")
		}
		v.prepareTrim(r, e.First, t.below, at)
	}
	v.apply(r, &e, Chunk{At: at, Len: len(e.Body)})
	return nil
}

// prepareTrim adjusts a replica to a Trim. Missing records below its start no longer matter. But
// if the log ends below the start, and there is no session map for the rest, the replica is closed.
func (v *Recovery) prepareTrim(r *State, start txn.ID, below session.Map, at journal.Place) {
	v.heal(r, start-1)
	if start-1 <= r.Now.Last || len(below) > 0 {
		return
	}
	d := v.place(r.Now.Partition, start, damage.Unknown, at, "the session map below its local start was lost")
	r.ClosedBy = d
	r.Now.Last = start - 1
}

// apply applies an entry to a replica. The entry may split or shorten a damaged range. If
// the old range is in permanent, apply adds the new ranges to permanent, too.
func (v *Recovery) apply(r *State, e *journal.Entry, c Chunk) {
	before := slices.Clone(r.Damage)
	r.Apply(e, c)
	for _, d := range r.Damage {
		if slices.Contains(before, d) {
			continue
		}
		v.permanent[d] = slices.ContainsFunc(before, func(b *damage.Error) bool {
			return v.permanent[b] && b.First <= d.First && d.Last <= b.Last
		})
	}
}

// resetOrEnd handles entries that reset or end a replica. What was lost before no longer
// matters then.
func (v *Recovery) resetOrEnd(e journal.Entry, at journal.Place) error {
	r := v.Replicas[e.Partition]
	delete(v.Unknown, e.Partition)
	delete(v.suspects, e.Partition)
	if e.Kind == journal.Gone {
		delete(v.Replicas, e.Partition)
		return nil
	}
	if r == nil {
		r = New(e.Partition, session.Identity{Start: v.Start})
		v.Replicas[e.Partition] = r
	}
	if e.Last > r.Now.Last { // the records that the reset has kept are missing here
		delete(v.Replicas, e.Partition)
		v.unknown(e.Partition, at, "what its reset kept was lost")
		return nil
	}
	r.Apply(&e, Chunk{})
	return nil
}

// marked adds damage that an earlier process has found.
func (v *Recovery) marked(r *State, e journal.Entry) error {
	d, err := mark(&e)
	if err != nil {
		return err
	}
	if d = r.Untrimmed(d); d != nil && d.First <= r.Now.Last {
		r.AddDamage(d)
		v.permanent[d] = true
	}
	return nil
}

func (v *Recovery) begin(at journal.Place) {
	if !v.seen {
		v.seen, v.first = true, at.File
	}
}

// state handles a State entry. It is the first state of a replica, or a later state to
// compare with what was replayed so far.
func (v *Recovery) state(e journal.Entry, at journal.Place, opens bool) error {
	s, err := Decode(e, v.Start)
	if err != nil {
		return err
	}
	old := v.Replicas[e.Partition]
	switch {
	case old == nil && (!opens || at.File == v.first && len(v.gaps) == 0):
		// Files before the oldest one were freed, so synced segments have all their
		// records.
		s.InSegments, s.Synced = s.Now.Last, s.Now.Last
	case old == nil:
		v.lost(s, s.Synced+1, s.Now.Last, at, "the journal before it was lost")
	default:
		v.reconcile(old, s, at)
	}
	for _, d := range s.Damage {
		v.permanent[d] = true
	}
	delete(v.Unknown, e.Partition)
	delete(v.suspects, e.Partition)
	v.Replicas[e.Partition] = s
	return nil
}

// reconcile compares the replayed replica old with s, a later state from the journal. It
// copies the places of the records and the damage to s, and notes the records that are
// missing.
func (v *Recovery) reconcile(old, s *State, at journal.Place) {
	agreed := session.Agreement(old.Now.Map, old.Now.Last, s.Now.Map, s.Now.Last)
	v.heal(old, s.Synced)
	old.Flushed(min(s.Synced, old.Now.Last))
	if agreed < old.Now.Last {
		old.truncate(agreed) // the entry of a truncation was lost
	}
	s.Tail, s.Cuts, s.Moves = old.Tail, old.Cuts, old.Moves
	s.InSegments = max(old.InSegments, s.Synced)
	for _, d := range old.Damage {
		if d = s.Untrimmed(d); d != nil {
			s.AddDamage(d)
		}
	}
	if s.ClosedBy == nil && len(s.Damage) > 0 {
		s.ClosedBy = old.ClosedBy
	}
	v.lost(s, max(agreed, s.InSegments)+1, s.Now.Last, at, "entries before it were lost")
}

// mend adjusts a replica to a frame that does not continue its log, because earlier
// entries were lost.
func (v *Recovery) mend(r *State, first txn.ID, at journal.Place) {
	if first <= r.Now.Last {
		r.Now.ApplyTruncate(first - 1)
		r.truncate(first - 1)
	}
	v.lost(r, r.Now.Last+1, first-1, at, "entries before it were lost")
	if r.ClosedBy == nil {
		r.ClosedBy = v.place(r.Now.Partition, first, damage.Unknown, at, "entries before it were lost")
	}
	r.Now.Last = first - 1
}

// lost notes that the records first to last are missing, and closes the replica.
func (v *Recovery) lost(r *State, first, last txn.ID, at journal.Place, why string) {
	if first > last {
		return
	}
	d := v.place(r.Now.Partition, first, last, at, why)
	r.AddDamage(d)
	if r.ClosedBy == nil {
		r.ClosedBy = d
	}
}

// heal forgets missing records that are in synced segments after all.
func (v *Recovery) heal(r *State, synced txn.ID) {
	healed := false
	r.Damage = slices.DeleteFunc(r.Damage, func(d *damage.Error) bool {
		ok := d.Last <= synced && !v.permanent[d]
		healed = healed || ok
		return ok
	})
	if healed && len(r.Damage) == 0 && r.ClosedBy != nil && r.ClosedBy.Last != damage.Unknown {
		r.ClosedBy = nil
	}
}

// Lost handles an entry with a damaged body.
func (v *Recovery) Lost(e journal.Entry, at journal.Place, why string) {
	v.begin(at)
	r := v.Replicas[e.Partition]
	switch {
	case r == nil:
		v.unknown(e.Partition, at, why)
	case e.Kind == journal.Records:
		if e.First != r.Now.Last+1 {
			v.mend(r, e.First, at)
		}
		v.lost(r, e.First, e.Last, at, why)
		r.Now.Map = r.Now.Map.Extend(max(e.Session, r.Now.LastStamp), e.First)
		r.Now.Last, r.Now.LastStamp = e.Last, max(e.Session, r.Now.LastStamp)
		r.Now.ApplyCommitted(e.Committed)
	case e.Kind == journal.Trim: // the next session brings the retention again
		v.Oddities = append(v.Oddities, v.place(e.Partition, 0, txn.None, at, why))
		e.Body = nil
		v.prepareTrim(r, e.First, nil, at)
		v.apply(r, &e, Chunk{})
	default:
		v.Oddities = append(v.Oddities, v.place(e.Partition, 0, txn.None, at, why))
	}
}

// Gap handles a place that can't be read. It makes all replicas suspect.
func (v *Recovery) Gap(at journal.Place, why string) {
	v.begin(at)
	v.gaps = append(v.gaps, v.place(0, 0, damage.Unknown, at, why))
	for p, r := range v.Replicas {
		if v.suspects[p] == nil {
			v.suspects[p] = v.place(p, r.Now.Last+1, damage.Unknown, at, why)
		}
	}
}

// Odd notes damage that lost nothing.
func (v *Recovery) Odd(at journal.Place, why string) {
	v.Oddities = append(v.Oddities, v.place(0, 0, txn.None, at, why))
}

// unknown notes that the state of a partition was lost.
func (v *Recovery) unknown(p txn.Partition, at journal.Place, why string) {
	if v.Unknown[p] == nil {
		v.Unknown[p] = v.place(p, 0, damage.Unknown, at, why)
	}
}

// place returns an error for damage at this place of the journal.
func (v *Recovery) place(p txn.Partition, first, last txn.ID, at journal.Place, why string) *damage.Error {
	name := journal.MarkName
	if at.File > 0 {
		name = journal.FileName(at.File)
	}
	return &damage.Error{Partition: p, First: first, Last: last, File: path.Join(v.Dir, name), Offset: at.Offset, Reason: why}
}

// End completes the recovery. It closes the replicas that are still suspect. If a
// partition has records on the disk but no state in the journal, End adds a closed
// replica for it. onDisk has all partitions with a folder. The value is true if there are
// segments in the folder.
func (v *Recovery) End(onDisk map[txn.Partition]bool) {
	for p, d := range v.suspects {
		if r := v.Replicas[p]; r.ClosedBy == nil {
			d.First = min(d.First, r.Now.Last+1)
			r.ClosedBy = d
		}
	}
	for p, segments := range onDisk {
		if v.Replicas[p] == nil && v.Unknown[p] == nil && (segments || len(v.gaps) > 0) {
			v.unknown(p, journal.Place{File: v.first}, "its state is not in the journal")
		}
	}
	for p, d := range v.Unknown {
		r := New(p, session.Identity{Start: v.Start})
		r.ClosedBy, r.Damage = d, []*damage.Error{d}
		v.Replicas[p] = r
	}
	closed := false
	for _, r := range v.Replicas {
		r.Settle()
		closed = closed || r.ClosedBy != nil
	}
	if closed { // the closed replicas already name the place and the reason
		return
	}
	for _, d := range v.gaps {
		d.Last = txn.None
		v.Oddities = append(v.Oddities, d)
	}
}
