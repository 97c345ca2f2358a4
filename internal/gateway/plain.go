package gateway

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

// plainJSON reports whether data is JSON that can go into an answer as it is: valid, compact, and
// without a number or a depth that troubles a parser. It may also say no to such JSON, which then takes the
// way through jsontext and appendCompact. That way is four times as slow, and would be most of a read.
func plainJSON(data []byte) bool { return plainValue(data, 0, 0) == len(data) && utf8.Valid(data) }

// notPlain is returned in the place of the end of a value.
const notPlain = -1

// plainValue returns the end of the value that begins at i.
func plainValue(b []byte, i, depth int) int {
	if i >= len(b) {
		return notPlain
	}
	switch b[i] {
	case '"':
		return plainString(b, i+1)
	case '{', '[':
		return plainMembers(b, i, depth+1)
	case 't':
		return plainWord(b, i, "true")
	case 'f':
		return plainWord(b, i, "false")
	case 'n':
		return plainWord(b, i, "null")
	case '-':
		i++
	}
	return plainNumber(b, i)
}

// plainMembers returns the end of an object or an array.
func plainMembers(b []byte, i, depth int) int {
	object, closing := b[i] == '{', byte(']')
	if object {
		closing = '}'
	}
	switch i++; {
	case i == len(b) || depth > depthMax:
		return notPlain
	case b[i] == closing:
		return i + 1
	}
	for {
		if object {
			if i == len(b) || b[i] != '"' {
				return notPlain
			}
			if i = plainString(b, i+1); uint(i) >= uint(len(b)) || b[i] != ':' {
				return notPlain
			}
			i++
		}
		switch i = plainValue(b, i, depth); {
		case uint(i) >= uint(len(b)):
			return notPlain
		case b[i] == closing:
			return i + 1
		case b[i] != ',':
			return notPlain
		}
		i++
	}
}

// plainString returns the end of a string whose first character is at i.
func plainString(b []byte, i int) int {
	for i < len(b) {
		if len(b)-i >= 8 {
			found := special(binary.LittleEndian.Uint64(b[i : i+8]))
			if found == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(found) >> 3
		}
		switch c := b[i]; {
		case c == '"':
			return i + 1
		case c < ' ':
			return notPlain
		case c != '\\':
			i++
		case i+1 < len(b) && escapable(b[i+1]):
			i += 2
		default:
			return notPlain
		}
	}
	return notPlain
}

// special looks at eight bytes at once. It sets the top bit of the first one that is a quote, a backslash or
// a control character, and of none before it.
func special(w uint64) uint64 {
	// A subtraction sets the top bit of a byte that is too small for it. XOR makes a quote or a backslash zero.
	const each = 0x0101010101010101
	return ((w - each*' ') | ((w ^ each*'"') - each) | ((w ^ each*'\\') - each)) &^ w & (each * 0x80)
}

func escapable(c byte) bool {
	return c == '"' || c == '\\' || c == '/' || c == 'b' || c == 'f' || c == 'n' || c == 'r' || c == 't'
}

func plainWord(b []byte, i int, word string) int {
	if len(b)-i < len(word) || string(b[i:i+len(word)]) != word {
		return notPlain
	}
	return i + len(word)
}

// plainNumber returns the end of a number without its sign. It ends before an exponent, which the caller then refuses.
func plainNumber(b []byte, first int) int {
	end := skipDigits(b, first)
	if end == first || b[first] == '0' && end > first+1 {
		return notPlain
	}
	if end < len(b) && b[end] == '.' {
		point := end
		if end = skipDigits(b, point+1); end == point+1 {
			return notPlain
		}
	}
	if end-first > digitsExact {
		return notPlain
	}
	return end
}

func skipDigits(b []byte, i int) int {
	for i < len(b) && b[i]-'0' <= 9 {
		i++
	}
	return i
}
