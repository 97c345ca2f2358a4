package txn

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"
)

// kindBit is set in every header that comes from a name.
const kindBit = 1 << 30

// KindBytesMax is the size of the longest name of a kind that a log keeps.
const KindBytesMax = 255

// HeaderOf returns the header of the kind with a name.
func HeaderOf(kind string) Header { return Header(kindBit | xxh3.HashString(kind)&(kindBit-1)) }

// CanHaveName reports whether a header can come from the name of a kind.
func CanHaveName(h Header) bool { return h >= kindBit }

// CheckKind returns an error if a log can't keep the name of a kind. Names are shown in the place of
// headers, so they must be printable, and must not look like numbers.
func CheckKind(name string) error {
	_, err := strconv.ParseInt(name, 0, 64)
	switch {
	case name == "" || len(name) > KindBytesMax:
		return fmt.Errorf("the name of a kind has %d bytes, want 1 to %d", len(name), KindBytesMax)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !strconv.IsPrint(r) }):
		return fmt.Errorf("the name of the kind %q has a character that can't be printed", name)
	case !errors.Is(err, strconv.ErrSyntax) || strings.Trim(name, "0123456789+-. ") == "":
		return fmt.Errorf("the name of the kind %q looks like a number", name)
	}
	return nil
}
