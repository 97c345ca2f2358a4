// Package upkeep runs the plans of package ivm: it keeps materialized views equal to their SELECTs
// within the SQL transaction that writes their tables. It links no driver and opens no transaction.
//
// # What is stored
//
// The names of all tables of one set of views begin with a prefix:
//
//	PREFIX          the plan, as JSON, and the server's settings for a [Drift]
//	PREFIX_HASH     a step, and PREFIX_HASH_changes its changes
//	PREFIX_broken   a row for each broken view, if the plan isolates failures
//	PREFIX_clock    the time that now() stands for, if a view reads it
//	PREFIX_fill…    the tables of a running fill (package fill)
//
// A batch follows the stored plan, and not that of its own program. So an instance with older
// declarations keeps a view that was added. The owner of the tables must make sure that no batch
// runs while the plan or the clock changes.
//
// # Broken views
//
// A view is identified by its result, which is its last step. If a statement of a step fails because
// of the data, all views that need the step are broken. A step is skipped while all its views are
// broken, and the SELECT of their readers fails. Only a new fill repairs them.
//
// A failed statement ends a transaction. So the [Keeper] remembers the failure and asks for a retry,
// and the next batch stores it before anything else.
package upkeep
