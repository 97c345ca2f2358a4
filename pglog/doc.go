// Package pglog keeps a log in PostgreSQL, for any number of instances and with no other process. The log is as
// durable as the database: only with a synchronous standby does a failover lose no acknowledged transaction.
//
//	waltz.Dial(ctx, "postgres://app@db/app", waltz.Options{Schemes: []waltz.Scheme{pglog.Scheme}})
//
// Package app and the command waltz know these addresses already. Each client runs a Waltz server in its process, so a
// process should share one client. The database is the servers' only storage node, and has their metadata. It also
// relays their connections, unless they listen.
//
// docs/operating/postgresql.md describes the parameters of an address, and how to operate such a log.
package pglog
