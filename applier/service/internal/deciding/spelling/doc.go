// Package spelling lets only one spelling of a key decide, where a database takes several for the same.
//
// Locks compare the bytes of keys. A column may ignore case, accents or trailing spaces, or read a text as a UUID
// or as a number. [Find] reads the query that loads an entity, and says how the database compares its key. If that
// is not exact, a [Judge] has a table with a key column of the same type and collation:
//
//	waltz_spellings_seat_1f3a9c
//	entity_key (primary key) | spelling (bytes)
//	A1                       | A1
//
// So the database itself says which spellings are one, and its primary key lets only the first one in, whichever
// instance or partition asks. A row is never changed, so an instance may remember that a spelling has won.
// No function in Go could follow every collation.
package spelling
