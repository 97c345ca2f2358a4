package wire

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// Marshaler is a message that encodes itself as protobuf would. The returned buffers must
// not change after the call.
type Marshaler interface {
	MarshalWire() (mem.BufferSlice, error)
}

// Unmarshaler is a message that decodes itself. To keep data, it must take references to
// it. It must check everything, since data comes from the network.
type Unmarshaler interface {
	UnmarshalWire(data mem.BufferSlice) error
}

// Codec returns gRPC's protobuf codec, but messages of this package encode and decode
// themselves. The bytes on the wire are the same.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2(proto.Name)} }

type codec struct{ encoding.CodecV2 }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(Marshaler); ok {
		return m.MarshalWire()
	}
	return c.CodecV2.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if m, ok := v.(Unmarshaler); ok {
		return m.UnmarshalWire(data)
	}
	return c.CodecV2.Unmarshal(data, v)
}
