package keyset

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// cursorMax limits the bytes of a cursor, so that it fits into a URL that proxies accept.
const cursorMax = 3000

// cursor is the place after a row. It is written in base64 for URLs:
//
//	checksum   8 bytes of a hash of the rest, and of the relation's name, the filters and the order
//	copies     uvarint
//	values     for each: its kind, the length of its text as a uvarint, and the text
type cursor struct {
	values []value // of the first terms
	copies int     // if more rows have all these values: how many of them were returned
}

const checksumSize = 8

// scope returns what a cursor is valid for. It has no name of a table, so a cursor outlasts a promotion
// that keeps the order.
func scope(name string, where []Filter, terms []term) []byte {
	text := fmt.Appendf(nil, "%q", name)
	for _, f := range slices.SortedFunc(slices.Values(where), func(a, b Filter) int { return cmp.Compare(a.Column, b.Column) }) {
		text = fmt.Appendf(text, " %q %q %t", f.Column, f.Value, f.Null)
	}
	for _, t := range terms {
		text = fmt.Appendf(text, " %q %s %t %t", t.SQL, t.class, t.descending, t.nullsFirst)
	}
	return text
}

func checksum(scope, body []byte) []byte {
	sum := sha256.Sum256(slices.Concat(scope, body))
	return sum[:checksumSize]
}

// fits reports whether the cursor is within [cursorMax].
func (c cursor) fits() bool {
	size := checksumSize + binary.MaxVarintLen32
	for _, v := range c.values {
		size += 3 + len(v.text)
	}
	return size <= cursorMax
}

func (c cursor) encode(scope []byte) string {
	body := binary.AppendUvarint(nil, uint64(c.copies))
	for _, v := range c.values {
		body = append(body, byte(v.kind))
		body = binary.AppendUvarint(body, uint64(len(v.text)))
		body = append(body, v.text...)
	}
	return base64.RawURLEncoding.EncodeToString(slices.Concat(checksum(scope, body), body))
}

// parseCursor reads a cursor for an order with a number of terms.
func parseCursor(text string, scope []byte, terms int) (cursor, error) {
	wrong := fmt.Errorf("%w: it is damaged, or was made for another view, filter or order, or the view has changed: begin again without it", ErrCursor)
	if len(text) > base64.RawURLEncoding.EncodedLen(cursorMax) {
		return cursor{}, wrong
	}
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) < checksumSize || !bytes.Equal(raw[:checksumSize], checksum(scope, raw[checksumSize:])) {
		return cursor{}, wrong
	}
	body := raw[checksumSize:]
	copies, n := binary.Uvarint(body)
	if n <= 0 || copies > math.MaxInt32 {
		return cursor{}, wrong
	}
	c := cursor{copies: int(copies)}
	for body = body[n:]; len(body) > 0; {
		k := kind(body[0])
		size, n := binary.Uvarint(body[1:])
		if k > bytesValue || n <= 0 || size > uint64(len(body)-1-n) {
			return cursor{}, wrong
		}
		body = body[1+n:]
		c.values = append(c.values, value{k, string(body[:size])})
		body = body[size:]
	}
	if len(c.values) == 0 || len(c.values) > terms || c.copies > 0 && len(c.values) < terms {
		return cursor{}, wrong
	}
	return c, nil
}

// firstDifference returns how many terms it takes to tell two rows apart, or 0 if they are copies. A unique
// key takes all.
func firstDifference(terms []term, a, b []value) int {
	keyed := true
	for i, t := range terms {
		if t.exact && a[i] != b[i] {
			return i + 1
		}
		keyed = keyed && !t.exact
	}
	if keyed {
		return len(terms)
	}
	return 0
}
