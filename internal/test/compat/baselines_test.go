//go:build compat

package compat

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// The releases, by their commits. To add one, name it here and make it the newest. Then add its
// predecessor to older, with the checks that the new release does not repeat.
const (
	firstRelease   = "0461767"
	secondRelease  = "ae7903f"
	thirdRelease   = "2c3e5af"
	fourthRelease  = "8086dafd"
	fifthRelease   = "c210a45d"
	sixthRelease   = "3b76fe7d"
	seventhRelease = "d35a0b6a"
	eighthRelease  = "9f66ba9c"

	// newest runs every check.
	newest = eighthRelease
)

// older lists the checks that each earlier release still runs.
//
// Interfaces only grow, and each release has passed these tests. So the newest one has the Go API,
// JSON fields, routes and metrics of all others, and only it is compared.
var older = map[string][]check{
	firstRelease: {
		// Its help shows commands and flags that later releases accept, but hide.
		checkFlags,
		// It stores the first formats of logs, metadata, views and dead letters.
		checkClusterData, checkLedgerAndSinks, checkDeadLetter,
		// Its clients and storage nodes lack parts of protocol version 1.
		checkOldClient, checkClosedPartition, checkRollingUpgrade,
	},
	secondRelease: {
		// Its help shows commands and flags that later releases accept, but hide.
		checkFlags,
		// It stores services without deploy metadata, and sinks with other column types.
		checkClusterData, checkLedgerAndSinks, checkDeadLetter, checkOwnSQL, checkSinkValues,
		checkSinkVersions,
		// It is the last release with protocol version 1.
		checkOldClient, checkClosedPartition, checkRollingUpgrade,
		// It is the last release that knows none of these features, and must tolerate them.
		checkKindNames, checkRestoredLog, checkRoles, checkTraceContexts,
	},
	thirdRelease: {
		// Its help shows flags that later releases accept, but hide.
		checkFlags,
		// Its deploy metadata, reactions and backups lack members, and its views have earlier steps.
		checkServiceTables, checkReactions, checkBackup, checkMaterializedViews,
		// Its links to the next page have no cursor.
		checkGatewayUpgrade,
		// It is the last release with protocol version 3.
		checkOldClient, checkRollingUpgrade,
	},
	fourthRelease: {
		// Its deploy metadata lacks members, and its fences and horizons have no copies.
		checkServiceFeatures,
		// It stores format 1 of a captured sink's version, and archives without a writer.
		checkCapture, checkPacks, checkTrimmedLog,
		// It is the last release with protocol version 4. Its client takes part in the upgrade.
		checkRollingUpgrade,
	},
	fifthRelease: {
		// Its log in PostgreSQL has no record of the database's identity, and its instances announce no contact.
		checkPostgreSQLLog,
		// Its services, servers and backups know no published declarations.
		checkTwoServices, checkSeal,
		// It stores only the full hash of a request, and its reports have other SQL views on MySQL.
		checkAppData, checkServiceFeatures,
	},
	sixthRelease: {
		// Its published declarations lack keys, reactions and the details of kinds.
		checkDeclarations,
		// Its table of keys has no owners, and its instances can't say which master secrets they have.
		checkSealedValues,
	},
	seventhRelease: {
		// Its views remember no kinds.
		checkLedgerAndSinks,
		// Its published declarations lack discards, and the details of sites and databases.
		checkDeclarations, checkSites, checkDigests,
		// Its backups have only one table of keys.
		checkKeysInABackup,
	},
}

// check names a test that can run against several releases. A test of something that only one
// release does needs none: it calls find with that release.
type check int

const (
	// Interfaces.
	checkGoAPI check = iota
	checkExamples
	checkFlags
	checkOutput
	checkGatewayRoutes
	checkServiceRoutes
	checkAppInterface

	// Stored data.
	checkClusterData
	checkLedgerAndSinks
	checkDeadLetter
	checkOwnSQL
	checkServiceTables
	checkServiceFeatures
	checkReactions
	checkSinkValues
	checkSinkVersions
	checkMaterializedViews
	checkBrokenViews
	checkCapture
	checkBackup
	checkPacks
	checkTrimmedLog
	checkGatewayUpgrade
	checkAppData
	checkSeal
	checkHoles
	checkDeclarations
	checkIdentity
	checkSealedValues
	checkKeysInABackup
	checkKeyOwners
	checkSubscriptions
	checkViewKinds

	// Processes of two releases together.
	checkOldClient
	checkClosedPartition
	checkRollingUpgrade
	checkKindNames
	checkRestoredLog
	checkRoles
	checkTraceContexts
	checkTwoServices
	checkPostgreSQLLog
	checkDirectConnections
	checkSites
	checkDigests
)

// eachBaseline runs a test for each release that has the check. The tests share what was built.
func eachBaseline(t *testing.T, c check, test func(t *testing.T, old, now *release)) {
	t.Parallel()
	commits := []string{newest}
	for commit, checks := range older {
		if slices.Contains(checks, c) {
			commits = append(commits, commit)
		}
	}
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			test(t, find(t, commit), find(t, checkout))
		})
	}
}

// eachDirection is eachBaseline for an upgrade, where the release comes first, and for a rollback.
func eachDirection(t *testing.T, c check, test func(t *testing.T, first, second *release)) {
	eachBaseline(t, c, func(t *testing.T, old, now *release) {
		t.Run("upgrade", func(t *testing.T) { test(t, old, now) })
		t.Run("rollback", func(t *testing.T) { test(t, now, old) })
	})
}

// eachLayout is eachBaseline for each kind of cluster that the release has.
func eachLayout(t *testing.T, c check, test func(t *testing.T, old, now *release, layout localcluster.Layout)) {
	eachBaseline(t, c, func(t *testing.T, old, now *release) {
		for name, layout := range layouts(old) {
			t.Run(name, func(t *testing.T) { test(t, old, now, layout) })
		}
	})
}

// eachDatabase is eachBaseline for each kind of database.
func eachDatabase(t *testing.T, c check, test func(t *testing.T, old, now *release, newDB func() string)) {
	eachBaseline(t, c, func(t *testing.T, old, now *release) {
		onDatabases(t, func(t *testing.T, newDB func() string) { test(t, old, now, newDB) })
	})
}

// onDatabases runs a test for each kind of database. newDB returns the address of an empty one.
func onDatabases(t *testing.T, test func(t *testing.T, newDB func() string)) {
	for name, newDB := range map[string]func(*testing.T) string{
		"sqlite":   newSQLite,
		"postgres": func(t *testing.T) string { return servers.PostgreSQL(t).NewDatabase(t) },
		"mariadb":  func(t *testing.T) string { return servers.MariaDB(t).NewDatabase(t) },
	} {
		t.Run(name, func(t *testing.T) { test(t, func() string { return newDB(t) }) })
	}
}

// onOwnLogs runs a test for each kind of log that a service can serve itself.
func onOwnLogs(t *testing.T, test func(t *testing.T, newLog func() string)) {
	for name, newLog := range map[string]func(*testing.T) string{
		"folder":   embeddedLog,
		"postgres": func(t *testing.T) string { return servers.PostgreSQL(t).NewDatabase(t) },
	} {
		t.Run(name, func(t *testing.T) { test(t, func() string { return newLog(t) }) })
	}
}

func newSQLite(t *testing.T) string { return "sqlite://" + filepath.Join(t.TempDir(), "view.db") }
