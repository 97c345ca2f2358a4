package wire

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

var errType = errors.New("field has another wire type than the contract says")

// Value is the content of one field: num for numbers, raw for bytes.
type Value struct {
	typ protowire.Type
	num uint64
	raw []byte
}

// Uint64 returns the content of a varint field.
func (v Value) Uint64() (uint64, error) {
	if v.typ != protowire.VarintType {
		return 0, errType
	}
	return v.num, nil
}

// Fixed64 returns the content of a fixed64 field.
func (v Value) Fixed64() (uint64, error) {
	if v.typ != protowire.Fixed64Type {
		return 0, errType
	}
	return v.num, nil
}

// Bytes returns the content of a length-delimited field.
func (v Value) Bytes() ([]byte, error) {
	if v.typ != protowire.BytesType {
		return nil, errType
	}
	return v.raw, nil
}

// Fields calls the function each with every field of a message, in order. The function
// must ignore field numbers that it does not know. Values share the memory of b.
func Fields(b []byte, each func(protowire.Number, Value) error) error {
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		v := Value{typ: typ}
		switch typ {
		case protowire.VarintType:
			v.num, n = protowire.ConsumeVarint(b)
		case protowire.Fixed64Type:
			v.num, n = protowire.ConsumeFixed64(b)
		case protowire.BytesType:
			v.raw, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(num, typ, b)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		if err := each(num, v); err != nil {
			return err
		}
	}
	return nil
}
