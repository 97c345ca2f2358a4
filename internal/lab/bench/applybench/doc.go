// Package applybench compares appliers with hand-written SQL. Both do the same work in
// the same run: they read the same transfers from the same log, and write them to the
// same tables of the same database server, with the same durability. Both store the
// high-water mark in the same SQL transaction as the data.
//
// The tables are those of examples/ledger, without the parts for transfers between
// partitions. They are a copy, because an operator's tool should not depend on an
// example, and because the ledger has no handlers for single records.
//
// The hand-written SQL does only what these tables need. It has no epoch, no lease, no
// dead letters and no guard, and it expects that no business key comes twice. Its
// batches are as large as the applier's. Like the applier, it stores the business keys
// of a batch with few statements, even if it writes everything else row by row. So the
// ratio of the two shows the price of the framework.
//
// The two take turns, and the fastest run of each counts. Other work on the machine can
// make a run slower, but never faster. After each run the tables are summed up, because
// the speed of wrong work means nothing.
//
// Every run writes to a place of its own: a schema on PostgreSQL, a database on MySQL and
// MariaDB, a file in a new folder on SQLite. Its name begins with waltz_bench_. It is
// dropped after the run, and nothing else is changed.
package applybench
