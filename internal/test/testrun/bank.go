package testrun

import (
	"os"
	"path/filepath"
	"testing"
)

// BankDir returns the folder that WALTZ_TEST_BANK_DIR names. It has a real bank's rows in trans.asc,
// and expected-balances.csv. Without the variable, and when long tests are skipped, BankDir returns
// "": the test then generates its rows.
func BankDir(t testing.TB) string {
	t.Helper()
	dir := os.Getenv("WALTZ_TEST_BANK_DIR")
	if dir == "" {
		return ""
	}
	if SkipsLong() {
		t.Log(LeftPrefix + "reads a real bank's rows")
		return ""
	}
	if !filepath.IsAbs(dir) {
		t.Fatalf("WALTZ_TEST_BANK_DIR is %s: want an absolute path", dir)
	}
	t.Logf("the bank's rows are those in %s", dir)
	return dir
}
