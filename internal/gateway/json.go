package gateway

// The limits of what parsers of other languages take for granted.
const (
	digitsExact = 15  // JavaScript keeps a number with so many digits
	digitsMax   = 300 // a longer number overflows a float, and Python refuses a much longer one
	depthMax    = 50  // parsers recurse, and some stop at 64
)

// shape says how other parsers fare with a JSON value.
type shape struct {
	rounded bool // JavaScript may change one of its numbers
	extreme bool // it may make a parser fail, and with it the whole page
}

// appendCompact appends valid JSON without its white space. dst may be src[:0].
func appendCompact(dst, src []byte) (_ []byte, s shape) {
	depth, copied := 0, 0
	for i := 0; i < len(src); i++ {
		switch src[i] {
		case '"':
			for i++; src[i] != '"'; i++ {
				if src[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			depth++
			s.extreme = s.extreme || depth > depthMax
		case '}', ']':
			depth--
		case ' ', '\t', '\n', '\r':
			dst, copied = append(dst, src[copied:i]...), i+1
		case '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
			i += s.number(src[i:]) - 1
		}
	}
	return append(dst, src[copied:]...), s
}

// number looks at the number with which text begins, and returns its length.
func (s *shape) number(text []byte) (n int) {
	digits, exponent := 0, -1 // digits of each
scan:
	for ; n < len(text); n++ {
		switch c := text[n]; {
		case c >= '0' && c <= '9' && exponent < 0:
			digits++
		case c >= '0' && c <= '9':
			exponent++
		case c == 'e' || c == 'E':
			exponent = 0
		case c != '.' && c != '+' && c != '-':
			break scan
		}
	}
	s.rounded = s.rounded || digits > digitsExact || exponent > 2
	s.extreme = s.extreme || digits > digitsMax
	return n
}
