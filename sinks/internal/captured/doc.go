// Package captured runs a sink whose source is a captured PostgreSQL database. It reads the records of
// package capture from a log, and keeps mirrors and their views in a target. It never connects to the source.
//
// # Versions
//
// Whenever the mirrors can't simply continue, the sink makes a new version: for the first copy, a change of
// the source's schema, another column, a lost slot, a trimmed or replaced log, and a rebuild.
//
//		planned ──► seeded ──► exact ──► shown ──► ended ──► dropped
//
//	  - Planned: the newest manifest says from where each mirror comes. That is the version before, or a copy
//	    in the log. All earlier versions end first, so the plan knows how far they have come.
//	  - Seeded: the tables exist, and have the rows that they take from the version before.
//	  - Exact: the version has met the end of each copy, and is as far as the log was when it was planned.
//	  - Shown: its views are filled and published in one step. Until then, readers keep the version before.
//	  - Ended: no batch is applied any more. A version may end before it is shown.
//
// # Kept mirrors
//
// A version keeps each table of its parent that has just the columns it needs, and so the steps that read only such
// tables. Readers still see those, so the version's batches skip them. Its new steps are filled from that mixed state.
// Then one transaction applies the skipped changes, with the upkeep of all steps, and publishes the views.
// If some rows make the fill or that transaction fail, the next version keeps nothing.
//
// MySQL can't change views in a transaction. There they are swapped just before the commit, and those of new
// tables fail until then. If the process dies in between, the next one repeats the transaction.
//
// # Who decides
//
// The target has the whole state, so a process may die between any two statements, and several may run at once.
// Each batch first updates the position of its version. That statement matches no row if the version has ended,
// if a [Hold] forbids the batch, or if a failover has lost the version. A publication checks the position in
// the same way, so a failover can't make readers see a partial copy. Commands reach a running sink through
// the same tables. Their names begin with waltz_capture_ and a hash of the sink's name:
//
//	PREFIX            one row: the number of rebuilds that were asked for, and what the running sink reports
//	PREFIX_versions   the definition of each version, and the last manifest that it has applied
//	PREFIX_positions  the little that changes with each batch
//
// They belong to one sink, like the tables of its materialized views. So they have no migration, and earlier
// releases can use the database.
package captured
