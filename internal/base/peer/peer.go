// Package peer says which releases of Waltz may run beside this one.
package peer

import (
	"errors"
	"fmt"
	"slices"
)

// Oldest is the oldest release that may run beside this one. Stored data of every release opens.
const Oldest = "v0.9.0"

// Edition is stored in heartbeats, releases and declarations, because 0.9.0 takes its absence for unsafe defaults.
// It is also the optional version of the format of sink files and configuration files.
const Edition = 2

// EditionAdvice refuses a file with another value.
const EditionAdvice = "edition can only be 2: write that, or remove the line, and follow the steps in the changelog of 0.10.0"

// ErrTooOld means that a process can't run beside this one.
var ErrTooOld = errors.New("it runs a release of Waltz before " + Oldest + ", which can't work beside this one: stop it, or upgrade it to " + Oldest + " first")

// Check returns [ErrTooOld] unless a release, such as v0.9.0, is recent enough. The oldest ones don't tell theirs.
func Check(release string) error {
	if release == Oldest || slices.Compare(numbers(release), numbers(Oldest)) > 0 { // v0.9.0-dev comes before v0.9.0
		return nil
	}
	return ErrTooOld
}

// numbers returns the three numbers of a release. Package semver would add a module to every client.
func numbers(release string) []int {
	n := make([]int, 3)
	_, _ = fmt.Sscanf(release, "v%d.%d.%d", &n[0], &n[1], &n[2]) // what is missing stays 0
	return n
}
