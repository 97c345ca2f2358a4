// Package clientpb is the contract between clients and servers. It is generated from client.proto.
// Most programs start with package [txcontext], [sinks] or [applier/service], and never import this
// package.
//
// Packages internal/rpc/wire and waltz/internal/codec encode and decode the most frequent
// messages by hand. The bytes are the same. So if you change a number or a type of a field
// here, change it there, too.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package clientpb
