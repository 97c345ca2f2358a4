// Package storagepb is the contract between servers and storages, and between operators and
// storages. It is generated from storage.proto. Most programs start with package [txcontext],
// [sinks] or [applier/service], and never import this package.
//
// Package internal/rpc/wire encodes and decodes the messages of Append, Copy and Read by hand.
// The bytes are the same. So if you change a number or a type of a field of these messages,
// change it there, too.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package storagepb
