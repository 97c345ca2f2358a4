// Package appliertest has the tests that every database of package applier must pass. [Run] runs
// them. Their names say what an applier guarantees. It is for Waltz's own drivers.
// Programs start with package [txcontext], [sinks] or [applier/service].
//
// The appliers get their transactions from a log in memory, which can also do things
// that a real log never does. If an error must come from the database, the tests wrap
// the database.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
package appliertest

import "github.com/waltz-log/waltz/applier/memlog"

// Log is the log that the tests use.
type Log = memlog.Log

// NewLog returns an empty log.
func NewLog(id string, partitions int) *Log { return memlog.New(id, partitions) }
