package compat

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

const firstRows, allRows = 150, 200

// ledgerArgs returns the arguments of a command of the ledger that uses the log and the tables.
func ledgerArgs(r release, command, log, db string, more ...string) []string {
	args := []string{command, "--log", log, "--db", db}
	if !r.since("0.10.0") {
		args = append(args, "--edition", "2")
	}
	return append(args, more...)
}

func (f *fixture) tryLedger(command, db string, more ...string) (string, error) {
	program := f.runs.ledger(f.t)
	return try(patient(f.t), program, ledgerArgs(f.runs, command, f.log, db, more...)...)
}

func (f *fixture) tryImport(db, file string) (string, error) {
	return f.tryLedger("import", db, "--allow-overdraft", "--on-poison", "dead-letter", "-o", "json", f.path(file))
}

// imports imports a file of the fixture, and returns how many of its rows were new.
func (f *fixture) imports(db, file string) int {
	f.t.Helper()
	out, err := f.tryImport(db, file)
	require.NoError(f.t, err)
	return decode[struct{ Imported int }](f.t, out).Imported
}

// csvRows returns the lines below the header, sorted.
func csvRows(text string) []string {
	_, rows, _ := strings.Cut(text, "\n")
	return slices.Sorted(strings.Lines(rows))
}

// The ledger has imported a part of a bank's file, and has an open dead letter. If its release records verdicts, a
// verification has found a damage, which was then repaired.
func writeLedger(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	run(f.t, f.runs.ledger(f.t), "generate", "--rows", fmt.Sprint(allRows), "--seed", "7", "--dir", f.dir)
	rows := strings.SplitAfter(string(readFile(f.t, f.path("trans.asc"))), "\n")
	require.NoError(f.t, os.WriteFile(f.path("first.asc"), []byte(strings.Join(rows[:1+firstRows], "")), 0o600))
	require.Equal(f.t, firstRows, f.imports(db, "first.asc"))

	const damage = "UPDATE credits SET postings = postings "
	execute(f.t, db, damage+"+ 1")
	_, err := f.tryLedger("check", db, "--record")
	require.ErrorContains(f.t, err, "check failed")
	execute(f.t, db, damage+"- 1")

	f.note("letter", f.append("10", "garbage")) // it has the header of a transfer
	_, _ = f.tryImport(db, "first.asc")         // it may refuse to decide once it has the letter
	requireRows(f.t, db, "SELECT count(*) FROM waltz_dead_letters", "1")
	f.note("records", digests(f.read(f.log, "--partition", "0")))
}

func openLedger(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	requireNoted(f, "records", digests(f.read(f.log, "--partition", "0")))

	rolledBack := !f.runs.since("0.10.0")
	if !rolledBack {
		_, _ = f.tryImport(db, "first.asc") // it migrates the tables, and may then refuse to decide because of the letter
	}
	letter := []string{"--db", db, "--view", "ledger", "--partition", "0", "--id", noted[string](f, "letter")}
	require.Contains(f.t, f.waltz(append([]string{"dead", "show"}, letter...)...), "garbage")
	f.waltz(append([]string{"dead", "discard", "--reason", "test"}, letter...)...)

	const verdict = "A verification has found differences"
	if f.writer.since("0.9.0-edition1") {
		status, _ := f.tryWaltz("status", "--log", f.log, "--db", db)
		require.Contains(f.t, status, verdict)
	}

	if rolledBack { // the earlier ledger refuses the later one's tables, and builds its own from the log
		_, err := f.tryImport(db, "trans.asc")
		require.ErrorContains(f.t, err, "migration")
		f.declareVoid(noted[string](f, "letter"))
		db = newDatabase(f.t, f.system)
	}

	// The view knows the keys of the first rows, so only the others are new.
	require.Equal(f.t, allRows-firstRows, f.imports(db, "trans.asc"))
	balances := run(f.t, f.runs.ledger(f.t), "balances", "--db", db, "-o", "csv")
	require.Equal(f.t, csvRows(string(readFile(f.t, f.path("expected-balances.csv")))), csvRows(balances))
	_, err := f.tryLedger("check", db, "--record")
	require.NoError(f.t, err)
	require.NotContains(f.t, f.waltz("status", "--log", f.log, "--db", db), verdict)
}

const (
	amounts = "SELECT amount FROM payments"
	letters = "SELECT error_code, state FROM waltz_dead_letters WHERE error_code LIKE 'void%'"
)

