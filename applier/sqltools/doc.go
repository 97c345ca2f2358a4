// Package sqltools tests that handlers and transaction contexts can use the common tools for SQL:
// the code that sqlc generates, sqlx, GORM and Bun. sqlc.yaml says how the code is generated. It has
// nothing to import. Most programs start with package [txcontext], [sinks] or [applier/service].
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
package sqltools
