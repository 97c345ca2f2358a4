// Package capturer copies tables of a PostgreSQL database into a log, and follows their changes. Package
// capture describes the records, and what their readers may rely on.
//
// # Sessions
//
// A capturer keeps nothing that the log does not have. A session reads the newest manifest and position from
// the log, compares them with the source, and runs until anything fails. Then the next session begins in the same
// way. So there is one path of recovery, whether a connection broke or the process was killed.
//
// An advisory lock in the source makes a second capturer stand by. Safety does not depend on it: each record
// takes the capture's lock in the log, so of two capturers that continue from one record, only one succeeds.
// The slot is confirmed only up to the log's last commit. So a slot that is further on has lost changes.
// If it is behind, the session first reads the stream up to that commit again, and so notices a restored source.
// After a restart of the source, the slot must also be at a position that the log has. Otherwise somebody else has moved it.
//
// # Why a commit is a state of the source
//
// Finished transactions wait for a look at the catalog whose snapshot sees them all. If the look finds a
// change that matters, the table gets a new ID first, and readers ignore the changes under the old one.
//
// A copy reads chunks between source transactions. A chunk sees all that the stream has sent, and perhaps more.
// The stream sends that surplus later, so the rows are exact once it has passed the last chunk's position.
// Three things could break this, and each has its remedy:
//
//   - A transaction wrote before the table was published, and is never sent. The first chunk waits for its end.
//   - A crash undoes an asynchronous commit that a chunk saw. A chunk waits until the source has flushed it.
//   - A failover or a restore undoes a commit that a chunk saw. After any restart, unfinished copies begin again.
//
// If an update changes a key, and the source leaves out a long value, the row is read from the source. That
// may be a later version. Then transactions are merged into one commit until the stream has passed the read.
// Further such reads prolong the merge, perhaps forever. The capturer can only report that.
//
// # Repairs
//
// The stream does not say when a partition came or went, or when a key was replaced. It was after the last
// released commit, and before the look that has found it. So all transactions from there on are merged into one
// commit, and the table keeps its ID. When the stream has passed the look, the commit clears the region of a
// partition that went, was truncated or rewritten. It gets the present rows of that region, or of a new partition,
// in chunks like a copy. It ends when the stream has passed the last chunk. The stream's earlier changes of such a
// partition are skipped. So a chunk is discarded if the look after it begins a repair.
//
// While a key was missing, two rows may have shared it. One was then deleted or moved, or the key could not have
// come back. So each key that those transactions delete is read from the source.
//
// The same holds for a key of other captured columns, from the last released commit on. The table then gets a new ID,
// but no copy: see [capture.Rekeyed].
package capturer
