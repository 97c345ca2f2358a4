// Package waltz is the client of a Waltz log, which is a distributed, replicated write-ahead log:
// an event store for event sourcing. With optimistic locks, the log refuses transactions that were
// computed from stale state, so its content is serializable. Most programs start with package
// [txcontext], [sinks] or [applier/service], which use this client.
//
// [Dial] connects to a log. [Client.Append] appends a [Transaction] with the
// locks that it depends on. [Client.Subscribe] delivers committed transactions in
// order.
//
// Use this package directly to append and read transactions without a database. Packages
// applier and txcontext add tables and [transaction contexts].
//
// # What is guaranteed
//
//   - A partition's IDs have no gaps, and an ID means the same bytes for every
//     reader, forever (I2).
//   - An append commits at most once, even if connections break, the client sends it
//     again or the partition moves to another server (I4).
//   - A transaction with high-water mark h commits only if no transaction above h
//     took one of its read or write locks for write or append (I5). Locks guard their
//     own partition only. A lock that is named in an [After] has its own rule.
//   - A subscriber that starts from h gets h+1, h+2, … of what it asked for. None is
//     missing, none comes twice, none is uncommitted (I6). The client checks this
//     itself, with checksums and IDs. If a feed has a gap, the client asks again.
//   - Every append ends with the truth: it is committed with an ID, or refused with a
//     typed reason. If the caller's context ends first, the error is an
//     [*UnknownError], and [Client.Resolve] finds out what happened (I8).
//   - Memory does not grow with the load. There are limits for appends without an
//     answer and for what a subscription has buffered. At the limit, callers wait and
//     servers stop sending (I9).
//
// # Contexts and trouble
//
// Connections break, partitions move or have no owner, and storages get full. All
// calls wait until such trouble is over or their context ends. So give every call a
// deadline. The reason for a wait is in the returned error, in the log ([Options.Logger])
// and in the [Hooks].
//
// # Concurrency and cost
//
// A [Client] serves any number of goroutines over one connection to each server.
// Appends that wait at the same time are sent as one message. No timer delays them.
//
// Each Append waits until its transaction is durable, and many transactions share one
// flush of the disks. So to append more per second, append from more goroutines. If the
// appends change the same thing, [Client.Start] lets each rest on the one before it.
//
// [transaction contexts]: https://github.com/waltz-log/waltz/blob/main/docs/contexts/tutorial.md
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package waltz
