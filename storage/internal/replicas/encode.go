package replicas

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// The content of a journal entry of kind State, little endian:
//
//	offset size
//	     0    8  incarnation
//	     8    8  promised
//	    16    8  installed
//	    24    8  last ID
//	    32    8  last stamp
//	    40    8  committed
//	    48    8  last record in synced segments
//	    56    4  number of entries in the session map
//	    60    4  number of damaged ranges
//	    64    4  flags; bit 0: closed, the replica takes no messages;
//	             bits 1 and 2: its Service; bit 3: the state ends with the trim part
//	    68    4  zero
//	    72  16n  session map: stamp, first ID
//	     .    .  damaged ranges: first ID, last ID, offset (8 each),
//	             length of file name and of reason (2 each), file name, reason;
//	             if closed, one more range: why it is closed
//	     .    .  trim part, only in a storage of format 2: local start (8), then a Retention
//	             as in the entry of kind Trim
const (
	stateFixed = 72
	flagClosed = 1
	flagTrims  = 8
)

// Encode returns a State entry with the current state of the replica.
func (r *State) Encode() journal.Entry {
	s, le := &r.Now, binary.LittleEndian
	b := make([]byte, 0, stateFixed+mapEntrySize*len(s.Map))
	for _, v := range []int64{
		int64(s.Self.Incarnation), int64(s.Promised), int64(s.Installed), int64(s.Last),
		int64(s.LastStamp), int64(s.Committed), int64(r.Synced),
	} {
		b = le.AppendUint64(b, uint64(v))
	}
	flags := uint32(r.Service) << 1
	if r.ClosedBy != nil {
		flags |= flagClosed
	}
	if r.Trims() {
		flags |= flagTrims
	}
	b = le.AppendUint32(b, uint32(len(s.Map)))
	b = le.AppendUint32(b, uint32(len(r.Damage)))
	b = le.AppendUint64(b, uint64(flags))
	b = appendMap(b, s.Map)
	for _, d := range r.Damage {
		b = appendDamage(b, d)
	}
	if r.ClosedBy != nil {
		b = appendDamage(b, r.ClosedBy)
	}
	if r.Trims() {
		b = le.AppendUint64(b, uint64(s.Start))
		b = appendRetention(b, r.Retention)
	}
	return journal.Entry{Kind: journal.State, Partition: s.Partition, Body: journal.StateBody(b)}
}

// mapEntrySize is the size of one entry of a session map.
const mapEntrySize = 16

func appendMap(b []byte, m session.Map) []byte {
	for _, e := range m {
		b = binary.LittleEndian.AppendUint64(b, uint64(e.Stamp))
		b = binary.LittleEndian.AppendUint64(b, uint64(e.First))
	}
	return b
}

// decodeMap returns the session map that fills b.
func decodeMap(b []byte) (m session.Map) {
	le := binary.LittleEndian
	for ; len(b) >= mapEntrySize; b = b[mapEntrySize:] {
		m = append(m, session.StampStart{Stamp: txn.SessionID(le.Uint64(b)), First: txn.ID(le.Uint64(b[8:]))})
	}
	return m
}

func appendDamage(b []byte, d *damage.Error) []byte {
	le := binary.LittleEndian
	b = le.AppendUint64(b, uint64(d.First))
	b = le.AppendUint64(b, uint64(d.Last))
	b = le.AppendUint64(b, uint64(d.Offset))
	file, reason := d.File[:min(len(d.File), 1<<15)], d.Reason[:min(len(d.Reason), 1<<10)]
	b = le.AppendUint16(b, uint16(len(file)))
	b = le.AppendUint16(b, uint16(len(reason)))
	return append(append(b, file...), reason...)
}

