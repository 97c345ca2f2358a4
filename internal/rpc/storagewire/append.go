package storagewire

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/bufpool"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// The numbers of the fields that Append and Copy have in common in the storages'
// contract.
const (
	fieldPartition protowire.Number = 1 + iota
	fieldSession
	fieldIncarnation
	fieldStart
	fieldPrevID
	fieldPrevStamp
	fieldCommitted
	fieldFrame
)

// appendHeadMax is more than the size of all fields of an append before its frame, with
// their tags and lengths.
const appendHeadMax = 128

// Appends is an AppendRequest to be sent to a storage. Its frames are sent without
// a copy, so they must never change.
type Appends struct {
	FirstSeq uint64
	Appends  []session.Append
}

// MarshalWire encodes an AppendRequest.
func (a *Appends) MarshalWire() (mem.BufferSlice, error) {
	heads := make([]byte, 0, 16+appendHeadMax*len(a.Appends))
	out := make(mem.BufferSlice, 0, 2*len(a.Appends)+1)
	heads = wire.AppendVarint(heads, 1, a.FirstSeq)
	begin := 0
	var fields [appendHeadMax]byte
	for i := range a.Appends {
		m := &a.Appends[i]
		head := appendHead(fields[:0], m)
		heads = protowire.AppendTag(heads, 2, protowire.BytesType)
		heads = protowire.AppendVarint(heads, uint64(len(head)+len(m.Records)))
		heads = append(heads, head...)
		out = append(out, mem.SliceBuffer(heads[begin:len(heads):len(heads)]), mem.SliceBuffer(m.Records))
		begin = len(heads)
	}
	if begin < len(heads) {
		out = append(out, mem.SliceBuffer(heads))
	}
	return out, nil
}

// appendHead encodes an append without the bytes of its frame, which come last.
func appendHead(b []byte, m *session.Append) []byte {
	b = wire.AppendVarint(b, fieldPartition, uint64(m.Partition))
	b = wire.AppendVarint(b, fieldSession, uint64(m.Session))
	b = appendFixed64(b, fieldIncarnation, uint64(m.Replica.Incarnation))
	b = appendFixed64(b, fieldStart, uint64(m.Replica.Start))
	b = wire.AppendVarint(b, fieldPrevID, protowire.EncodeZigZag(int64(m.PrevID)))
	b = wire.AppendVarint(b, fieldPrevStamp, uint64(m.PrevStamp))
	b = wire.AppendVarint(b, fieldCommitted, protowire.EncodeZigZag(int64(m.Committed)))
	b = protowire.AppendTag(b, fieldFrame, protowire.BytesType)
	return protowire.AppendVarint(b, uint64(len(m.Records)))
}

func appendFixed64(b []byte, num protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendFixed64(protowire.AppendTag(b, num, protowire.Fixed64Type), v)
}

// Group is an AppendRequest that a storage has received. Its frames share the
// memory of the received buffer. It can be used again for the next message. Use
// NewGroup to make one. It is not safe for concurrent use.
type Group struct {
	FirstSeq uint64
	Appends  []session.Append

	pool *bufpool.Pool
	buf  mem.Buffer
}

// NewGroup returns an empty group that takes its memory from a pool.
func NewGroup(pool *bufpool.Pool) *Group { return &Group{pool: pool} }

// Release gives the memory of the frames back to the pool.
func (g *Group) Release() {
	if g.buf != nil {
		g.buf.Free()
		g.buf = nil
	}
	clear(g.Appends)
	g.FirstSeq, g.Appends = 0, g.Appends[:0]
}

// UnmarshalWire decodes an AppendRequest.
func (g *Group) UnmarshalWire(data mem.BufferSlice) error {
	g.Release()
	g.buf = data.MaterializeToBuffer(g.pool)
	err := wire.Fields(g.buf.ReadOnlyData(), func(num protowire.Number, v wire.Value) (err error) {
		switch num {
		case 1:
			g.FirstSeq, err = v.Uint64()
		case 2:
			g.Appends = append(g.Appends, session.Append{})
			err = decodeAppend(&g.Appends[len(g.Appends)-1], v)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("decode append request of a server: %w", err)
	}
	return nil
}

func decodeAppend(m *session.Append, v wire.Value) error {
	b, err := v.Bytes()
	if err != nil {
		return err
	}
	return wire.Fields(b, func(num protowire.Number, v wire.Value) error { return decodeAppendField(m, num, v) })
}

func decodeAppendField(m *session.Append, num protowire.Number, v wire.Value) (err error) {
	var n uint64
	switch num {
	case fieldPartition:
		n, err = v.Uint64()
		m.Partition = txn.Partition(n)
	case fieldSession:
		n, err = v.Uint64()
		m.Session = txn.SessionID(n)
	case fieldIncarnation:
		n, err = v.Fixed64()
		m.Replica.Incarnation = session.Incarnation(n)
	case fieldStart:
		n, err = v.Fixed64()
		m.Replica.Start = session.Start(n)
	case fieldPrevID:
		n, err = v.Uint64()
		m.PrevID = txn.ID(protowire.DecodeZigZag(n))
	case fieldPrevStamp:
		n, err = v.Uint64()
		m.PrevStamp = txn.SessionID(n)
	case fieldCommitted:
		n, err = v.Uint64()
		m.Committed = txn.ID(protowire.DecodeZigZag(n))
	case fieldFrame:
		var b []byte
		b, err = v.Bytes()
		m.Records = record.Frame(b)
	}
	return err
}

// Copy is a CopyRequest, to be sent or received. A received frame has its own
// memory.
type Copy session.Copy

// MarshalWire encodes a CopyRequest.
func (c *Copy) MarshalWire() (mem.BufferSlice, error) {
	head := appendHead(nil, &session.Append{
		Partition: c.Partition, Session: c.Session, Replica: c.Replica,
		PrevID: c.PrevID, PrevStamp: c.PrevStamp, Records: c.Records,
	})
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(c.Records)}, nil
}

// UnmarshalWire decodes a CopyRequest.
func (c *Copy) UnmarshalWire(data mem.BufferSlice) error {
	var m session.Append
	err := wire.Fields(data.Materialize(), func(num protowire.Number, v wire.Value) error { return decodeAppendField(&m, num, v) })
	if err != nil {
		return fmt.Errorf("decode copy request of a server: %w", err)
	}
	*c = Copy{
		Partition: m.Partition, Session: m.Session, Replica: m.Replica,
		PrevID: m.PrevID, PrevStamp: m.PrevStamp, Records: m.Records,
	}
	return nil
}

// Frame is a ReadResponse of a storage, to be sent or received. A received frame
// has its own memory and may be kept.
type Frame struct{ Records record.Frame }

// MarshalWire encodes a ReadResponse.
func (f *Frame) MarshalWire() (mem.BufferSlice, error) {
	return wire.FrameField([]record.Frame{f.Records}), nil
}

// UnmarshalWire decodes a ReadResponse.
func (f *Frame) UnmarshalWire(data mem.BufferSlice) error {
	f.Records = nil
	err := wire.Fields(data.Materialize(), func(num protowire.Number, v wire.Value) error {
		if num != 1 {
			return nil
		}
		b, err := v.Bytes()
		f.Records = record.Frame(b)
		return err
	})
	if err == nil && len(f.Records) == 0 {
		err = errors.New("it holds no records")
	}
	if err != nil {
		return fmt.Errorf("decode read response of a storage: %w", err)
	}
	return nil
}
