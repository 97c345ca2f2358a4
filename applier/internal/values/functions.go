package values

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/internal/executable"
	"github.com/waltz-log/waltz/waltz"
)

// Function is what changes a value for one kind.
type Function struct {
	Header waltz.Header
	Name   string // in Go
}

// thisExecutable identifies the running program. If its file can't be read, no other process counts as the same.
var thisExecutable = sync.OnceValue(executable.Identity)

// digest returns a text that two instances share only if their functions do the same. Nothing can tell that of two
// executables, so they count as different unless their authors give the values a revision.
func (s *Set) digest() string {
	var lines []string
	for declared, functions := range s.Functions {
		for _, f := range functions {
			code := declared.Revision
			if code == "" {
				code = thisExecutable() + " " + f.Name
			}
			lines = append(lines, fmt.Sprintf("%q %q %d %q", declared.Table, declared.Lock, f.Header, code))
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%016x", xxh3.HashString(strings.Join(lines, "\n")))
}