// newTill returns the view of the application till, in a new table.
func newTill(f *fixture, db string) deployment {
	execute(f.t, db, "CREATE TABLE payments (amount INTEGER NOT NULL CHECK (amount > 0))")
	return deploy(f.t, "till", f.log, db)
}

func amount(n int) string { return fmt.Sprintf(`{"amount":%d}`, n) }

// A view has skipped a kind, and an operator has discarded the transaction at which it stopped. If its release has void
// records, it has applied one void transaction and skipped another, and a second view was dropped.
func writeView(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	till := newTill(f, db)
	f.append("paid", amount(1))
	dropped := f.databaseOn("sqlite", "dropped")
	newTill(f, dropped).run(f.runs, "paid")
	f.waltz("view", "drop", "till", "--version", "1", "--force", "--db", dropped)

	f.append("tipped", amount(2))
	poison := f.append("paid", amount(-3))
	_, err := till.try(f.runs, "paid")
	require.ErrorContains(f.t, err, "transaction "+poison)
	f.waltz("dead", "discard", "--db", db, "--log", f.log, "--partition", "0", "--id", poison, "--reason", "test")

	applied := f.append("paid", amount(4))
	till.run(f.runs, "paid")
	f.declareVoid(applied)
	f.declareVoid(f.append("paid", amount(5)))
	till.run(f.runs, "paid")
}

func openView(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	till := deploy(f.t, "till", f.log, db)
	_, err := till.try(f.runs, "paid", "tipped")
	require.ErrorContains(f.t, err, "comes too late")

	f.append("refunded", amount(6))
	till.run(f.runs, "paid", "refunded")
	requireRows(f.t, db, amounts, "1", "4", "6")
	requireRows(f.t, db, "SELECT state FROM waltz_dead_letters WHERE transaction_id = 2", "discarded")

	if f.writer.since("0.9.0-edition1") {
		requireRows(f.t, db, letters, "void_applied|discarded", "void|discarded")
		_, err = deploy(f.t, "till", f.log, f.databaseOn("sqlite", "dropped")).try(f.runs, "paid")
		require.ErrorContains(f.t, err, "dropped")
	}
}

// A view of edition 1 has skipped another program's kind with a lock.
func openSkippedKind(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	_, err := deploy(f.t, "till", f.log, db).try(f.runs, "paid")
	require.ErrorContains(f.t, err, `add "support.opened" to Options.Ignore`)

	f.append("support.opened", "{}", "--write", "ticket:2")
	f.append("paid", amount(3))
	deploy(f.t, "till", f.log, db).with("IGNORE=support.opened").run(f.runs, "paid")
	requireRows(f.t, db, amounts, "1", "2", "3")
}

// A view of edition 1 has applied an event without a field that it does not know.
func openDroppedField(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	f.append("paid", amount(2))
	deploy(f.t, "till", f.log, db).run(f.runs, "paid")
	requireRows(f.t, db, amounts, "1", "2")

	status, err := f.tryWaltz("status", "--log", f.log, "--db", db)
	require.Error(f.t, err)
	require.Contains(f.t, status, "waltz view accept till")

	f.waltz("view", "accept", "till", "--reason", "no handler needs the field", "--db", db)
	require.Contains(f.t, f.waltz("status", "--log", f.log, "--db", db), "no handler needs the field")
}

// A view has written one table. Another one had a row before the view.
func writeUsedTables(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	execute(f.t, db, "CREATE TABLE prices (amount INTEGER); INSERT INTO prices VALUES (1)")
	f.append("paid", amount(1))
	newTill(f, db).run(f.runs, "paid")
}

// A view without a record of its tables would refuse both flaws.
func openUsedTables(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	till := deploy(f.t, "till", f.log, db)
	for _, table := range []string{"payments", "prices"} {
		execute(f.t, db, fmt.Sprintf("ALTER TABLE %s ADD code TEXT; CREATE UNIQUE INDEX loose_%[1]s ON %[1]s (code COLLATE NOCASE)", table))
	}
	_, err := till.try(f.runs, "paid")
	require.ErrorContains(f.t, err, "the table payments is not safe")
	require.NotContains(f.t, err.Error(), "prices")

	execute(f.t, db, "DROP INDEX loose_payments; ALTER TABLE payments DROP code")
	f.append("paid", amount(2))
	till.run(f.runs, "paid")
	requireRows(f.t, db, amounts, "1", "2")
	requireRows(f.t, db, "SELECT detail FROM waltz_view_kinds WHERE fact = 'filled'", `["prices"]`)
}
