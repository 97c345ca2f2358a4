// Package host makes one storage available over gRPC. Package storage is the engine: it keeps the
// replicas on a disk, and knows nothing of the network. This package has no state of its own that
// must survive a crash. The command waltz runs it. Most programs start with package [txcontext],
// [sinks] or [applier/service].
//
// A [Host] serves the two services of proto/storagepb: Storage for the servers, and
// StorageAdmin for operators. It also serves gRPC's own health service.
//
// # Which cluster a storage belongs to
//
// Each call names the cluster of the caller, and the host refuses callers of other clusters.
// A storage that is new does not know its cluster yet. Then the host only locks the folder.
// The first server that calls decides, and the host creates the storage. So an operator can
// start a storage before the cluster exists, and does not have to copy a key.
//
// # Limits
//
//   - All appends of a server come on one stream. If the storage has no room, the host stops
//     reading from the streams, and the flow control of gRPC makes the servers wait.
//   - Options.ReadsMax limits the reads that run at the same time, and Options.ReadBytesMax
//     the size of an answer.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package host
