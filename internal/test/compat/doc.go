// Package compat holds the checkout against earlier releases.
//
// TestStoredDataOpens opens the fixtures in testdata, which the releases' own programs have written, and continues on
// them. It needs no old source. catalog_test.go says which fixture has which format.
//
// TestRollingUpgrade runs the last release beside the checkout, and after a rollback. It builds that release from
// Git's history, and has the build tag compat. So has the writer of the fixtures.
//
// A release contains its own fixtures, so the checkout writes them while that release is being made. List it in
// catalog_test.go without a commit, with an entry for each scenario that has a writer, and run:
//
//	scripts/test.sh -tags compat -count 1 ./internal/test/compat -run TestWriteFixtures -write RELEASE
//
// It becomes the last release once the list has its commit. From then on, its fixtures never change. So a scenario
// must not depend on their age, such as on an idempotency key or a hold that expires.
//
// The folder apps has the applications of these tests. It must also compile with the last release.
package compat
