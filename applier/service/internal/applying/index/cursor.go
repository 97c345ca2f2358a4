package index

import (
	"encoding/base64"
	"encoding/binary"
	"errors"

	"github.com/zeebo/xxh3"
)

// cursorMax is more than the length of the longest cursor.
const cursorMax = 2 * entryMax

// Cursor returns the text with which a reader continues a span after a position. It ends with a checksum,
// so that a damaged one, or one of another list, is refused and does not give a wrong page.
func (s Span) Cursor(position string) string {
	checked := binary.BigEndian.AppendUint32([]byte(position), s.checksum(position))
	return base64.RawURLEncoding.EncodeToString(checked)
}

func (s Span) checksum(position string) uint32 {
	seed := s.Hash
	if s.Descending {
		seed = ^seed
	}
	return uint32(xxh3.HashStringSeed(position, seed))
}

var errCursor = errors.New("the cursor is not one of this list: pass the one of the page before as it is, with the same value and direction, or none for the first page")

// Continue returns what is left of the span after a cursor.
func (s Span) Continue(cursor string) (Span, error) {
	if len(cursor) > cursorMax {
		return s, errCursor
	}
	checked, err := base64.RawURLEncoding.DecodeString(cursor)
	n := len(checked) - 4
	if err != nil || n < 0 || binary.BigEndian.Uint32(checked[n:]) != s.checksum(string(checked[:n])) {
		return s, errCursor
	}
	return s.After(string(checked[:n])), nil
}
