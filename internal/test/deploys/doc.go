// Package deploys tests a service through the events of its later life: deploys, foreign writers,
// wrong clocks, crashes and restores. It has only tests.
//
// A box office sells seats on two hosts. Each sale is invoiced in another partition, charged at a
// provider, and has two timers. A seed draws the order of the events and their details, while callers
// buy seats. The scheduler is not seeded, so a failure may need several runs of its seed:
//
//	WALTZ_CHECK=1 go test ./internal/test/deploys -seed 17 -seeds 1 -count 10 -run 'Test/.*/sqlite'
//
// In the short form, the databases share the events of one seed. In the longer ones, each database
// gets all events within two seeds.
//
// The judge shares no code with the service. It has the callers' receipts, the provider's records,
// the operator's notes, the raw log and plain SQL.
//
// TestSeriesOfReleases runs a second service, a club, as real processes of package app. A seed draws edits and
// mistakes. The test sets only the numbers that plan prints, and then deploys, kills, abandons or rolls back each release.
//
// TestSeriesOfTeams does that for three services that share a table, on a log in PostgreSQL and on a cluster.
package deploys
