// Package capture has the records with which the changes of a PostgreSQL database travel through a
// log (change data capture). Package capturer writes them, and sinks read them.
//
// # Records
//
// A capture has a name. Its records are in partition 0, and have these kinds:
//
//	waltz.capture.NAME.manifest   a [Manifest] as JSON: the tables and columns, and their copies
//	waltz.capture.NAME.commit     a [Commit]: a source transaction, rows of a copy, or only a position
//	waltz.capture.NAME.part       bytes of changes that did not fit into their commit
//	waltz.capture.NAME.request    a [Request] as JSON: a sink asks for new copies
//
// All but requests take the capture's lock for write, and each depends on the one before it. That
// orders them, and fences a second capturer.
//
// # What a reader may rely on
//
// Only a commit has an effect. Its changes are the bytes of its parts, followed by its own. So a
// high-water mark may stand anywhere, and the parts that a killed capturer has left are never read.
//
// Suppose that a reader has applied all commits from the beginning of a table's copy on, and has met a
// manifest in which that copy is ready. From there on, it has the table as the source had it at each
// commit's position, for as long as [Manifest.Continues] holds. The capturer appends a commit only after
// a later look at the catalog has found no change that matters. Otherwise it first appends a manifest in
// which the table has a new ID. That comes with a new copy, unless the table is [Rekeyed].
package capture
