// Package migrations creates and updates the tables that Waltz needs in an application's database.
// [Program] runs them together with a program's own goose migrations. Packages [applier/service]
// and [sinks] run them when they open.
//
// They are separate from the application's own migrations, with their own version table
// (waltz_migrations) and their own lock (waltz_schema_lock). A [Program] runs both in order.
//
// There are three ways to run the migrations. Choose one for each database, and run
// it before the application's own migrations.
//
//   - When an applier opens, with applier.MigrateAuto.
//   - With the command "waltz migrate up".
//   - With the application's own tool, from the files that [Migrator.SQL] returns.
//
// # Several processes, and crashes
//
// Any number of processes may migrate at the same time. One of them gets the lock,
// and the others wait. The lock is a row with a lease. A lock of the database's session
// would not work with a pooler in transaction mode, and SQLite has none. The owner of the
// lock extends the lease while it migrates. If it finds that another process has the lock,
// it stops.
//
// On PostgreSQL and SQLite, a migration and its version row are one transaction. On
// MySQL and MariaDB, every DDL statement commits by itself. There, the process can
// crash between a migration and its version row. So each migration there can be run
// again.
//
// # What the tables start with
//
// The tables are empty at first. The applier inserts the rows of a view before it
// applies to it.
//
// # Rights
//
// [Migrator.Up] needs a user who may create tables and has the rights of the applier
// on them. The applier itself needs no DDL rights, with applier.MigrateCheck, or with
// MigrateAuto if the schema is up to date. [Migrator.Check] and [Migrator.Status]
// don't need them either. The command "waltz migrate grants" prints the rights
// that it needs. On MySQL and MariaDB, these are enough:
//
//	GRANT SELECT, INSERT, UPDATE, DELETE ON app.* TO applier;
//
// It is safer there to give the applier no DDL rights. A DDL statement commits the
// transaction that it runs in, so a handler with such a statement could commit half a
// batch.
//
// # Where the tables are
//
// On PostgreSQL, the tables are in the first schema of search_path that exists. The
// address (?search_path=app), the user or the database can set it. It must be the
// same for all programs that use the tables. On MySQL and MariaDB, the tables are in
// the database that the address names.
//
// # Versions
//
// Programs with contexts, services and sinks share one line of migrations, and need all of its tables.
// The schema is never downgraded. If it is newer than this version of the module, all
// methods that need it return an error, because its columns may have another meaning.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
package migrations
