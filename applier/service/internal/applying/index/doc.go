// Package index keeps the entries of the indexes that decisions can read, and lists the members of a
// value. [model.Index] computes a row's entry and the locks; this package does the I/O.
//
// # Entries
//
// One SQL table has the entries of all indexes of a service. Its key is
//
//	the hash of the value's lock (8 bytes, big-endian) │ what the group sorts by │ the row's key │ the index's ID
//
// Go computes these bytes, so each database sorts alike, and any function can be indexed. A batch
// writes them in the SQL transaction that writes its rows.
//
// A reader checks each entry against its row. So a superfluous entry, or two values with one hash,
// cost time and nothing else. A missing entry would hide a row.
//
// # Why a list is exact
//
// A transaction takes the lock of each value whose members it changes. So the hashes in the log tell
// which values a transaction concerns, although its data alone does not. A decision at position h reads
// entries from the tables at some mark s, and then looks at each row that a transaction in (s, h] has
// written while it took the value's lock. So it never waits for the tables. The log checks the same
// lock for everything after h.
//
// [Cache] has the first entries of a value in memory, with those transactions.
package index
