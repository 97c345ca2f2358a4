package testrun

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// LeftPrefix begins the line with which a test says that this run has left out all or a part of it.
// The reason follows.
const LeftPrefix = "left to a longer run: "

// MainJob returns the tests that keep their servers in make test, as package and name. They cover what
// the README names, on PostgreSQL and on MariaDB.
func MainJob() []string {
	return []string{
		// The applier, with transaction contexts.
		"applier/postgres.TestGuarantees",
		"applier/mysql.TestGuarantees",

		// Migrations, and Verify of a view.
		"migrations.TestUpFromEmpty",
		"migrations.TestAProgramStartsAfterItsMigrationsAndAfterARollback",
		"migrations.TestSeveralProcessesMigrateAProgramAtOnce",
		"applier/verify.TestVerifyNamesTheRowsThatDiffer",
		"applier/verify.TestVerifyNoticesATimeThatDiffersByAMicrosecond",

		// The ledger, also on a cluster with ZooKeeper.
		"examples/ledger.TestRules",
		"examples/ledger.TestTheLedgerRunsOnAClusterWithPostgreSQLAndMariaDB",

		// A sink.
		"sinks.TestTablesAreExact",
	}
}

// HasServers reports whether a test may start servers in this run. It does not depend on what is
// installed, so a missing server is always a failure.
func HasServers(t testing.TB) bool {
	if testing.Short() {
		return false
	}
	if !quick() {
		return true
	}

	name, _, _ := strings.Cut(t.Name(), "/")
	return slices.ContainsFunc(MainJob(), func(test string) bool { return strings.HasSuffix(test, "."+name) })
}

// quick reports whether this is a plain make test.
func quick() bool { return os.Getenv("WALTZ_TEST_QUICK") != "" }

// NeedsServer skips a test unless it [HasServers]. The function that starts a server calls it, so
// tests don't. Pass the innermost subtest, or the cases that need no server are skipped, too.
func NeedsServer(t testing.TB, name string) {
	t.Helper()
	if !HasServers(t) {
		t.Skip(LeftPrefix + "needs " + name)
	}
	watchInstalled()
}

// NeedsProgram is like [NeedsServer], for a program that may read files of the checkout, such as node.
func NeedsProgram(t testing.TB, name string) {
	t.Helper()
	NeedsServer(t, name)
	if err := watchCheckout(); err != nil {
		t.Fatal(err)
	}
}

// NeedsBuildTools skips a test in go test -short, which needs only Go. Whoever runs make test also
// has Git, Make and Bash.
func NeedsBuildTools(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip(LeftPrefix + "needs Git, Make or Bash")
	}
	if err := watchCheckout(); err != nil {
		t.Fatal(err)
	}
}

// NeedsMounts skips a test together with the long tests, because root in an ordinary container may
// not mount file systems.
func NeedsMounts(t testing.TB) {
	t.Helper()
	if SkipsLong() {
		t.Skip(LeftPrefix + "needs the right to mount")
	}
	t.Log("this test mounts a file system: root needs CAP_SYS_ADMIN for that, and other users need user namespaces")
}
