package storagewire

import (
	"fmt"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/proto/storagepb"
)

// Appended says that all appends of a partition up to number Seq are on the
// replica's disk, except those that failed.
type Appended struct {
	Partition txn.Partition
	Replica   session.Identity
	Last      txn.ID
	Seq       uint64
}

// Failed says that one append was not accepted, and why.
type Failed struct {
	Partition txn.Partition
	Seq       uint64
	Error     *Error
}

// Answers is an AppendResponse of a storage, to be sent or received. It can be
// used again for the next message. The zero value is empty.
type Answers struct {
	Appended []Appended
	Failed   []Failed
	Full     *string // nil: no change; "": there is room; otherwise why there is none
}

// Empty reports whether the message says nothing.
func (a *Answers) Empty() bool {
	return len(a.Appended) == 0 && len(a.Failed) == 0 && a.Full == nil
}

// Reset makes the message empty.
func (a *Answers) Reset() {
	clear(a.Failed)
	a.Appended, a.Failed, a.Full = a.Appended[:0], a.Failed[:0], nil
}

// MarshalWire encodes an AppendResponse.
func (a *Answers) MarshalWire() (mem.BufferSlice, error) {
	b := make([]byte, 0, 48*len(a.Appended)+256*len(a.Failed)+64)
	var tmp [64]byte
	for i := range a.Appended {
		b = wire.AppendBytes(b, 1, a.Appended[i].append(tmp[:0]))
	}
	for i := range a.Failed {
		failed, err := proto.Marshal(&storagepb.Failed{
			Partition: int32(a.Failed[i].Partition), Seq: a.Failed[i].Seq, Failure: a.Failed[i].Error.Proto(),
		})
		if err != nil {
			return nil, err
		}
		b = wire.AppendBytes(b, 2, failed)
	}
	if a.Full != nil {
		full := wire.AppendBytes(nil, 1, []byte(*a.Full))
		b = protowire.AppendBytes(protowire.AppendTag(b, 3, protowire.BytesType), full)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (a *Appended) append(b []byte) []byte {
	b = wire.AppendVarint(b, 1, uint64(a.Partition))
	b = appendFixed64(b, 2, uint64(a.Replica.Incarnation))
	b = appendFixed64(b, 3, uint64(a.Replica.Start))
	b = wire.AppendVarint(b, 4, protowire.EncodeZigZag(int64(a.Last)))
	return wire.AppendVarint(b, 5, a.Seq)
}

// UnmarshalWire decodes an AppendResponse.
func (a *Answers) UnmarshalWire(data mem.BufferSlice) error {
	a.Reset()
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	err := wire.Fields(buf.ReadOnlyData(), func(num protowire.Number, v wire.Value) error {
		if num < 1 || num > 3 {
			return nil
		}
		b, err := v.Bytes()
		if err != nil {
			return err
		}
		return a.decode(num, b)
	})
	if err != nil {
		return fmt.Errorf("decode append response of a storage: %w", err)
	}
	return nil
}

func (a *Answers) decode(num protowire.Number, b []byte) error {
	switch num {
	case 1:
		a.Appended = append(a.Appended, Appended{})
		return a.Appended[len(a.Appended)-1].decode(b)
	case 2:
		var f storagepb.Failed
		if err := proto.Unmarshal(b, &f); err != nil {
			return err
		}
		a.Failed = append(a.Failed, Failed{
			Partition: txn.Partition(f.GetPartition()), Seq: f.GetSeq(), Error: ErrorOf(f.GetFailure()),
		})
	default:
		var f storagepb.Fullness
		if err := proto.Unmarshal(b, &f); err != nil {
			return err
		}
		full := f.GetMessage()
		a.Full = &full
	}
	return nil
}

func (a *Appended) decode(b []byte) error {
	return wire.Fields(b, func(num protowire.Number, v wire.Value) (err error) {
		var n uint64
		switch num {
		case 1:
			n, err = v.Uint64()
			a.Partition = txn.Partition(n)
		case 2:
			n, err = v.Fixed64()
			a.Replica.Incarnation = session.Incarnation(n)
		case 3:
			n, err = v.Fixed64()
			a.Replica.Start = session.Start(n)
		case 4:
			n, err = v.Uint64()
			a.Last = txn.ID(protowire.DecodeZigZag(n))
		case 5:
			a.Seq, err = v.Uint64()
		}
		return err
	})
}
