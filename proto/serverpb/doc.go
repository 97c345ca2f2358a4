// Package serverpb is the contract between the servers of a cluster, generated from server.proto.
// Most programs start with package [applier/service] or [sinks], and never import this package.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
package serverpb
