//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// bank is a log and a view of the ledger, and rows for them.
type bank struct {
	t          *testing.T
	log, db    string
	first, all string // files with the first rows, and with all
	balances   []string
}

const firstRows, allRows = 600, 1000

func newBank(t *testing.T, old *release, log, db string) *bank {
	dir := t.TempDir()
	b := &bank{t: t, log: log, db: db, first: filepath.Join(dir, "first.asc"), all: filepath.Join(dir, "trans.asc")}
	run(t, old.ledger(t), "generate", "--rows", fmt.Sprint(allRows), "--seed", "7", "--dir", dir)
	rows, err := os.ReadFile(b.all)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(b.first, []byte(strings.Join(strings.SplitAfter(string(rows), "\n")[:1+firstRows], "")), 0o600))
	balances, err := os.ReadFile(filepath.Join(dir, "expected-balances.csv"))
	require.NoError(t, err)
	b.balances = csvRows(string(balances))
	require.Equal(t, firstRows, b.imports(old, b.first))
	return b
}

// csvRows returns the lines below the header, sorted.
func csvRows(text string) []string {
	_, rows, _ := strings.Cut(text, "\n")
	return slices.Sorted(strings.Lines(rows))
}

func (b *bank) importArgs(file string) []string {
	return []string{
		"import", "--log", b.log, "--db", b.db, "--partitions", fmt.Sprint(partitions), "--allow-overdraft", "--on-poison", "dead-letter", "-o", "json", file,
	}
}

// imports imports a file, and returns how many of its rows were new.
func (b *bank) imports(r *release, file string) int {
	var result struct{ Imported int }
	require.NoError(b.t, json.Unmarshal([]byte(run(b.t, r.ledger(b.t), b.importArgs(file)...)), &result))
	return result.Imported
}

type record struct {
	ID              int64 `json:"transaction_id"`
	Header          int32
	Time, Key, Data string
}

// records returns all records of a log, as a release reads them.
func records(t *testing.T, r *release, log string) (all []record) {
	for p := range partitions {
		var read struct{ Transactions []record }
		require.NoError(t, json.Unmarshal([]byte(run(t, r.waltz(t), "log", "read", "--log", log, "--partition", fmt.Sprint(p), "-o", "json")), &read))
		require.NotEmpty(t, read.Transactions)
		require.NotEmpty(t, read.Transactions[0].Data)
		all = append(all, read.Transactions...)
	}
	return all
}

// goesOn checks that the log has its records, that the view knows the keys of the first rows, and that
// all balances are exact after the other rows.
func (b *bank) goesOn(now *release, stored []record) {
	t := b.t
	require.Equal(t, stored, records(t, now, b.log))
	require.Zero(t, b.imports(now, b.first))
	require.Equal(t, stored, records(t, now, b.log))
	require.Equal(t, allRows-firstRows, b.imports(now, b.all))
	require.Equal(t, b.balances, csvRows(run(t, now.ledger(t), "balances", "--db", b.db, "-o", "csv")))
	run(t, now.ledger(t), "check", "--log", b.log, "--db", b.db)
}

func embeddedLog(t *testing.T) string { return "file://" + filepath.Join(t.TempDir(), "log") }

func TestLedgerAndSinks(t *testing.T) {
	eachDatabase(t, checkLedgerAndSinks, func(t *testing.T, old, now *release, newDB func() string) {
		b, reports := newBank(t, old, embeddedLog(t), newDB()), newDB()
		files, err := filepath.Glob(filepath.Join(old.source, "examples/reports/*.yaml"))
		require.NoError(t, err)
		rows := func(r *release, file, db string) []string {
			return csvRows(run(t, r.waltz(t), "sink", "export", file, "--db", db, "-o", "csv"))
		}
		stored := map[string][]string{}
		for _, file := range files {
			run(t, old.waltz(t), "sink", "rebuild", file, "--log", b.log, "--db", reports)
			stored[file] = rows(old, file, reports)
		}
		require.Equal(t, old.has("sinks"), len(slices.Concat(slices.Collect(maps.Values(stored))...)) > 0)

		b.goesOn(now, records(t, old, b.log))
		run(t, now.waltz(t), "migrate", "up", "--db", reports)
		fresh := newDB()
		for _, file := range files {
			require.Equal(t, stored[file], rows(now, file, reports), file)
			run(t, old.waltz(t), "sink", "rebuild", file, "--log", b.log, "--db", fresh) // what the release makes of all rows
			want := rows(old, file, fresh)
			sink := start(t, now.waltz(t), "sink", "run", file, "--log", b.log, "--db", reports)
			sink.says(t, "state=applying", partitions)
			sink.until(t, func(context.Context) error {
				if !slices.Equal(want, rows(now, file, reports)) {
					return errors.New("the tables don't have the rows of a new build")
				}
				return nil
			})
			sink.stop(t)
			run(t, now.waltz(t), "sink", "verify", file, "--log", b.log, "--db", reports)
		}
	})
}

func TestDeadLetter(t *testing.T) {
	eachDatabase(t, checkDeadLetter, func(t *testing.T, old, now *release, newDB func() string) {
		b := newBank(t, old, embeddedLog(t), newDB())
		var garbage record
		require.NoError(t, json.Unmarshal([]byte(run(t, old.waltz(t), "log", "append", "--log", b.log, "--header", "10", "-o", "json", "garbage")), &garbage))
		_, _ = try(patient(t), old.ledger(t), b.importArgs(b.first)...) // it may refuse to decide once it has the letter
		letter := func(verb string, more ...string) []string {
			return append([]string{"dead", verb, "--db", b.db, "--view", "ledger", "--partition", "0", "--id", fmt.Sprint(garbage.ID)}, more...)
		}
		require.Contains(t, run(t, old.waltz(t), letter("show")...), "garbage")

		if _, err := try(patient(t), now.waltz(t), letter("show")...); err != nil {
			require.ErrorContains(t, err, "waltz migrate up")
			run(t, now.waltz(t), "migrate", "up", "--db", b.db)
		}
		require.Contains(t, run(t, now.waltz(t), letter("show")...), "garbage")
		_, err := try(patient(t), now.ledger(t), "check", "--log", b.log, "--db", b.db)
		require.Error(t, err, "the view is incomplete")
		run(t, now.waltz(t), letter("discard", "--reason", "test")...)
		b.goesOn(now, records(t, old, b.log))
	})
}

// The first release created logs with more partitions than a new one may have.
func TestManyPartitions(t *testing.T) {
	t.Parallel()
	old, now, dir := find(t, firstRelease), find(t, checkout), t.TempDir()
	d := start(t, old.waltz(t), "dev", "--dir", dir, "--listen", "127.0.0.1:0", "--partitions", "4097", "--log-level", "error")
	d.says(t, "waltz://", 1)
	d.stop(t)
	run(t, old.waltz(t), "log", "append", "--log", "file://"+dir, "--timeout", "2m", "--partition", "4096", "stored")

	address := dbtest.FreeAddress(t)
	start(t, now.waltz(t), "dev", "--dir", dir, "--listen", address, "--partitions", "4097", "--log-level", "error").says(t, "waltz://", 1)
	run(t, now.waltz(t), "log", "append", "--log", "waltz://"+address, "--partition", "4096", "added")
	require.Regexp(t, `(?s)stored.*added`, run(t, now.waltz(t), "log", "read", "--log", "waltz://"+address, "--partition", "4096"))
}
