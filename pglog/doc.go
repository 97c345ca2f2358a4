// Package pglog keeps a log in PostgreSQL, for any number of instances and with no other process.
// The log is as durable as the database: only with a synchronous standby does a failover lose no
// acknowledged transaction. List [Scheme] in the Options.Schemes of package waltz, or of package
// [applier/service].
//
// A plain client takes the same scheme:
//
//	waltz.Dial(ctx, "postgres://app@db/app", waltz.Options{Schemes: []waltz.Scheme{pglog.Scheme}})
//
// Package app and the command waltz know these addresses already. Each client runs a Waltz server in its process, so a
// process should share one client. The database is the servers' only storage node, and has their metadata. It also
// relays their connections, unless they listen.
//
// [The manual] describes the parameters of an address, and how to operate such a log.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [The manual]: https://github.com/waltz-log/waltz/blob/main/docs/operating/postgresql.md
package pglog