// Decode returns the replica that a State entry describes. start is the start of this
// process.
func Decode(e journal.Entry, start session.Start) (r *State, err error) {
	b, ok := journal.StateContent(e.Body)
	if !ok || len(b) < stateFixed {
		return nil, errors.New("state is damaged")
	}
	le := binary.LittleEndian
	field := func(i int) int64 { return int64(le.Uint64(b[8*i:])) }
	r = &State{
		Now: session.ReplicaState{
			Partition: e.Partition,
			Self:      session.Identity{Incarnation: session.Incarnation(field(0)), Start: start},
			Promised:  txn.SessionID(field(1)), Installed: txn.SessionID(field(2)),
			Last: txn.ID(field(3)), LastStamp: txn.SessionID(field(4)), Committed: txn.ID(field(5)),
		},
		Synced: txn.ID(field(6)),
	}
	maps, ranges, flags := int(le.Uint32(b[56:])), int(le.Uint32(b[60:])), le.Uint64(b[64:])
	if b = b[stateFixed:]; len(b) < mapEntrySize*maps {
		return nil, errors.New("session map is cut")
	}
	r.Now.Map = decodeMap(b[:mapEntrySize*maps])
	b = b[mapEntrySize*maps:]
	for range ranges + int(flags&flagClosed) {
		var d *damage.Error
		if d, b, ok = cutDamage(b); !ok {
			return nil, errors.New("list of damage is cut")
		}
		d.Partition = e.Partition
		r.Damage = append(r.Damage, d)
	}
	if flags&flagTrims != 0 {
		flags &^= flagTrims
		if b, ok = r.cutTrimPart(b); !ok {
			return nil, errors.New("local start or retention is cut")
		}
	}
	if len(b) > 0 || flags>>1 > uint64(serviceMax) {
		return nil, fmt.Errorf("%d bytes behind the state, flags %x", len(b), flags)
	}
	r.Service = Service(flags >> 1)
	if flags&flagClosed != 0 {
		n := len(r.Damage) - 1
		r.ClosedBy, r.Damage = r.Damage[n], r.Damage[:n]
	}
	r.InSegments = r.Synced
	if r.ClosedBy == nil {
		err = r.check()
	}
	return r, err
}

// cutTrimPart reads the trim part at the start of b into r, and returns the rest of b.
func (r *State) cutTrimPart(b []byte) (rest []byte, ok bool) {
	if len(b) < 8 {
		return nil, false
	}
	r.Now.Start = txn.ID(binary.LittleEndian.Uint64(b))
	r.Retention, rest, ok = cutRetention(b[8:])
	return rest, ok
}

// check returns an error if the state is impossible. Don't call it for a closed replica,
// which may have any state.
func (r *State) check() error {
	s := &r.Now
	switch {
	case s.Installed > s.Promised || s.Committed > s.Last || r.Synced > s.Last || s.Last < txn.None:
		return fmt.Errorf("promised %d, installed %d, last %d, committed %d, synced %d", s.Promised, s.Installed, s.Last, s.Committed, r.Synced)
	case s.Start < 0 || s.Start > 0 && s.Start-1 > min(s.Committed, r.Synced):
		return fmt.Errorf("local start %d, committed %d, synced %d", s.Start, s.Committed, r.Synced)
	case s.LastStamp != s.Map.StampAt(s.Last):
		return fmt.Errorf("last stamp %d, the session map says %d", s.LastStamp, s.Map.StampAt(s.Last))
	}
	return s.Map.Check(s.Last)
}

func cutDamage(b []byte) (*damage.Error, []byte, bool) {
	le := binary.LittleEndian
	if len(b) < 28 {
		return nil, nil, false
	}
	file, reason := int(le.Uint16(b[24:])), int(le.Uint16(b[26:]))
	d := &damage.Error{First: txn.ID(le.Uint64(b)), Last: txn.ID(le.Uint64(b[8:])), Offset: int64(le.Uint64(b[16:]))}
	if b = b[28:]; len(b) < file+reason {
		return nil, nil, false
	}
	d.File, d.Reason = string(b[:file]), string(b[file:file+reason])
	return d, b[file+reason:], true
}

// Mark returns an entry that records damage in the journal.
func Mark(d *damage.Error) journal.Entry {
	return journal.Entry{
		Kind: journal.Damaged, Partition: d.Partition, First: d.First, Last: d.Last,
		Body: journal.StateBody(appendDamage(nil, d)),
	}
}

// mark returns the damage in an entry made by Mark.
func mark(e *journal.Entry) (*damage.Error, error) {
	b, ok := journal.StateContent(e.Body)
	if !ok {
		return nil, errors.New("journal entry about damage is damaged")
	}
	d, rest, ok := cutDamage(b)
	if !ok || len(rest) > 0 {
		return nil, errors.New("journal entry about damage is incomplete")
	}
	d.Partition = e.Partition
	return d, nil
}
