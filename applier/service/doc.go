// Package service builds an event-sourced microservice on a Waltz log, in one file. In the terms of
// CQRS, decisions are its commands, and tables its projection. It opens the log and the database,
// creates the tables, applies committed transactions to them, and runs your decisions. Most
// programs start here, with the [tutorial]. For reports that need no Go code, see package [sinks].
//
// You write three things:
//
//   - The tables, as Go structs. See [NewTable].
//   - The kinds of transactions, as Go types, each with a function that says what it does to
//     rows. See [Apply].
//   - The decisions: functions that read rows, and then put a transaction into the log or
//     decline. See [Service.Decide], [Handle], [Respond] and [Do]. A [Sandbox] tests them.
//
// A transaction takes the lock of each row that its decision has read, and of each that it changes.
// So a decision never depends on something that another one has changed in the meantime. If that
// happens, the log refuses the transaction, and the decision is made again. You don't choose any
// locks.
//
// To find rows by something else than their key, declare an index: see [NewUnique] and [NewGroup].
// [NewReport] keeps the result of a SELECT over the tables up to date, and [Follow] brings in another
// service's transactions.
//
// A decision changes nothing outside of the log. What must happen after a commit is a reaction: see
// [Effect] for calls to the outside, and [Then] for delays and steps across partitions. [At], [Every]
// and [ForEach] decide at a time in a column, on a schedule, and for each row of a group.
//
// For tables with your own SQL, declare what decisions read with [NewEntity], and the kinds with
// [On]. One service can have both sorts of tables.
//
// [Open] refuses a program that does not fit the tables, and an instance stops before a transaction
// that it does not fully understand. [Options.Version] builds new tables from the log, in a
// separate schema, database or file. [Options.Fence] and [Before] correct a function safely.
// [Deploys] lists the changes.
//
// # Names that look alike
//
//   - [Decision.Put] chooses the transaction that a decision appends to the log. [Table.Put]
//     inserts or replaces a row while a transaction is applied.
//   - [Table.Index] adds an SQL index, for your queries. Decisions read those of [NewUnique] and [NewGroup].
//   - [NewTable] declares a table that Waltz creates and writes. [Open] learns of it through
//     [Apply]. [Options.Tables] has the CREATE TABLE statements for your own SQL, and stays empty
//     otherwise.
//   - An [Event] is a declaration that you pass to [Open]: a kind of transaction, or a reaction.
//     What event sourcing calls an event is a transaction here, a value of your own type.
//   - A [View] reads the tables as they are at one moment. In other packages, a View is a
//     projection that follows the log, or a handle for one. Neither is an SQL view.
//
// # The low-level API
//
// This package is built on packages [waltz], [applier] and [txcontext]. A service that needs more
// control can use them directly, and both sorts of services can share a log. [Choosing] compares
// them.
//
// [tutorial]: https://github.com/waltz-log/waltz/blob/main/docs/tutorial.md
// [Deploys]: https://github.com/waltz-log/waltz/blob/main/docs/services/deploys.md
// [Choosing]: https://github.com/waltz-log/waltz/blob/main/docs/services/choosing.md
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [waltz]: https://pkg.go.dev/github.com/waltz-log/waltz/waltz
// [applier]: https://pkg.go.dev/github.com/waltz-log/waltz/applier
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package service
