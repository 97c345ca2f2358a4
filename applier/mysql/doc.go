// Package mysql applies a log to a MariaDB database (10.6 and up) or a MySQL database (8 and up).
// It uses database/sql and github.com/go-sql-driver/mysql. [Open] opens a view with your handlers,
// whose snapshots transaction contexts can read: package applier shows how to do that, and how to
// write a handler. A program with package [applier/service] needs only [At] from here.
//
// # Writing in a handler
//
// A handler writes with [Tx], whose ExecContext queues a statement and does not wait for the answer.
// One statement for many rows is still about five times as fast
// as one for each row. So a handler for whole batches should use [Insert], [Upsert],
// [Update] and [Delete]. They write the rows of a [Set], with several statements if
// one would be too large for the server.
//
// The tables are then the same as if each row had been written alone, in the order in
// which it was added. So they don't depend on where batches end. There are two
// exceptions, because Upsert, Update and Delete merge and sort their rows:
//
//   - A change that the server would refuse alone may pass in a batch. It may be a value
//     that is too long, NULL or against a constraint, and that a later change replaces.
//     Or it may be a sum that is out of range only for a while. So check values before
//     they get into the log.
//   - Triggers, AUTO_INCREMENT and the actions of foreign keys see the merged rows, in
//     their sorted order. If that matters, call [Set.Exec] after each row.
//
// Rows with integer keys are sorted by key, and each row is written once. So if several
// partitions write the same rows, they lock them in the same order, and there are no
// deadlocks.
//
// For other keys, only the server knows which of them are equal. "sam" and "Sam" may be
// equal, or 1.0 and 1.00, or times that are rounded. Such rows keep their order, and a
// row that changes often may be written twice. They can be sorted only if numbers in the
// keys tell them apart, such as in "item-17". With all other keys, deadlocks between
// partitions are possible. The applier then tries the batch again.
//
// # Rights
//
// Give the applier a user without the right to change the schema, and migrate with
// another user (applier.MigrateCheck):
//
//	GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO applier@'%';
//
// Then a handler can't end the SQL transaction by accident, with a procedure that
// changes the schema.
//
// # Addresses
//
// mysql://user:password@host:port/database names a database, which must exist. The scheme
// may also be mariadb. An address may have these parameters:
//
//	ssl-mode                  DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY;
//	                          default: VERIFY_IDENTITY with a file below, DISABLED with socket,
//	                          and else PREFERRED
//	ssl-ca                    PEM file with the CA of the server; default: those of the system
//	ssl-cert, ssl-key         PEM files with a certificate of the client
//	tls                       true, false, skip-verify or preferred: the driver's form of ssl-mode
//	ssl, sslaccept            its forms in Node.js and Prisma
//	timeout                   for connecting, such as 10s, which is the default
//	readTimeout, writeTimeout for a network operation; default: none
//	pool_server_check_period  how often a new connection checks which server the address
//	                          leads to; default 4s; 0: never
//	pool_total_conns          the most connections of this process to the database; at least 4
//	password_file             a file with the password, which is read for each connection
//	socket                    a path, instead of host and port
//	collation                 of the connection, one of utf8mb4's
//	allowCleartextPasswords, allowNativePasswords, serverPubKey,
//	connectionAttributes, compress: as in the driver
//	sql_mode                  a strict one, without NO_BACKSLASH_ESCAPES
//	innodb_lock_wait_timeout  in seconds; default 10
//	idle_timeout              in seconds: how long an SQL transaction may be idle
//	                          before the server ends it and releases its locks;
//	                          default: the duration of the lease, or 30 without leases
//	multiStatements=false     like applier.Options.NoPipeline
//
// These parameters are allowed with one value only: clientFoundRows=true,
// interpolateParams=true, parseTime=true, loc=UTC,
// time_zone='+00:00', rejectReadOnly=true, autocommit=true, charset=utf8mb4,
// maxAllowedPacket=0, transaction_isolation='READ-COMMITTED'. reconnect, connection_limit
// and pool_timeout have no effect. All others are refused. ssl-mode and the names of files
// may also be written like ssl_mode, sslMode and sslmode.
//
// Each connection also lifts the limits with which a server would refuse a correct statement or cut
// its result: sql_safe_updates, sql_select_limit, max_join_size and group_concat_max_len.
//
// # Times and days
//
// A time.Time is written in UTC, so a local midnight may be the day before. Pass the value of
// a DATE column as text, day.Format(time.DateOnly). That means the same on every database.
//
// The zero time is an error of the data, because the driver writes it as 0000-00-00. Write NULL
// instead. MySQL rounds a time to the precision of its column, so truncate it to that first.
//
// # Connections
//
// There are two pools with a limited size. One writes, at READ COMMITTED, and one
// reads snapshots, at REPEATABLE READ. Each connection sets the variables that it
// relies on, and checks them before it is used. If one of them has a wrong value, the
// error is a [*SettingError] that says what to change. When the address leads to another
// primary, the connections to the old one are closed. This also applies to [OpenDB].
//
// The driver writes arguments into the statement's text (interpolateParams). So a
// statement takes one round trip instead of three, which is twice as fast. That is
// why the package itself does not prepare statements. A view joins statements into multi-statement
// texts of up to 128 statements and 256 KiB, so a usual batch takes two round trips: one for the mark, and one for the
// rest. The server stops a text at its first error. A text of a handler or reader is always one statement.
//
// # How a batch is written
//
//	START TRANSACTION
//	UPDATE waltz_high_water_marks ... WHERE mark and epoch are still the same
//	SAVEPOINT waltz_step
//	  statements of the handlers, keys, dead letters
//	RELEASE SAVEPOINT waltz_step
//	UPDATE waltz_high_water_marks ... the step is complete
//	COMMIT
//
// The mark is updated first. So an instance that is too late waits for this row, or
// stops before it has changed anything. Under READ COMMITTED, the UPDATE of an
// instance that has waited finds no row, which is not an error.
//
// The savepoint is there because InnoDB goes on after errors. In each of these cases,
// COMMIT could commit the mark without the data (I7), if a handler ignores the error:
//
//   - After a duplicate key (1062), only that statement is undone, and the
//     transaction goes on.
//   - The same happens after a lock wait that timed out (1205).
//   - After a deadlock (1213), the whole transaction is undone, and the following
//     statements are committed one by one.
//   - DDL commits what was done so far, even if the DDL is then denied.
//
// So [Tx] refuses everything after the first error, and the package sends a ROLLBACK
// in any case. Otherwise the next START TRANSACTION on the connection could commit an
// open transaction.
//
// If something has ended the transaction, the savepoint is gone, and RELEASE fails
// with 1305. The view then stops with [applier.ErrImplicitCommit]. After an error, a
// ROLLBACK would do nothing then. But the mark was committed in its unfinished form, so
// the next step, of any instance, stops the view.
//
// # What was tested
//
// All tests run on MariaDB 10.11 and, in longer runs, on MySQL 8.4 and 9.7. The differences
// between MariaDB and MySQL are in dialect.go.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package mysql
