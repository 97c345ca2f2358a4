package testrun

import (
	"os"
	"strings"
	"testing"
)

// Long says that a test takes too long for make test and go test -short, which skip it.
// make check runs it, and so does a plain go test. CI runs it only if it catches a mutant. A test that
// only needs a server is not long: see [NeedsServer].
func Long(t testing.TB) {
	t.Helper()
	if SkipsLong() && !kept(t.Name()) {
		t.Skip(LeftPrefix + "takes long")
	}
}

// kept reports whether WALTZ_KEEP_LONG names this test, one of its subtests, or one of its parents.
func kept(test string) bool {
	for name := range strings.FieldsSeq(os.Getenv("WALTZ_KEEP_LONG")) {
		if strings.HasPrefix(name+"/", test+"/") || strings.HasPrefix(test, name+"/") {
			return true
		}
	}
	return false
}

// SkipsLong reports whether long tests are skipped. make test uses the variable and not -short, with
// which the library for property tests would also try fewer cases.
func SkipsLong() bool { return testing.Short() || os.Getenv("WALTZ_SKIP_LONG") != "" }

// Step is a step of make check or of CI.
type Step int

// The steps.
const (
	InCheck      Step = iota // with WALTZ_CHECK=1; a test that uses Long, Size or Short need not say it
	OnMySQL                  // with MySQL servers instead of MariaDB
	OnMySQLInCI              // like OnMySQL, and also in the short suite that each change runs
	OnPostgreSQL             // with a newer PostgreSQL than the installed one
	WithRace                 // with the race detector in CI, in a package that scripts/suite.sh does not select
)

// Also says in which steps a test runs again. In TestMain, it speaks for all tests of
// the package. The call does nothing: scripts/findtests reads it in the source.
func Also(...Step) {}
