package capture

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// Partition is the partition that has the records of all captures. One order is what keeps a source
// transaction whole.
const Partition waltz.Partition = 0

// Name is the name of a capture. A log can have several.
type Name string

// Kind is a kind of record.
type Kind string

// The kinds.
const (
	KindManifest Kind = "manifest"
	KindCommit   Kind = "commit"
	KindPart     Kind = "part"
	KindRequest  Kind = "request"
)

// Kind returns the name that a kind of this capture has in the log.
func (n Name) Kind(k Kind) string { return fmt.Sprintf("waltz.capture.%s.%s", n, k) }

// Header returns the header of a kind of this capture.
func (n Name) Header(k Kind) waltz.Header { return txn.HeaderOf(n.Kind(k)) }

// LSN is a position in the source's write-ahead log.
type LSN uint64

// String returns the position as PostgreSQL writes it.
func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

// ParseLSN reads a position such as 16/B374D848.
func ParseLSN(text string) (LSN, error) {
	var high, low uint32
	if _, err := fmt.Sscanf(text, "%X/%X", &high, &low); err != nil {
		return 0, fmt.Errorf("%q is not a position such as 16/B374D848", text)
	}
	return LSN(high)<<32 | LSN(low), nil
}

// MarshalText implements encoding.TextMarshaler.
func (l LSN) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *LSN) UnmarshalText(text []byte) (err error) {
	*l, err = ParseLSN(string(text))
	return err
}
