// Package replicas has the state of one replica that a storage keeps in memory: the
// state of the session protocol, the places of the records, and the known damage. It has
// no I/O, no locks and no goroutines. The storage calls it while it holds its own lock.
//
// A replica has two states, Next and Now, because appends don't wait for each other. Next
// includes everything that is in the queue of the journal. Messages are checked against
// Next. Now includes only what the journal has on the disk. Answers and reads use Now.
// The same entries of the journal change both: Queue changes Next, and Apply changes Now.
// Recovery uses only Apply.
//
// Records up to InSegments are in segments. Later records are in Tail. There is no gap
// between the two, except after damage. Records up to Synced are in synced segments.
//
// Trimmed records count as being in synced segments, so InSegments and Synced are at least
// Now.Start - 1. The first chunk of Tail may begin with trimmed records. Damage has none.
package replicas

import (
	"cmp"
	"slices"
	"sort"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/buffer"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// State is the state of one replica. It is not safe for concurrent use.
type State struct {
	Next, Now  session.ReplicaState
	Tail       []Chunk // records after InSegments, in order
	InSegments txn.ID  // last record in segments
	Synced     txn.ID  // last record in synced segments
	NextCuts   uint64  // number of truncations in Next
	Cuts       uint64  // number of truncations in Now
	Moves      uint64  // how often existing records were moved to another place
	Damage     []*damage.Error
	ClosedBy   *damage.Error // damage because of which the replica takes no messages, or nil

	Service, NextService     Service // Service belongs to Now, NextService to Next
	Retention, NextRetention Retention
}

// Service says whether a replica takes messages.
type Service uint8

// The states of a replica. These numbers are written to the disk.
const (
	InService    Service = iota // takes messages
	OutOfService                // takes no messages, keeps its promises
	Unassigned                  // removed, but its files are kept for the next replica
	Removing                    // removed, and its files are being deleted
	serviceMax   = Removing
)

// afterReset returns the Service after a reset. A replica that is out of service stays
// out of service.
func (s Service) afterReset() Service {
	if s == OutOfService {
		return s
	}
	return InService
}

// Chunk is a frame that is not in a segment yet.
type Chunk struct {
	First, Last txn.ID         // after a truncation, the frame may have records above Last
	Frame       record.Frame   // nil if the frame is only in the journal
	Buffer      *buffer.Buffer // memory of Frame, or nil if it is not used again
	At          journal.Place
	Len         int  // size of the frame in the journal, if Frame is nil
	Cost        int  // bytes of memory that the chunk uses
	Truncated   bool // the frame has records above Last
}

// BytesMin returns the size of the records up to Last. It is 0 if only the journal could tell.
func (c Chunk) BytesMin() int {
	if c.Truncated {
		return len(Cut(c.Frame, c.First, c.Last))
	}
	return max(c.Len, len(c.Frame))
}

// Hold returns a copy of chunks, whose frames can be read until [Release] is called for it.
// The chunks must be in the tail of a replica during the call.
func Hold(chunks []Chunk) []Chunk {
	held := slices.Clone(chunks)
	for _, c := range held {
		c.Buffer.Acquire()
	}
	return held
}

// Release says that the frames of chunks are no longer read.
func Release(chunks []Chunk) {
	for _, c := range chunks {
		c.Buffer.Release()
	}
}

// New returns an empty replica.
func New(p txn.Partition, self session.Identity) *State {
	return Checkpointed(*session.NewReplicaState(p, self))
}

// Checkpointed returns a replica with all records in synced segments.
func Checkpointed(s session.ReplicaState) *State {
	r := &State{Now: s, InSegments: s.Last, Synced: s.Last}
	r.Settle()
	return r
}

// Settle makes Next equal to Now. It is the last step of a recovery.
func (r *State) Settle() {
	r.Next = r.Now
	r.Next.Map = r.Now.Map.Clone()
	r.NextCuts, r.NextService = r.Cuts, r.Service
	r.NextRetention = r.Retention
}

// Queue changes Next after an entry was put into the queue of the journal.
func (r *State) Queue(e *journal.Entry) {
	step(&r.Next, e)
	switch e.Kind {
	case journal.Truncate:
		r.NextCuts++
	case journal.Reset:
		r.NextCuts++
		r.NextService = r.NextService.afterReset()
	case journal.Service:
		r.NextService = Service(e.Session)
		if r.NextService == Removing {
			r.NextCuts++
		}
	case journal.Trim:
		r.NextRetention = r.NextRetention.with(trimOf(e).Retention)
	}
}

// Apply changes Now after the journal has written an entry to the disk. If the entry has
// records, c says where they are. Apply sets First and Last of c. The replica becomes a user
// of its buffer. Apply returns how many bytes of memory were freed.
func (r *State) Apply(e *journal.Entry, c Chunk) (freed int) {
	step(&r.Now, e)
	switch e.Kind {
	case journal.Records:
		c.First, c.Last = e.First, e.Last
		c.Buffer.Acquire()
		r.Tail = append(r.Tail, c)
	case journal.Truncate:
		freed = r.truncate(e.Last)
	case journal.Flushed:
		freed = r.Flushed(min(e.Last, r.Now.Last))
		r.Synced = max(r.Synced, r.InSegments)
	case journal.Reset:
		freed = r.truncate(e.Last)
		freed += r.trim()
		r.Damage, r.ClosedBy, r.Service = nil, nil, r.Service.afterReset()
	case journal.Service:
		if r.Service = Service(e.Session); r.Service == Removing {
			freed = r.truncate(txn.None)
			r.Damage, r.ClosedBy = nil, nil
		}
	case journal.Repaired:
		r.ClearDamage(e.First, e.Last)
	case journal.Trim:
		r.Retention = r.Retention.with(trimOf(e).Retention)
		freed = r.trim()
	}
	return freed
}

func step(s *session.ReplicaState, e *journal.Entry) {
	switch e.Kind {
	case journal.Promise:
		s.ApplyPromise(e.Session)
	case journal.Install:
		s.ApplyInstall(e.Session)
	case journal.Truncate:
		s.ApplyTruncate(e.Last)
	case journal.Reset:
		reset(s, e)
	case journal.Service:
		if Service(e.Session) == Removing {
			s.ApplyTruncate(txn.None)
			s.Committed = txn.None
			s.Start = 0
		}
	case journal.Trim:
		s.ApplyTrim(e.First, trimOf(e).below)
	case journal.Records:
		s.ApplyRecords(e.Body, record.Span{Partition: e.Partition, First: e.First, Last: e.Last, LastStamp: e.Session})
		s.ApplyCommitted(e.Committed)
	}
}

// reset changes s to the state of a new replica that has the same log from e.First to e.Last.
// The new replica has no installed session, and only its trimmed records count as committed. So a
// session may replace all the others. It keeps its promise, because a promise also binds all
// later incarnations of a replica (I3).
func reset(s *session.ReplicaState, e *journal.Entry) {
	s.ApplyTruncate(e.Last)
	s.Self.Incarnation = session.Incarnation(e.Session)
	s.Installed = 0
	s.Start = e.First
	s.Committed = s.Start - 1
}

// truncate removes everything above last, and returns how many bytes of memory were freed.
func (r *State) truncate(last txn.ID) (freed int) {
	r.Cuts++
	r.Moves++
	r.InSegments, r.Synced = min(r.InSegments, last), min(r.Synced, last)
	n := sort.Search(len(r.Tail), func(i int) bool { return r.Tail[i].First > last })
	if last == r.InSegments {
		n = 0 // the first chunk may be left with trimmed records only
	}
	for _, c := range r.Tail[n:] {
		freed += c.Cost
	}
	Release(r.Tail[n:])
	clear(r.Tail[n:])
	r.Tail = r.Tail[:n]
	if n := len(r.Tail); n > 0 && r.Tail[n-1].Last > last {
		r.Tail[n-1].Last = last
		r.Tail[n-1].Truncated = true
	}
	r.dropDamage(last)
	return freed
}

// dropDamage forgets damage above last, since new records will get these IDs.
func (r *State) dropDamage(last txn.ID) {
	r.Damage = slices.DeleteFunc(r.Damage, func(d *damage.Error) bool { return d.First > last })
	for i, d := range r.Damage {
		if d.Last > last {
			left := *d
			left.Last = last
			r.Damage[i] = &left
		}
	}
}

// Flushed tells the replica that the segments have all records up to last. It returns how
// many bytes of memory were freed.
func (r *State) Flushed(last txn.ID) (cost int) {
	if last <= r.InSegments {
		return 0
	}
	r.InSegments = last
	r.Moves++
	n := sort.Search(len(r.Tail), func(i int) bool { return r.Tail[i].Last > last })
	for _, c := range r.Tail[:n] {
		cost += c.Cost
	}
	Release(r.Tail[:n])
	r.Tail = append(r.Tail[:0:0], r.Tail[n:]...)
	return cost
}

// Find returns the index of the chunk in Tail that has a record, or len(Tail) if there is
// none.
func (r *State) Find(id txn.ID) int {
	i := sort.Search(len(r.Tail), func(i int) bool { return r.Tail[i].Last >= id })
	if i < len(r.Tail) && r.Tail[i].First > id {
		return len(r.Tail)
	}
	return i
}

// DamageAt returns the damage that includes the record id, or nil if the record is not
// damaged. In the second case, next is the first damaged record above id, or
// [damage.Unknown] if there is none.
func (r *State) DamageAt(id txn.ID) (d *damage.Error, next txn.ID) {
	next = damage.Unknown
	for _, d := range r.Damage {
		if d.First <= id && id <= d.Last {
			return d, id
		}
		if d.First > id {
			next = min(next, d.First)
		}
	}
	return nil, next
}

// AddDamage adds damage, and reports whether it is new.
func (r *State) AddDamage(d *damage.Error) bool {
	for _, old := range r.Damage {
		if old.First <= d.First && d.Last <= old.Last {
			return false
		}
	}
	r.Damage = append(r.Damage, d)
	if len(r.Damage) > damageMax {
		r.mergeDamage()
	}
	return true
}

// damageMax is how many damaged ranges a replica remembers. Above it, two ranges are
// merged into one. The records between them are then refused, too, until they are
// repaired.
const damageMax = 1000

// mergeDamage merges the two damaged ranges that are closest to each other.
func (r *State) mergeDamage() {
	all := slices.Clone(r.Damage)
	slices.SortFunc(all, func(a, b *damage.Error) int { return cmp.Compare(a.First, b.First) })
	best := 0
	for i := range len(all) - 1 {
		if all[i+1].First-all[i].Last < all[best+1].First-all[best].Last {
			best = i
		}
	}
	merged := *all[best]
	merged.Last = max(merged.Last, all[best+1].Last)
	all[best] = &merged
	r.Damage = slices.Delete(all, best+1, best+2)
}

// ClearDamage forgets the damage to the records first to last.
func (r *State) ClearDamage(first, last txn.ID) {
	r.Moves++
	var left []*damage.Error
	for _, d := range r.Damage {
		if d.First > last || d.Last < first {
			left = append(left, d)
			continue
		}
		if d.First < first {
			before := *d
			before.Last = first - 1
			left = append(left, &before)
		}
		if d.Last > last {
			behind := *d
			behind.First = last + 1
			left = append(left, &behind)
		}
	}
	r.Damage = left
}

// Cut returns the part of a frame that has the records first to last. The frame must have
// been verified.
func Cut(f record.Frame, first, last txn.ID) record.Frame {
	for len(f) > 0 && f.TrustedID() < first {
		f = f[f.TrustedLen():]
	}
	end := 0
	for end < len(f) && f[end:].TrustedID() <= last {
		end += f[end:].TrustedLen()
	}
	return f[:end:end]
}

// Fit returns the size of the complete records at the start of a frame that fit into
// bytesMax. The frame must have been verified.
func Fit(f record.Frame, bytesMax int) int {
	if len(f) <= bytesMax {
		return len(f)
	}
	end := 0
	for end < len(f) && end+f[end:].TrustedLen() <= bytesMax {
		end += f[end:].TrustedLen()
	}
	return end
}
