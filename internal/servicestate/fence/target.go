package fence

import (
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Same reports whether two terms admit the same programs.
func (t *Terms) Same(other *Terms) bool {
	return t.Number == other.Number && slices.Equal(t.Features, other.Features)
}

// Beyond returns the names of the features that t has, and other terms lack.
func (t *Terms) Beyond(other *Terms) (names []string) {
	for _, feature := range t.Features {
		if !other.Has(feature) {
			names = append(names, IndexName(feature))
		}
	}
	return names
}

// Last returns the last terms with a number, or nil if the fence has never had the number.
func (h *History) Last(number int) *Terms {
	for i, e := range slices.Backward(h.Entries) {
		if e.Number == number {
			return &h.Entries[i].Terms
		}
	}
	if number == 0 {
		return &h.first
	}
	return nil
}

// LastTakeover returns the terms before and after the last record with which a release has raised the fence.
// Both are nil if there is no such record.
func (h *History) LastTakeover() (before, after *Terms) {
	for i, e := range slices.Backward(h.Entries) {
		earlier := &History{Entries: h.Entries[:i]}
		if earlier.Standing(&e.Terms) == Raising {
			return earlier.Current(), &e.Terms
		}
	}
	return nil, nil
}

// Target names terms as an operator does: the last terms with a number, with and without some features.
type Target struct {
	To            *int // nil: the current number
	With, Without []string
}

// TargetFor returns the target that leads from the histories of all partitions to some terms.
func TargetFor(t *Terms, histories ...*History) Target {
	target := Target{To: new(t.Number)}
	for _, h := range histories {
		last := h.Last(t.Number)
		if last == nil {
			continue
		}
		for _, name := range t.Beyond(last) {
			target.With = xslices.AppendNew(target.With, name)
		}
		for _, name := range last.Beyond(t) {
			target.Without = xslices.AppendNew(target.Without, name)
		}
	}
	return target
}

// Command returns the words of the command that moves the fence of a service to the target.
func (t Target) Command(service string) []string {
	return append([]string{"waltz", "service", "fence", service}, t.Flags()...)
}

// Flags returns the flags of [Target.Command].
func (t Target) Flags() (words []string) {
	if t.To != nil {
		words = append(words, "--to", strconv.Itoa(*t.To))
	}
	if len(t.With) > 0 {
		words = append(words, "--with", strings.Join(t.With, ","))
	}
	if len(t.Without) > 0 {
		words = append(words, "--without", strings.Join(t.Without, ","))
	}
	return words
}
