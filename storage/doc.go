// Package storage keeps replicas of partitions on a disk. It decides nothing by itself. Package
// session has the rules for what a replica accepts or refuses, and the metadata decides which
// server leads a partition. The command waltz and package embedded run it. Most programs start with
// package [txcontext], [sinks] or [applier/service].
//
// A replica's data is in two places:
//
//   - The journal (storage/internal/journal) is the authority on promises, and on
//     records that are not yet in synced segments.
//   - The segments (storage/internal/segment) are the authority on all older records.
//
// Package storage/internal/replicas has the state of each replica in memory. Answers and
// reads use the part of it called Now, which changes only after the journal is synced.
//
// This package knows nothing of the network. Package storage/host makes a storage available
// to servers and operators over gRPC. If a log runs in one process, its server calls the
// storage directly.
//
// # The calls
//
// [Open] returns a [Storage]. Its methods are for three kinds of callers:
//
//   - The server that owns a partition sends the messages of package session: Open,
//     Truncate, Copy and Install begin a session. Append and Confirm follow. Trim
//     deletes old records, and Suffix tells where the newest bytes begin.
//   - Readers call Read, ReadWithoutData and At.
//   - Operators call CreateReplica, RemoveReplica, SetAvailable, Reset, Repair and Salvage
//     to change a replica. They call List, Damage, Scrub and Checksum to see how the
//     replicas are.
//
// # The life of an append
//
// Append checks the frame and the rules of the session. It copies the frame into the
// next group and returns. One goroutine, the committer, writes the groups. It takes the
// next group as soon as the last one is synced. A group has the entries of all
// partitions. It takes one write and one sync. The committer then writes the mark, a small
// file that says up to where the journal is synced. After that it updates Now of every
// replica in the group, and calls the done functions in the order of the appends. There
// is no timer. The more appends arrive, the larger the groups become.
//
// Another goroutine, the flusher, writes the records to segments when enough of them
// are in memory. Until then, reads take them from the memory of their group. Later groups
// use this memory again, so its readers are counted (storage/internal/buffer). When a
// journal file is full, the flusher syncs the segments. This is a checkpoint. After it,
// the journal file can be used again.
//
// # A crash between any two steps
//
// If the process crashes before the sync returns, nobody has had an answer yet. Recovery
// keeps the group if it is complete, and skips it if it is torn. If the process crashes
// after the sync, recovery replays the group.
//
// Segments may hold more than the journal knows to be synced. Recovery cuts them at that
// point, and finds the records above it in the journal.
//
// A process never adds groups to a journal file that has groups of an earlier process. It
// syncs the last of these files before it answers any call, because the earlier process
// may have been killed before its own sync.
//
// # Trimming
//
// Each replica has a local start, and has no records below it. Its session map still begins at 0.
// Trim raises the start in this order:
//
//  1. The folder gets format 2, if this is its first Trim. Older releases then refuse it.
//  2. The journal syncs the new start. From then on, reads below it get [ErrTrimmed], and damage
//     below it is forgotten. Trim returns.
//  3. The flusher deletes the segments that lie below the start. A read that loses its file is
//     repeated, and gets ErrTrimmed.
//
// So a crash leaves too much, and never too little. The next process repeats step 3. Trim needs no
// new room on the disk, and passes appends that wait for it.
//
// Trimmed records remain in the segment that has the start, and in journal files. A busy log soon
// deletes or overwrites those. For other logs, a goroutine erases them (see Options.EraseInterval).
//
// # When the disk fails
//
// A failed sync ends the storage for good, and so does a write that fails for another
// reason than a full disk. Done and Err report it. The process can't know any more what
// is on the disk, and a second sync that succeeds would prove nothing.
//
// Appends are refused with [ErrFull] when only the reserve of the disk is left. Sessions still
// open then. If others fill the disk completely, nothing can be written, and the storage tries
// again until there is room. Nothing that was acknowledged is at risk.
//
// A disk may also fail to read for a moment. That must lose nothing. So a part of the journal
// is given up only if three reads fail, while the disk reads other parts of its file.
// After other errors, the flusher ends the storage, and the next process reads the journal
// again. Segments that can't be read stay on the disk, and Repair tries them again.
//
// Records that are damaged, or that the disk can't read, are refused with
// [*DamagedError]. Repair replaces them with the records of another replica. If the
// journal has lost a part of a replica, that replica takes no more messages, because a
// promise may be lost. Reset turns it into a new replica with a new incarnation, which
// the server fills from the other replicas. The journal records damage, repairs and
// resets. A scrub in the background reads all segments again and again, to find damage
// early.
//
// # Who writes segments
//
// Only the flusher changes segments. Repair, Reset and Salvage read them on the caller's
// goroutine, and Repair writes the repaired copy there, in new files. For every change of
// the segments themselves, these calls and RemoveReplica pass a function to the flusher.
// Such a function must not wait for the journal, because the journal may be waiting for
// the flusher. For each partition, only one of these calls runs at a time.
//
// # Bounds
//
// Everything has a limit:
//
//   - QueueBytes limits what waits for the journal. Above it, Append waits for room.
//     It also limits the memory that is kept for later groups.
//   - BacklogBytes limits what waits in memory for the segments. Above it, Append waits
//     for room, too. If the disk is full, Append is refused instead.
//   - JournalFilesMax limits the journal files that wait for a checkpoint. There are up to
//     two more files.
//   - OpenFilesMax limits the files that are open for reading.
//   - BulkReads limits the large reads that run at the same time.
//   - One call of ReadWithoutData reads at most 16 MiB, or a single record.
//   - Each replica that was written since the last checkpoint has two files open for
//     writing. Above 2,048 replicas, files are closed after each write.
//   - The storage remembers 1,000 damaged ranges for each replica.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package storage
