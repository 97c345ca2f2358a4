// Package sqlite applies a log to an SQLite file. It uses the driver modernc.org/sqlite, which
// needs no cgo. [Open] opens a view with your handlers, whose snapshots transaction contexts can
// read: package applier shows how to do that, and how to write a handler. A program with package
// [applier/service] needs only [At] from here.
//
// The file is in WAL mode, so readers and the writer don't wait for each other. With
// synchronous=FULL, committed data survives a loss of power, together with the
// high-water mark.
//
// # How it works
//
// One connection writes, and a limited number of connections read snapshots. The package
// uses the driver directly, because the pool, locks and conversions of database/sql would
// cost as much as a small statement. Only one goroutine at a time uses a connection, and
// each connection keeps its prepared statements.
//
// The writer begins with BEGIN IMMEDIATE, which takes the file's only write lock
// before anything is read. A deferred transaction could read first and then find out
// that it can't write.
//
// All partitions share the writer. While one batch is being applied, other partitions
// get their batches ready. These batches then share one SQL transaction (a group
// commit). Each has a savepoint, so an error in one does not affect the others.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package sqlite
