package backup

import (
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// selection picks the wanted records of one read from frames, wherever those come from.
type selection struct {
	take    func(record.Frame, record.Span) error
	to      []txn.ID
	holes   hole.List // are skipped
	until   txn.Timestamp
	partial bool // the caller has given an end
	salvage bool // damage ends only the partitions that it hits

	next   []txn.ID                       // by partition: the first ID that was not taken
	ended  []bool                         // by partition: no more records are wanted
	open   int                            // number of partitions that have not ended
	frames int64                          // number of calls of take
	damage map[txn.Partition]*DamageError // why next could not be read
}

func newSelection(all *State, o ReadOptions, take func(record.Frame, record.Span) error) *selection {
	s := &selection{
		take: take, to: all.Last(), holes: all.Holes, until: o.Until, partial: o.To != nil || o.Until != 0,
		next: all.First(), ended: make([]bool, all.Partitions), damage: map[txn.Partition]*DamageError{},
	}
	for p := range s.to {
		if o.From != nil {
			s.next[p] = max(s.next[p], o.From[p])
		}
		if o.To != nil {
			s.to[p] = min(s.to[p], o.To[p])
		}
		s.next[p] = s.holes.Next(txn.Partition(p), s.next[p])
		s.ended[p] = s.next[p] > s.to[p]
		if !s.ended[p] {
			s.open++
		}
	}
	return s
}

// wants reports whether a record of a partition up to last is still wanted.
func (s *selection) wants(p txn.Partition, last txn.ID) bool {
	return !s.ended[p] && s.next[p] <= last
}

// wantsNoneOf reports whether all wanted records are after a state.
func (s *selection) wantsNoneOf(state *State) bool {
	for p, e := range state.Ends {
		if s.wants(txn.Partition(p), e.Last) {
			return false
		}
	}
	return true
}

func (s *selection) end(p txn.Partition) {
	s.ended[p] = true
	s.open--
}

// offer passes the wanted part of a frame to take. The frame must not begin after the next wanted ID.
func (s *selection) offer(f frame) error {
	p := f.Partition
	if !s.wants(p, f.Last) {
		return nil
	}
	last := f.Last
	// Times only rise while the stamp is the same.
	late := s.until != 0 && (f.LastTime > s.until || f.bytes.TrustedStamp() != f.LastStamp)
	if f.First < s.next[p] || f.Last > s.to[p] || late {
		f = f.part(s.next[p], func(r *record.Record, _ int) bool {
			return r.ID <= s.to[p] && (s.until == 0 || r.Time <= s.until)
		})
	}
	next := s.holes.Next(p, f.Last+1)
	if len(f.bytes) == 0 || f.Last < last || next > s.to[p] {
		s.end(p)
	}
	if len(f.bytes) == 0 {
		return nil
	}
	s.next[p] = next
	s.frames++
	delete(s.damage, p)
	return s.take(f.bytes, f.Span)
}

// part returns the records of a frame from an ID on, while they fit. fits gets the size of those
// before the record. The result may be empty.
func (f frame) part(from txn.ID, fits func(r *record.Record, bytes int) bool) frame {
	rest := f.bytes
	for rest.TrustedID() < from {
		rest = rest[rest.TrustedLen():]
	}
	n := 0
	span := record.Span{Partition: f.Partition, First: rest.TrustedID()}
	var r record.Record // one allocation for all records
	for r = range rest.Trusted() {
		if !fits(&r, n) {
			break
		}
		n += rest[n:].TrustedLen()
		span.Last = r.ID
		span.LastStamp = r.Stamp
		span.LastTime = r.Time
		span.Records++
	}
	return frame{span, rest[:n:n]}
}
