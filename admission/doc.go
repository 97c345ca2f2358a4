// Package admission keeps a server useful under overload: it runs as many requests as can finish in
// time, and refuses the surplus before any work is done. Most programs start with package
// [applier/service], which has it built in. Any other program calls [Gate.Enter], as examples/ledger does.
//
// Requests of one kind, such as a route, share a lane. Each lane is in one of three states:
//
//   - Open: every request runs at once. The lane learns how long its requests usually take.
//   - Limited: requests surge, or have become much slower than usual. An adaptive concurrency limit holds
//     further ones in a queue, where they cost nothing if their callers leave. Nobody is refused, and
//     if the lane stands still, a request runs regardless after a third of its time.
//   - Overloaded: many callers have left, or have run out of time. The newest request now runs first
//     (adaptive LIFO), and a queue that stays although requests finish is refused (as in CoDel).
//
// In every state, a request is refused if it does not fit the memory budget.
//
// Plain CoDel and the usual adaptive limiters refuse because of latency alone. They would drop a
// burst or a short failover whose callers are willing to wait.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package admission
