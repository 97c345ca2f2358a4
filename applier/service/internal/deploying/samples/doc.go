// Package samples notices an edited function at a start, without a replay. A [Keeper] records what the
// functions do to a few transactions of each kind, and [Check] calls a program's functions for the same
// transactions. Neither reads a row of the tables, so a row that was changed by hand refuses no program.
//
// # A sample
//
// A sample is a short chain of committed transactions. The last transaction is the one that is sampled,
// and the others make the rows that it changes. Those are earlier transactions of the same row, if the
// keeper has seen some. Otherwise an Update gets another row that the chain has written to the table. So a
// row with a long history needs no long chain, and a function never gets a row that Waltz has made up.
//
// # Stored form
//
// The samples are in the deploy metadata, under "functions". So they need no table and no privilege, and
// a restore or a failover takes them back together with the rows. Each sample is one string:
//
//	FENCE BUILD DIGESTS PARTITION:ID@FENCE...
//
// The first two fields describe the program that has taken the sample. DIGESTS is the base64 of three pairs of
// 3-byte hashes: for the keys, the other columns without null, and the nullable columns. The first hash of
// a pair covers the declarations, and the second the result. Results are compared only if the declarations
// are equal. A sample has no data. All hashes are salted with the request IDs of the transactions, which
// only the log has. So a dump of the database can't confirm a guess of an erased value.
//
// # Why an unchanged program is not refused
//
//   - A program skips the samples of a higher Fence, so a rollback can start.
//   - An executable that has run on the tables is not refused for the samples of another executable. It
//     removes the samples that it contradicts.
//   - A program that started in spite of an edit takes no samples.
//   - The time zone and the architecture count as declarations.
//   - A result that varies between calls, changes while an instance runs, or contains the present time,
//     marks the kind as not deterministic. Such a kind is not checked.
//
// A function that reads a setting of its process can't be told from an edited function.
package samples
