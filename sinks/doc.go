// Package sinks builds materialized views (projections) of a log, such as report and summary
// tables, as a YAML file says. No Go code is needed. Most programs that only read the log start
// here. Those that decide and append start with package [applier/service].
//
//	sink: balances
//	source:
//	  log: waltz://127.0.0.1:7171
//	  record: { postings: [{ account: int64, side: text, amount: int64 }] }
//	target: sqlite:///var/tmp/reports.db
//	views:
//	  - table: account_balance
//	    each: { p: d.postings }
//	    key: { account: p.account }
//	    add: { balance: 'p.side == "CR" ? p.amount : -p.amount' }
//	    count: entries
//
// The command "waltz sink" runs such files. The [tutorial] explains them step by step.
// A program can do the same:
//
//	sink, err := sinks.Load("balances.yaml", sinks.Options{})
//	if err != nil {
//		return err // all mistakes of the file, with their places
//	}
//	view, err := sink.Open(ctx, client, applier.Options{})
//	if err != nil {
//		return err
//	}
//	defer view.Close()
//	return view.Run(ctx)
//
// # Why the tables are exact
//
// A sink is an ordinary view of package applier: the rows and the high-water mark change in the
// same SQL transaction. The rules can only do what can be folded: of all changes of a row in a
// batch, one is made, and the result is the same as if each transaction had been applied alone.
// [Sink.Test] shows that for the transactions of the file's tests: it applies them one by one,
// all at once, in random batches, and with crashes, and the rows must be the same.
//
// # Materialized views
//
// An SQL view of the file with "materialized: true" has stored rows, which change in that same SQL
// transaction. [Materialized views] says which SELECTs can be kept up to date.
//
// # Changing the rules
//
// The database has a fingerprint of the rules. A sink with other rules and the same version does
// not start, because one table would have rows by the old rules and by the new ones.
//
// [tutorial]: https://github.com/waltz-log/waltz/blob/main/docs/sinks/tutorial.md
// [Materialized views]: https://github.com/waltz-log/waltz/blob/main/docs/sinks/materialized-views.md
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package sinks
