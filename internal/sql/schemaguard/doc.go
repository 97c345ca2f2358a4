// Package schemaguard notices when a migration has changed the tables under a transaction of PostgreSQL.
// It covers two hazards:
//
//   - A statement always uses the newest definition of a table, even if its snapshot is older. After a
//     rewrite or a TRUNCATE, that snapshot sees no rows. After a table or column has taken another's name, it
//     sees rows or values that the migration had not filled in yet.
//   - A prepared statement keeps the types of its parameters. After a column was widened, it still rounds or
//     refuses the values that the column now takes.
//
// # Why the checks are safe
//
// A transaction keeps the lock of every table that it has used, and these migrations need an exclusive lock.
// So a check that runs after a statement, in the same transaction, sees the definitions that the statement has
// used. A query of pg_class or pg_attribute returns the definition in the snapshot, and functions such as
// pg_relation_filenode return the newest one. The checks compare the two.
//
// # Why they are cheap
//
// Only pg_locks knows all tables that a transaction has used, and reading it locks the server's lock table. So
// a connection's [Catalog] reads it once for each statement, and makes a check for each table that the statement
// names. Such a check takes two index lookups, and travels with the statement. It may fail without a reason.
// Then [Catalog.Inspect] decides.
//
// A statement can also reach tables that it does not name: through an SQL view, a partitioned or inherited
// table, a policy of row security, or a function. Its check then reads pg_locks each time. A function that catches
// an error gives up locks, so in a database with such a function, every rewritten table counts for a statement that
// calls any function. Tables that only an operator or a cast reads are not found.
package schemaguard
