// Package pgstorage makes a PostgreSQL database one storage node, which many processes share.
// [session.ReplicaState] judges each message, and the database checks that this state still holds.
//
// # Format 1
//
// The tables, and the functions that use them, are in the migration 00002_storage.sql of logdb.
//
//	heads            one row for each partition
//	  revision       raised by each update; as a part of the key, it leads past dead rows
//	  incarnation    of the replica
//	  version        random; Open, Truncate, Install and a Trim past the end draw a new one
//	  promised, installed, committed, start_id: as in session.ReplicaState
//	  swept_id       the rows of frames that end below it are deleted
//	stamps           the session map: first_id and stamp. It is never trimmed
//	frames           the records first_id to last_id, which have one stamp
//	  records        as in package record, uncompressed: at most 8000 bytes, or one record
//	  without_data   for a record above 8000 bytes, its copy without the data; otherwise null
//	  first_time     timestamp of the first record
//	  end_offset     running total of the size of records; it restarts if all rows were trimmed
//	  committed      the commit point that came with the records, at most last_id
//
// Rows that end below start_id don't count. The log ends with the last other row, or else just before
// start_id. Its commit point is the higher one of that row and the head. Times and offsets grow with
// the IDs, so a bisection of the primary key finds them. The setting of a Trim is not stored, since the
// metadata is in the same database.
//
// # Why it is safe
//
// Each write is one statement. It locks the head, and then checks the version and the end of the log.
// Only the process that drew a version writes under it, so both together identify the whole state, even
// if a failover has lost commits. An append updates no row, so an old snapshot does not slow it down.
// A write batch locks its heads in the order of the partitions, and all other writes lock one head.
//
// Open writes a new version, also for a repeated message, and reads the state afterwards. An append
// that got the lock first has ended by then, and Open sees its rows. One that gets it later is refused.
//
// A commit can be visible although a synchronous standby lacks it: its wait was canceled, or the server
// has restarted. So no answer relies on a read alone. Even a repeat locks the head and commits, and a
// standby that has this commit has all earlier ones.
//
// After a failed write, the state in memory may be wrong. Then the database refuses all that builds on
// it, until the next Open.
package pgstorage
