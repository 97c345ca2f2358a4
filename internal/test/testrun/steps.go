package testrun

import (
	"os"
	"testing"
)

// Long says that a test takes too long for make test and go test -short, which skip it.
// LONG=1 runs it, and so do the nightly workflow and a plain go test. A test that only needs a server is not
// long: see [NeedsServer].
func Long(t testing.TB) {
	t.Helper()
	if SkipsLong() {
		t.Skip(LeftPrefix + "takes long")
	}
}

// SkipsLong reports whether long tests are skipped. make test uses the variable and not -short, with
// which the library for property tests would also try fewer cases.
func SkipsLong() bool { return testing.Short() || os.Getenv("WALTZ_SKIP_LONG") != "" }

// Step is a run of tests on another database server.
type Step int

// The steps.
const (
	OnMySQL      Step = iota // with MySQL servers instead of MariaDB
	OnMySQLInCI              // like OnMySQL, and also in the short suite that each change runs
	OnPostgreSQL             // with a newer PostgreSQL than the installed one
)

// Also says in which steps a test runs again. In TestMain, it speaks for all tests of
// the package. The call does nothing: scripts/findtests reads it in the source.
func Also(...Step) {}
