//go:build compat

package compat

import (
	"errors"
	"flag"
	"slices"
	"testing"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// selection is the value of the flag -releases. The runs with "newest" and "older" together have all tests.
type selection string

var selected = selection("all")

func init() {
	flag.Var(&selected, "releases", "the releases to compare the checkout with: newest, older or all")
}

func (s *selection) String() string { return string(*s) }

func (s *selection) Set(value string) error {
	if !slices.Contains([]string{"newest", "older", "all"}, value) {
		return errors.New("want newest, older or all")
	}
	*s = selection(value)
	return nil
}

// skipUnlessSelected skips a test of a release that this run leaves out. A test of the checkout alone runs
// with those of the newest release.
func skipUnlessSelected(t *testing.T, name string) {
	t.Helper()
	group := selection("older")
	if name == newest || name == checkout {
		group = "newest"
	}

	if selected != "all" && selected != group {
		t.Skip(testrun.LeftPrefix + "needs -releases=" + string(group))
	}
}
