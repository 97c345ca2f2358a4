// Package admission keeps a server useful under overload: it holds back the requests that would
// only build a backlog. Package [applier/service] has it built in. A program with transaction
// contexts calls [Gate.Enter], as examples/ledger does.
//
// Requests of one kind, such as a route, share a lane. A lane is open, and runs every request at once,
// until far more requests are running than usual. Then it limits their number, so that their latency
// stays near a target. The others wait in a queue, where they cost nothing if their callers leave.
//
// Slowness is no proof of a backlog, because the server may have become slower for another reason. So a limit
// begins on trial. If it does not bring the latency down, it grows quickly until it holds nothing back. If the surge
// was only a burst, the queue is released. A limit that has passed is measured again every ten seconds.
//
// While callers are leaving, the newest request runs first (adaptive LIFO), because the oldest caller is about to
// leave. But a caller who has waited for longer than those who left is patient, and is served before all others.
// Nobody is refused until the patient callers alone need more time than [Options.RequestMax], or until
// the requests fill their memory budget. If the CPU is scarce and callers are leaving, it is enough that the whole
// queue needs that time, because each caller who leaves and retries costs a new connection.
//
// Plain CoDel and the usual adaptive limiters refuse because of latency alone. They would drop a
// burst or a short failover whose callers are willing to wait.
//
// Where two workloads look alike, the gate serves. So it protects late or not at all if a lane is overloaded from
// its first request, if its requests usually take over half a second, or if most callers cancel work that the server then completes.
// It can also do worse than no gate: [the runbook] has the cases. The package gets only fixes, and no further rules.
//
// [the runbook]: https://github.com/waltz-log/waltz/blob/main/docs/runbooks/overload.md
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package admission
