// Package service builds an event-sourced microservice on a Waltz log, in one file. In the terms
// of CQRS, decisions are its commands, and tables its projection. It opens the log and the
// database, creates the tables, brings committed transactions into them, and runs your decisions.
// docs/tutorial.md begins with such a file.
//
// You write three things:
//
//   - The tables, as Go structs. See [NewTable].
//   - The kinds of transactions, as Go types, each with a function that says what it does to
//     rows. See [Apply].
//   - The decisions: functions that read rows, and then put a transaction into the log or
//     decline. See [Service.Decide], [Handle], [Respond] and [Do]. A [Sandbox] tests them.
//
// A transaction takes the lock of each row that its decision has read, and of each that it changes. So a
// decision never depends on something that another one has changed in the meantime. If that happens, the log
// refuses the transaction, and the decision is made again. You don't choose any locks.
//
// A decision changes nothing outside of the log. What must happen after a commit is a reaction: see [Effect] for calls to the
// outside, and [Then] for timers and steps across partitions.
//
// For tables with your own SQL, declare what decisions read with [NewEntity], and the kinds with [On].
// One service can have both sorts of tables.
//
// [Open] refuses a program that does not fit the tables, and an instance stops before a transaction that it
// does not fully understand. [Options.Version] builds new tables from the log, beside the old ones.
// docs/services/deploys.md lists the changes.
//
// This package puts together what packages [waltz], [applier] and [txcontext] offer. A service that
// needs more control can use them directly, and both kinds of services can share a log.
//
// [waltz]: https://pkg.go.dev/github.com/waltz-log/waltz/waltz
// [applier]: https://pkg.go.dev/github.com/waltz-log/waltz/applier
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package service
