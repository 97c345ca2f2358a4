// Package serverpb is the contract between the servers of a cluster, generated from server.proto.
// Most programs start with package [txcontext], [sinks] or [applier/service], and never import this
// package.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package serverpb
