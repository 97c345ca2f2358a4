package servicecheck

import (
	"encoding/binary"

	"github.com/waltz-log/waltz/waltz"
)

// use is a transaction with an idempotency key.
type use struct {
	key   string
	id    waltz.ID
	flags byte
}

// The flags of a use.
const (
	byService = 1 << iota // the service has committed it
	ofKind                // the service applies its kind
)

// encode returns a string by which the uses of one key sort together, in the order of the log:
//
//	length of the key (1 byte) | key | ID (8 bytes, big-endian) | flags (1 byte)
func (u use) encode() string {
	b := append([]byte{byte(len(u.key))}, u.key...)
	b = binary.BigEndian.AppendUint64(b, uint64(u.id))
	return string(append(b, u.flags))
}

func decodeUse(s string) use {
	end := 1 + int(s[0])
	id := binary.BigEndian.Uint64([]byte(s[end:]))
	return use{key: s[1:end], id: waltz.ID(id), flags: s[len(s)-1]}
}
