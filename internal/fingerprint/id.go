package fingerprint

import (
	"crypto/sha256"
	"encoding/binary"
)

// NewID returns the UUID with a number among those that follow from a request's seed. It must never change, because a
// repeated request gets the same IDs.
func NewID(seed string, n uint64) [16]byte {
	sum := sha256.Sum256(append(binary.BigEndian.AppendUint64(make([]byte, 0, 128), n), seed...))
	return AsUUID(sum[:])
}

// AsUUID returns the first bytes of a hash as a UUID.
func AsUUID(sum []byte) [16]byte {
	id := [16]byte(sum[:16])
	id[6], id[8] = id[6]&0x0f|0x80, id[8]&0x3f|0x80 // version 8 of RFC 9562
	return id
}
