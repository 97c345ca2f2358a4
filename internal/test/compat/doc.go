// Package compat holds the checkout against earlier releases.
//
// TestStoredDataOpens opens the fixtures in testdata, which the releases' own programs have written, and continues on
// them. It needs no old source. catalog_test.go says which fixture has which format.
//
// TestRollingUpgrade runs the last release beside the checkout, and after a rollback. It builds that release from
// Git's history, and has the build tag compat. So has the writer of the fixtures. To add a release, list it and its
// fixtures in catalog_test.go, and run:
//
//	scripts/test.sh -tags compat ./internal/test/compat -run TestWriteFixtures -write RELEASE
//
// The folder apps has the applications of these tests. It must also compile with the last release.
package compat
