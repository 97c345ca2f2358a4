// Package adminpb is the contract between operators' tools and servers. It describes the state of a
// cluster, and changes of its storages and replicas. It is generated from admin.proto. Most
// programs start with package [txcontext], [sinks] or [applier/service], and never import this
// package.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package adminpb
