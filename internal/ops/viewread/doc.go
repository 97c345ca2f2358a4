// Package viewread reads the tables and views of a sink or a service from its database, for programs
// that have neither its rules nor its code. It only reads, and takes no SQL from its callers.
//
// # One snapshot
//
// A read is one SQL transaction. It finds the active version, its high-water marks and the state of its
// materialized views, and then reads that version's own tables. It avoids the SQL views that follow a
// promotion, because PostgreSQL and MySQL resolve their names outside of the snapshot. If a table was
// dropped or replaced since the snapshot, the read begins again.
//
// The database describes everything, so a sink file may be ahead of the active version, or behind it.
//
// # Sharing
//
// Equal reads wait for the same transaction, which begins after all of them have arrived. If the view
// can't have changed since the last one, that transaction reads only the marks. While several follow, not even
// that is needed: such a read waits for the next poll.
//
// On PostgreSQL and SQLite, reads of single rows of a view share a transaction even if their keys differ.
//
// One goroutine polls the marks for all who follow or wait, and only while somebody does. Polling adds
// nothing to a batch, works through a pooler, and can't lose a notification.
//
// # Decisions
//
// A caller may append with the mark of a read if the rows are exactly the result of all transactions up
// to that mark. [Query.Decision] refuses every read for which the database or the log shows otherwise.
// It can't know which locks a transaction takes. So the sink must apply every kind that takes those
// locks, and they protect only the partition of the append.
package viewread
