// Package waltztest gives a test a Waltz log in memory. It runs the real storage, server and
// client, so tests meet the log's real rules. Only files, metadata and connections are in memory.
// A [Scenario] tests transaction contexts on it. For a program with package [applier/service], a
// Sandbox tests decisions without any log.
//
// A test can also cause the trouble that happens in production: lock conflicts, lost
// requests and answers, full storages, slow answers and a feed that stops. A proxy
// between client and server does that.
//
// Each call of [New] makes a log of its own, so tests may run in parallel.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package waltztest
