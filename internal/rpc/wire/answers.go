package wire

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Committed says that Count attempts, numbered from FirstSeq on, are committed. Their
// transaction IDs begin with FirstID.
type Committed struct {
	FirstSeq  uint64
	Count     uint32
	Partition txn.Partition
	FirstID   txn.ID
	Stamp     txn.SessionID
	Contended bool // another client has lately lost on a lock of each
}

// Refused says that one attempt is refused, and why.
type Refused struct {
	Seq   uint64
	Error Error
}

// Answers is an AppendResponse to be sent. The zero value is empty.
type Answers struct {
	Committed []Committed
	Refused   []Refused
}

// Commit adds committed attempts. If they continue the last ones, both become one entry.
func (a *Answers) Commit(c Committed) {
	if n := len(a.Committed); n > 0 {
		last := &a.Committed[n-1]
		if last.Partition == c.Partition && last.Contended == c.Contended && last.Stamp == c.Stamp &&
			last.FirstSeq+uint64(last.Count) == c.FirstSeq && last.FirstID+txn.ID(last.Count) == c.FirstID {
			last.Count += c.Count
			return
		}
	}
	a.Committed = append(a.Committed, c)
}

// Len returns the number of answered attempts.
func (a *Answers) Len() int {
	n := len(a.Refused)
	for _, c := range a.Committed {
		n += int(c.Count)
	}
	return n
}

// Reset removes all answers.
func (a *Answers) Reset() {
	clear(a.Refused)
	a.Committed, a.Refused = a.Committed[:0], a.Refused[:0]
}

// MarshalWire encodes an AppendResponse.
func (a *Answers) MarshalWire() (mem.BufferSlice, error) {
	b := make([]byte, 0, 40*len(a.Committed)+128*len(a.Refused))
	tmp := make([]byte, 0, 64)
	for i := range a.Committed {
		tmp = a.Committed[i].append(tmp[:0])
		b = AppendBytes(b, 1, tmp)
	}
	for i := range a.Refused {
		tmp = a.Refused[i].append(tmp[:0])
		b = AppendBytes(b, 2, tmp)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (c *Committed) append(b []byte) []byte {
	b = AppendVarint(b, 1, c.FirstSeq)
	b = AppendVarint(b, 2, uint64(c.Count))
	b = AppendVarint(b, 3, uint64(c.Partition))
	b = AppendVarint(b, 4, uint64(c.FirstID))
	b = AppendVarint(b, 5, protowire.EncodeBool(c.Contended))
	return AppendVarint(b, 6, uint64(c.Stamp))
}

func (r *Refused) append(b []byte) []byte {
	b = AppendVarint(b, 1, r.Seq)
	b = AppendVarint(b, 2, uint64(r.Error.Reason))
	b = AppendVarint(b, 3, uint64(r.Error.TransactionID))
	b = AppendBytes(b, 4, []byte(r.Error.Message))
	return AppendVarint(b, 5, uint64(r.Error.Limit))
}

// AppendVarint encodes a varint field, unless it is zero.
func AppendVarint(b []byte, num protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.VarintType), v)
}

// AppendBytes encodes a length-delimited field, unless it is empty.
func AppendBytes(b []byte, num protowire.Number, v []byte) []byte {
	if len(v) == 0 {
		return b
	}
	return protowire.AppendBytes(protowire.AppendTag(b, num, protowire.BytesType), v)
}
