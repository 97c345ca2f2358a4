// Package service builds an event-sourced microservice on a Waltz log, in one file. In the terms
// of CQRS, decisions are its commands, and tables its projection. It opens the log and the
// database, creates the tables, brings committed transactions into them, and runs your decisions.
// docs/tutorial.md begins with such a file.
//
// You write three things:
//
//   - The transactions of your service, as Go types, each with a function that brings it into
//     the tables, and with the entities that it changes. See [On].
//   - The entities that your service decides on, for example the items of a warehouse, each with
//     a function that reads it. See [Entity].
//   - The decisions: functions that read entities, and then put a transaction into the log or
//     decline. See [Service.Decide] and [Handle].
//
// A decision that reads an entity also takes its lock. So a decision never depends on something that
// another one has changed in the meantime. If that happens, the log refuses the transaction, and the
// decision is made again. Locks are described in package txcontext. You don't choose them here.
//
// This package puts together what packages [waltz], [applier] and [txcontext] offer. A service that
// needs more control can use them directly, and both kinds of services can share a log.
//
// [waltz]: https://pkg.go.dev/github.com/waltz-log/waltz/waltz
// [applier]: https://pkg.go.dev/github.com/waltz-log/waltz/applier
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package service
