// Package dbtest runs real servers for tests: PostgreSQL, MariaDB, PgBouncer and ZooKeeper.
// Each server is a process of the tests, on a free port of 127.0.0.1, with its data in a
// temporary folder. The tests never touch other servers on the machine.
//
// The servers are as durable as in production: fsync and similar settings are on, because
// the tests are about durability. If the tests run as root, the servers run as another
// user, because the databases refuse to run as root.
//
// A server ends with its test. A shared server ends with [Servers.Run]. If the test
// process is killed, a watcher process stops the server and removes its folder. The
// watcher notices the kill because it holds the other end of a pipe.
//
// A [Pair] is a primary and its standby behind an address that can move. [Faults] lists the ways
// in which it fails over.
//
// make test and go test -short skip a test when it asks for a server: see [testrun.NeedsServer].
// In any other run, a test fails if its server is not installed.
package dbtest
