package wire

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Fed is a SubscribeResponse to be sent. Its frames must follow each other. They are sent
// without a copy, so they must never change.
type Fed struct {
	Frames        []record.Frame
	HighWaterMark txn.ID        // everything up to it is in Frames or was left out
	Committed     txn.ID        // the log's high-water mark
	Omitted       int           // transactions that were left out, since the subscriber did not ask for them
	Stamp         txn.SessionID // of the transaction at HighWaterMark
}

// MarshalWire encodes a SubscribeResponse.
func (f *Fed) MarshalWire() (mem.BufferSlice, error) {
	marks := make([]byte, 0, 48)
	marks = AppendVarint(marks, 2, protowire.EncodeZigZag(int64(f.HighWaterMark)))
	marks = AppendVarint(marks, 3, protowire.EncodeZigZag(int64(f.Committed)))
	marks = AppendVarint(marks, 4, uint64(f.Omitted))
	marks = AppendVarint(marks, 5, uint64(f.Stamp))
	return append(FrameField(f.Frames), mem.SliceBuffer(marks)), nil
}

// Frames is a ReadResponse to be sent. As in [Fed], the frames are not copied.
type Frames []record.Frame

// MarshalWire encodes a ReadResponse.
func (f Frames) MarshalWire() (mem.BufferSlice, error) { return FrameField(f), nil }

// FrameField encodes field 1, which has the bytes of all frames.
func FrameField(frames []record.Frame) mem.BufferSlice {
	size := 0
	for _, f := range frames {
		size += len(f)
	}
	out := make(mem.BufferSlice, 0, len(frames)+2)
	if size == 0 {
		return out
	}
	head := protowire.AppendTag(make([]byte, 0, 8), 1, protowire.BytesType)
	out = append(out, mem.SliceBuffer(protowire.AppendVarint(head, uint64(size))))
	for _, f := range frames {
		if len(f) > 0 {
			out = append(out, mem.SliceBuffer(f))
		}
	}
	return out
}
