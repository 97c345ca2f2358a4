// Package postgres applies a Waltz log to your tables in PostgreSQL, exactly once. [Open] opens a view
// with your handlers, whose snapshots transaction contexts can read. [Verify] compares its tables
// with the log. The package uses pgx. For GORM and Bun, [Tx] and [Snapshot] also have the methods of
// database/sql. A program with package [applier/service] needs only [At] from here.
//
// The package's example migrates a database, decides on it, and verifies it. Package applier has the
// rules for handlers.
//
// # Writing in a handler
//
// A handler writes with [Tx]. A handler for single records should use [Tx.Queue],
// which sends a statement and does not wait for the answer. If the statement fails,
// the error comes with a later call, or after the handler has returned. The applier
// then finds out which record has caused it. [Tx.Exec], which code such as sqlc's calls,
// is usually as fast: see applier.Options.NoPipeline.
//
// A handler for whole batches should write many rows with one statement, with
// [Arrays] and unnest. Statements are prepared once for each text, so the text should
// not depend on the number of rows.
//
// # Addresses
//
// An address begins with postgres:// or postgresql://. It may have the parameters of pgx,
// settings of the server, and these of other clients:
//
//	schema, currentSchema  the schema of the tables; each connection checks it, like search_path
//	pgbouncer=true         schema is not sent to the pooler, but only checked
//	ssl                    true means sslmode=require, and false sslmode=disable
//	gssencmode             disable or prefer
//	keepalives, keepalives_idle, keepalives_interval, keepalives_count: as in libpq
//
// These have no effect: connection_limit, pool_timeout, supa, workaround, uselibpqcompat,
// sslcompression, gsslib, fallback_application_name.
//
// Waltz adds these:
//
//	pool_total_conns  the limit for all connections of the process to the database; at least 4
//	password_file     a file with the password, which is read for each new connection
//
// # Timeouts
//
// The server ends a statement after 1 minute, and the wait for a lock after 10
// seconds. It also ends an SQL transaction that is idle for 10 seconds. Otherwise a
// process that was stopped in the middle of a batch would keep the other instances
// waiting. From PostgreSQL 17 on, an SQL transaction may take 5 minutes in all. To
// change these limits, put the server's settings into the URL: statement_timeout,
// lock_timeout, idle_in_transaction_session_timeout, transaction_timeout.
//
// A statement whose context is canceled gets half a second to finish, because the server logs an
// error for one that is interrupted. A deadline ends it at once.
//
// # Failovers
//
// Every 4 seconds, a new connection checks which server the address leads to. If that is another
// primary, the connections to the old one are closed. This also applies to [OpenDB]. The parameter
// pool_server_check_period sets the time, such as 10s; 0 turns the checks off. connect_timeout is
// 10 seconds by default, or 3 for each host of a list.
//
// # Poolers
//
// The view works behind PgBouncer and similar poolers in transaction mode. There,
// each transaction may run in another process of the server. The package notices
// this, because the process that answers is not the one that accepted the connection.
// It then keeps nothing in the session. Prepared statements and timeouts last for one
// SQL transaction, other statements are unnamed, and there are no session locks.
//
// # Migrations
//
// Each statement has checks that notice a migration of its tables. They follow a snapshot's query in
// the same round trip, and precede a batch's COMMIT. If a snapshot is older than a rewrite, or if a
// prepared statement has outdated types, the error is txcontext.ErrSchemaChanged, and the pool's
// connections are replaced. The applier then repeats the batch, and a runner repeats the context.
//
// # How a batch is written
//
// A batch is one SQL transaction and takes two round trips, and one more whenever a handler waits
// for an answer. The first has BEGIN and the compare-and-set of the high-water mark. The second
// has the queued statements of the handlers, the idempotency keys, the dead letters and COMMIT.
//
//	client  BEGIN  cas  Sync              q q q q  keys  Sync  COMMIT  Sync
//	server                └─ one row?                      └─ status 'T'? └─ outcome
//
// If another instance has changed the mark, no statement after the compare-and-set may run. The
// server skips the rest of a pipeline only after an error, which it would log. So the handlers
// begin after the answer.
//
// If a later statement fails, the server takes COMMIT for a ROLLBACK. If the connection breaks
// after COMMIT was sent, the mark shows whether the batch was committed (I7).
//
// The isolation level is READ COMMITTED. That is enough, because the appliers of a
// partition take turns by locking the row of its mark.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package postgres
