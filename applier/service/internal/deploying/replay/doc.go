// Package replay computes the rows of a service from the log, and compares them with the tables. It writes only
// temporary files. [Rows] is the replay itself, which package nullcheck uses, too.
//
// # Memory
//
// What an Update does depends on the row, so a replay needs the rows. Those that don't fit into its memory go to
// sorted files, from which it reads a row again when a transaction needs it. Sorting the changes by row instead would
// save those reads. But a transaction that fails for one row must change no other, and it would be too late for that.
//
// Without room for the files, a replay keeps only a range of hashes, and reads the log again for the next range.
// What an applied transaction does to a row depends on no other row, and the dead letters of the tables tell which
// transactions have failed.
//
// # Tables that are being written
//
// A pass first replays up to the high-water marks that it has read at its start. Then it opens a
// snapshot, replays the few transactions up to the snapshot's marks, and reads the tables. So no snapshot
// is open while the long part of the log is read. If a dead letter was applied meanwhile, or the
// database has lost commits, the pass begins again.
//
// # Excused rows
//
// Some declarations allow the tables to differ from a rebuild, such as FromNowOn and Ignoring. A row that
// such a transaction has changed is still compared, but a difference is counted separately, with the reason.
// The history of a single [Row] also asks the deploy metadata which transactions FromNowOn can have affected.
package replay
