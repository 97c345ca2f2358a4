package testrun

import (
	"os"
	"testing"
)

// Long says that a test takes too long for make test and go test -short, which skip it.
// make test-all and make check run it, and so does a plain go test. A test that only needs a server
// is not long: see [NeedsServer].
func Long(t testing.TB) {
	t.Helper()
	if SkipsLong() {
		t.Skip(LeftPrefix + "takes long")
	}
}

// SkipsLong reports whether long tests are skipped. make test uses the variable and not -short, with
// which the library for property tests would also try fewer cases.
func SkipsLong() bool { return testing.Short() || os.Getenv("WALTZ_SKIP_LONG") != "" }

// Step is a step of make check or make nightly.
type Step int

// The steps.
const (
	InCheck      Step = iota // with WALTZ_CHECK=1; a test that uses Long, Size or Short need not say it
	OnMySQL                  // with MySQL servers instead of MariaDB
	OnPostgreSQL             // with a newer PostgreSQL than the installed one
	WithRace                 // with the race detector, in a package that scripts/race-packages.sh does not list
)

// Also says in which steps a test runs again. In TestMain, it speaks for all tests of
// the package. The call does nothing: scripts/findtests reads it in the source.
func Also(...Step) {}
