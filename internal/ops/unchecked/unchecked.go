// Package unchecked decides whether a command succeeds although some of its checks could not check. It does so only
// if the caller has named each of them with --skip.
package unchecked

import (
	"errors"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/shell"
)

// Usage describes the flag --skip.
const Usage = "`name` of a check that need not have a result; repeat it for several"

// Skips are the names that the caller has given. A pointer to them is the value of the flag.
type Skips []string

// Set adds a name.
func (s *Skips) Set(name string) error {
	*s = append(*s, name)
	return nil
}

// Type implements pflag.Value.
func (*Skips) Type() string { return "name" }

func (s *Skips) String() string { return strings.Join(*s, ",") }

// Has reports whether the caller has named a check.
func (s *Skips) Has(name string) bool { return slices.Contains(*s, name) }

// Err returns nil if the caller has named all checks that could not check.
func (s *Skips) Err(names ...string) error {
	open := slices.DeleteFunc(xslices.AppendNew(nil, names...), s.Has)
	if len(open) == 0 {
		return nil
	}
	flags := xslices.Join(open, " ", func(name string) string { return "--skip " + shell.Quote(name) })
	return errors.New("not everything could be checked: remove the cause that the output names, or do without a result with " + flags)
}
