// Package fill makes a database keep the materialized views of a plan: it creates their tables and
// indexes, computes their rows, and drops what is no longer needed.
//
// [Filler.Locked] does that in one transaction, while the batches wait. It is the quickest way, and
// is for tables that nobody reads.
//
// # The online fill
//
// A [Job] lets the batches continue. A step is kept by running its SELECT on the changed rows before
// and after they are written. So it can catch up only on tables that go through the same states as it
// does, and the job works on copies:
//
//  1. It builds the indexes, and creates the steps.
//  2. It adds a step to the stored plan that logs the changed rows. That step has only feeds, so
//     every release that knows materialized views runs it.
//  3. It copies the tables, and applies the log to the copies. They are then a snapshot.
//  4. It computes the new steps from the copies. Steps that running views share get a copy, too.
//  5. It applies the log in rounds, each like a batch of the copies.
//  6. It locks the batches out, applies the rest, and stores the new plan. If the rest takes too
//     long, it lets them in and tries again. That also slows down batches that outrun it.
//
// Each batch counts a number up twice. Rows are logged with the odd value before they are written,
// and with the even one afterwards. So every even number is a state that was committed, and a row
// whose last number is odd was deleted.
//
// # Crashes
//
// Nobody reads or keeps the new steps before the last transaction, so a job can end at any point.
// The next one starts over. A job has a lease, and all its tables have a random token in their
// names. Whoever takes over drops them, which fails each later transaction of the old job.
//
// # Failovers
//
// The database may lose its last commits between two transactions, and a proxy may hide that. So a
// job counts its commits in its own table, and ends if one is missing. A plan is stored only if its
// tables exist, and a table is dropped only while the stored plan is one that does not need it.
package fill
