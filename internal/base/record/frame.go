package record

import (
	"encoding/binary"
	"errors"
	"iter"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Frame is a run of encoded records of one partition with consecutive IDs.
type Frame []byte

// Span describes the content of a frame.
type Span struct {
	Partition   txn.Partition
	First, Last txn.ID
	LastStamp   txn.SessionID
	LastTime    txn.Timestamp
	Records     int
	LeftOut     int // number of records whose data was left out
}

// Check verifies a whole frame and returns its span. All checksums must be right, all
// records must be of one partition, IDs must have no gaps, and stamps must not
// decrease. Timestamps must not decrease while the stamp is the same. A new session may
// begin below the last timestamp: if that record is damaged in all storages, the new
// server does not know it. Errors are of type [*CorruptError] and have the offset of the
// wrong record. An empty frame is an error.
func (f Frame) Check() (Span, error) {
	var s Span
	for off := 0; off < len(f); {
		r, n, err := Decode(f[off:])
		if err != nil {
			return s, at(err, off)
		}
		switch {
		case r.ID < 0:
			return s, at(corrupt("transaction ID %d is negative", r.ID), off)
		case off == 0:
			s.Partition, s.First = r.Partition, r.ID
		case r.Partition != s.Partition:
			return s, at(corrupt("partition %d in a frame of partition %d", r.Partition, s.Partition), off)
		case r.ID != s.Last+1:
			return s, at(corrupt("transaction %d follows transaction %d", r.ID, s.Last), off)
		case r.Stamp < s.LastStamp:
			return s, at(corrupt("stamp %d follows stamp %d", r.Stamp, s.LastStamp), off)
		case r.Time < s.LastTime && r.Stamp == s.LastStamp:
			return s, at(corrupt("timestamp %d follows timestamp %d", r.Time, s.LastTime), off)
		}
		s.Last, s.LastStamp, s.LastTime = r.ID, r.Stamp, r.Time
		s.Records++
		if r.DataLeftOut {
			s.LeftOut++
		}
		off += n
	}
	if s.Records == 0 {
		return s, corrupt("the frame is empty")
	}
	return s, nil
}

// at adds the offset of a record to the offset in err.
func at(err error, off int) error {
	var c *CorruptError
	if errors.As(err, &c) {
		return &CorruptError{Offset: c.Offset + int64(off), Reason: c.Reason}
	}
	return err
}

// All iterates over the records of a frame and verifies each checksum. It stops
// after the first error.
func (f Frame) All() iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for off := 0; off < len(f); {
			r, n, err := Decode(f[off:])
			if err != nil {
				yield(Record{}, at(err, off))
				return
			}
			if !yield(r, nil) {
				return
			}
			off += n
		}
	}
}

// Trusted iterates over the records of a frame without verifying them. Use it only
// for frames that this process has encoded or checked, never for bytes that just
// came from a disk or a network.
func (f Frame) Trusted() iter.Seq[Record] {
	return func(yield func(Record) bool) {
		for off := 0; off < len(f); {
			n := int(binary.LittleEndian.Uint32(f[off:]))
			if !yield(view(f[off : off+n])) {
				return
			}
			off += n
		}
	}
}

// TrustedID returns the ID of the first record. The frame must be checked and not
// empty.
func (f Frame) TrustedID() txn.ID { return txn.ID(binary.LittleEndian.Uint64(f[16:])) }

// TrustedStamp returns the stamp of the first record. The frame must be checked and not
// empty.
func (f Frame) TrustedStamp() txn.SessionID {
	return txn.SessionID(binary.LittleEndian.Uint64(f[24:]))
}

// TrustedLen returns the size of the first record in bytes. The frame must be
// checked and not empty.
func (f Frame) TrustedLen() int { return int(binary.LittleEndian.Uint32(f)) }

// End returns the last record of a frame. It verifies the checksum of that record
// only. It returns false if the record is damaged or can't be found.
func (f Frame) End() (Record, bool) {
	for len(f) >= HeaderSize {
		n := f.TrustedLen()
		if n == len(f) {
			r, _, err := Decode(f)
			return r, err == nil
		}
		if n < HeaderSize || n > len(f) {
			return Record{}, false
		}
		f = f[n:]
	}
	return Record{}, false
}
