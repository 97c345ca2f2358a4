package envelope

import (
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// limits say which values of one field have fitted.
type limits struct {
	runes, bytes       int
	positive, negative uint64
	traits             trait
	labels             []string // the first texts without a form, in a database with picky columns
}

// trait is something that a column either takes or refuses.
type trait uint32

const (
	null trait = 1 << iota
	tiny       // a number that a float of four bytes can't hold

	zeroCharacter
	control
	latin1
	windows1252 // MySQL's latin1 has these, too, so they prove nothing about their neighbours
	basicPlane
	otherPlanes
	notUTF8

	emptyForm
	uuidForm
	digitsForm

	zeroTime
	before1000
	before1970
	after2037
	after9999
)

// labelsMax is how many different texts must fit a field before it is taken for no enum.
const labelsMax = 32

func (l *limits) has(t trait, widen bool) bool {
	if widen {
		l.traits |= t
	}
	return t&^l.traits == 0
}

func (l *limits) text(s string, picky, widen bool) bool {
	runes, traits := characters(s)
	known := true
	if picky {
		f := form(s)
		traits |= f
		known = f != 0 || len(l.labels) == labelsMax || slices.Contains(l.labels, s)
	}
	if !widen {
		return known && runes <= l.runes && len(s) <= l.bytes && l.has(traits, false)
	}
	if !known {
		l.labels = append(l.labels, s)
	}
	spaces := len(s) - len(strings.TrimRight(s, " \t\n\v\f\r")) // databases cut them off if there is no room
	l.runes, l.bytes = max(l.runes, runes-spaces), max(l.bytes, len(s)-spaces)
	return l.has(traits, true)
}

func characters(s string) (runes int, traits trait) {
	for _, r := range s {
		runes++
		switch {
		case r >= ' ' && r < 0x7f, r == '\n', r == '\r', r == '\t':
		case r == 0:
			traits |= zeroCharacter
		case r < 0xa0:
			traits |= control
		case r <= 0xff:
			traits |= latin1
		case r > 0xffff:
			traits |= otherPlanes
		case r == utf8.RuneError && !utf8.ValidString(s):
			return len(s), traits | notUTF8
		case strings.ContainsRune("€‚ƒ„…†‡ˆ‰Š‹ŒŽ‘’“”•–—˜™š›œžŸ", r):
			traits |= windows1252
		default:
			traits |= basicPlane
		}
	}
	return runes, traits
}

func form(s string) trait {
	switch {
	case s == "":
		return emptyForm
	case len(s) < 10 && strings.Trim(s, "0123456789") == "":
		return digitsForm
	case len(s) != 36:
		return 0
	}
	for i, c := range []byte(s) {
		hex := c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'f'
		if dash := i == 8 || i == 13 || i == 18 || i == 23; dash && c != '-' || !dash && !hex {
			return 0
		}
	}
	return uuidForm
}

// number reports whether size is within a limit. proven is what it says about the column if it has fitted.
func number(limit *uint64, size, proven uint64, widen bool) bool {
	if widen {
		*limit = max(*limit, step(proven))
	}
	return widen || size <= *limit
}

// belowZero is like [number], for the size of a negative whole number. A type that has -128 need not have -129.
func (l *limits) belowZero(size uint64, widen bool) bool {
	if widen {
		l.negative = max(l.negative, size, step(size-1))
	}
	return size <= l.negative
}

// step returns the largest number that every type of SQL holds if it holds n.
func step(n uint64) uint64 {
	least := uint64(math.MaxUint64)
	for _, bits := range []int{63, 32, 31, 24, 23, 16, 15, 8, 7} {
		if end := uint64(1)<<bits - 1; n <= end {
			least = end
		}
	}
	for nines := uint64(0); nines < 1e18; {
		if n <= nines {
			return min(least, nines)
		}
		nines = 10*nines + 9
	}
	return least
}

// era tells times apart by the limits of MySQL's types. They are narrower than those of PostgreSQL.
func era(t time.Time) trait {
	switch year := t.UTC().Year(); {
	case t.IsZero():
		return zeroTime
	case year < 1000:
		return before1000
	case t.Unix() < 1:
		return before1970
	case year > 9999:
		return after9999
	case t.Unix() >= math.MaxInt32:
		return after2037
	}
	return 0
}
