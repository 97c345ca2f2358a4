// Package edition numbers the sets of defaults and refusals. A program or a file without an edition has the first
// one, and behaves as it always has. A safer default gets no option of its own: it is a warning in the editions
// that exist, and a rule of the next one.
package edition

import "fmt"

// The editions.
const (
	First  = 1
	Second = 2
	Latest = Second
)

// Check returns an error unless this release knows the edition. 0 stands for [First].
func Check(number int) error {
	if number < 0 || number > Latest {
		return fmt.Errorf("edition %d is unknown: use %d, or a release of Waltz that has edition %[1]d", number, Latest)
	}
	return nil
}
