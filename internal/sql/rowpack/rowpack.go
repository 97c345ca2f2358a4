// Package rowpack packs values into a string. Each value becomes one of these:
//
//	0                   null
//	1, varint           Value.Int
//	2, uvarint, bytes   Value.Text
package rowpack

import (
	"encoding/binary"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Append appends packed values.
func Append(to []byte, cells []schema.Value) []byte {
	for _, v := range cells {
		switch {
		case v.Null:
			to = append(to, 0)
		case v.Text == "":
			to = binary.AppendVarint(append(to, 1), v.Int)
		default:
			to = append(binary.AppendUvarint(append(to, 2), uint64(len(v.Text))), v.Text...)
		}
	}
	return to
}

// Cut returns the first value, and the others as they are packed.
func Cut[S ~string](packed S) (v schema.Value, rest S) {
	head := []byte(packed[1:min(len(packed), 1+binary.MaxVarintLen64)])
	switch packed[0] {
	case 0:
		return schema.Null, packed[1:]
	case 1:
		n, size := binary.Varint(head)
		return schema.Value{Int: n}, packed[1+size:]
	}
	n, size := binary.Uvarint(head)
	packed = packed[1+size:]
	return schema.Value{Text: string(packed[:n])}, packed[n:]
}

// Unpack appends all values. Their texts share the memory of packed.
func Unpack(to []schema.Value, packed string) []schema.Value {
	for packed != "" {
		var v schema.Value
		v, packed = Cut(packed)
		to = append(to, v)
	}
	return to
}
