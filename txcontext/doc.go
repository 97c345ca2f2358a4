// Package txcontext lets your code decide on SQL tables and append the result to a Waltz log, with
// optimistic concurrency control. The log refuses a decision whose rows have changed meanwhile, and
// the package then repeats it. The tables, which are called the view, come from package applier.
// If you prefer derived locks and tables to your own SQL, see package [applier/service].
//
// You write a transaction context, which is a function that reads the view, decides, and builds a
// transaction or declines. A [Runner] executes it:
//
//	res, err := runner.Run(ctx, txcontext.Work[sqlite.Snapshot]{
//		Key:     "order:4711", // so that this order is committed only once
//		Request: order,        // so that another order with this key is refused
//		Execute: func(ctx context.Context, view sqlite.Snapshot, b *txcontext.Builder) error {
//			var quantity int64
//			row := view.QueryRowContext(ctx, "SELECT quantity FROM stock WHERE item = 17")
//			if err := row.Scan(&quantity); err != nil {
//				return err
//			}
//			if quantity < 1 {
//				return txcontext.Decline(ErrSoldOut)
//			}
//			b.Write(itemLock.ID(17)) // the decision depends on item 17
//			return ordered.Put(b, order)
//		},
//	})
//
// If another transaction has changed item 17 in the meantime, the log refuses this one.
// The runner then executes the function again, with a new state of the view. It goes on
// until the transaction is committed, the function declines or fails, or no time or
// attempts are left.
//
// A context that reads a [value] instead of a query names no lock, and decides in memory.
//
// The package's example is a whole program with a runner and an applier. The other examples show an
// idempotency key, the ID of a new row, a decline, a query without a lock, reading your own write, and
// metrics. The [tutorial] builds a program step by step.
//
// # What one attempt does
//
//	snapshot ──► key known? ──yes──► already done (ID)
//	   │             no
//	   │       view complete? ──no──► *IncompleteError
//	   │             yes
//	   │          Execute ──declines──► view up to date? ──yes──► *DeclinedError
//	   ▼             │                       no: wait until it is, then execute again
//	 mark ──────► append ──committed──► Result (ID)
//	                 ├──lock conflict (ID)──► wait until the view shows ID ─┐
//	                 ├──stale (floor)───────► wait until it shows floor ────┤
//	                 ├──unknown─────────────► resolve while ctx lives       │
//	                 └──rejected────────────► failed                        │
//	   ▲                                                                    │
//	   └────────────────────── execute again, on a new snapshot ────────────┘
//
// Execute reads one read-only snapshot of the view, and the idempotency key is looked up
// in the same snapshot. The transaction is appended with the high-water mark of this
// snapshot. So a committed transaction was computed from a state that is still valid
// (I5). The snapshot is closed before the append begins, so a slow log keeps no database
// transaction open. An applier answers the first two questions from its memory if it can. Its snapshot then
// begins with the first query of Execute, and a context that reads only values asks no database.
//
// Nobody checks a decline, because nothing is appended. So the runner asks the log for its end.
// If the view lacks transactions from before the call, the runner waits for them and executes
// again. If the view has transactions that the log has lost, the run fails with [waltz.ErrDiverged].
//
// After a lock conflict, it is useless to try again before the view shows the
// transaction that won. So the runner waits for that transaction and then executes
// again. If the transaction was only refused because the view was too old (stale), that does
// not count as an attempt.
//
// The runs of one runner know of each other's appends. A run that reads a value builds on what the runs before it
// have appended, so many can commit in one write. A run that queries can't. If its lock is in flight, it waits for its
// turn and executes again. That is no attempt, but [Hooks.Retried] reports it as a lock conflict. While it waits, it does not count for
// [Options.InFlightMax]. A run whose deadline is too near lets others go first, and a turn ends after a second.
//
// A runner that is nearer to the log would win every conflict. So a run that keeps losing against
// another runner reserves its locks: see [waltz.Client.Reserve]. While rivals keep asking for these
// locks, the runners take turns in rounds.
//
// # What locks guard
//
// Locks guard only their own partition. Execute may read data of other partitions,
// but nothing protects that data. It may be of another moment, and may change before
// the append commits, so pass [Unguarded] to such a query. A change in several
// partitions needs several transactions. examples/ledger shows one way to do it.
//
// [value]: https://pkg.go.dev/github.com/waltz-log/waltz/applier#Value
// [tutorial]: https://github.com/waltz-log/waltz/blob/main/docs/contexts/tutorial.md
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package txcontext
