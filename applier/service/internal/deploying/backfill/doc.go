// Package backfill makes sure that an index has an entry for every row before anybody reads it. It
// fills an index that is added to a table with rows, finds duplicates of a unique one, and removes an
// index that a release no longer has. It does not write the entries of a batch: see package index.
//
//	        all rows         near the marks       none found         fence has it
//	scan ────────────► catch up ──────────► duplicates? ──────► seal ────────────► sweep
//	                      ▲                      │ some
//	                      └──────────────────────┘
//
// # Why no entry is missing
//
// Instances without the index continue to apply transactions during a fill, and write no entries. So
// the fill notes the high-water marks before it scans the table. Then it reads the log from there,
// and writes the entry of each row that a transaction names. A dead letter may be applied at any
// time, so the rows of all dead letters get their entries at the end.
//
// Each step is one SQL transaction that has locked all marks, and stores its progress in the deploy
// metadata. So no batch runs during a step, instances share the work, and a fill resumes after a
// kill. The step that reaches the marks also seals the index. From then on, programs without it
// can't write its table: package registry says why. Only then does package takeover raise the fence,
// so writes pause for nothing but that record.
//
// An index can lose its seal, by a rollback or a restore. So each snapshot is checked once the
// instance relies on its indexes: see [Keeper.CheckSnapshot].
//
// # Superfluous entries
//
// The log does not tell a row's old entry, which therefore stays. Readers skip it, and the sweep
// deletes it.
package backfill
