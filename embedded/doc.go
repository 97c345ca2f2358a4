// Package embedded runs a whole Waltz in this process, for applications that need no cluster, and
// for tests. It is the same storage and server code as in a cluster, with metadata in a local file
// and one replica. The log is durable and survives crashes. A client in the same process connects
// over memory, without a network. List [Scheme] in the Options.Schemes of package waltz, or of
// package [applier/service].
//
// A plain client takes the same scheme:
//
//	waltz.Dial(ctx, "file:///var/lib/ledger", waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
//
// # The folder
//
// One folder holds everything:
//
//	LOCK       locked while a process uses the folder
//	metadata/  the log's identity and the state of each partition's session
//	storage/   journal and segments
//	socket/    the Unix socket for other processes, with [Shared]
//
// When a log is created, the metadata is written first. Its last entry is the log's
// identity. The storage's folder is made after that. So if the process crashes in
// between, the next Open either finds a complete log or begins again. Open refuses a
// storage without metadata, because the storage belongs to a log whose identity is
// lost. It also refuses a folder into which waltz restore has not finished writing.
//
// # Retention
//
// With [Options.Retention] and [Options.Archive], the folder keeps only the end of the log. The
// process writes the archive, as waltz backup run --follow would, and reads older transactions from
// it. The log also opens and takes appends while the archive is unreachable. Then nothing is trimmed.
//
// [Options.Hold] keeps what the program has not processed yet. [CaptureOptions] uses it for the log of a
// sink whose source is PostgreSQL.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package embedded
