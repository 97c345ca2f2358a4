// Package driver defines what the applier needs from a database. It may change in any release,
// because all drivers belong to this module. Most programs start with package [txcontext], [sinks] or [applier/service], and choose a
// database with package applier/sqlite, applier/postgres or applier/mysql.
//
// A driver implements [Database], opens a view on it with applier.Open, and passes the tests of package appliertest.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
package driver
