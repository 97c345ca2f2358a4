package journal

import (
	"encoding/binary"

	"github.com/waltz-log/waltz/internal/base/record"
)

// The body of a State, Damaged or Trim entry begins with the CRC-32C of the rest of the body.
// So it can be verified even if its group is damaged.
const stateHeader = 4

// StateBody returns the body of a State, Damaged or Trim entry with the given content.
func StateBody(content []byte) []byte {
	b := binary.LittleEndian.AppendUint32(make([]byte, 0, stateHeader+len(content)), record.Checksum(content))
	return append(b, content...)
}

// StateContent returns the content of such a body. It returns false if the body is damaged.
func StateContent(body []byte) ([]byte, bool) {
	if len(body) < stateHeader || binary.LittleEndian.Uint32(body) != record.Checksum(body[stateHeader:]) {
		return nil, false
	}
	return body[stateHeader:], true
}
