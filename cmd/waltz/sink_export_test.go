package main

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// notes is a sink with one row for each transaction, and an SQL view of them.
type notes struct {
	t             *testing.T
	log, db, file string
}

func newNotes(t *testing.T, db string, data ...string) notes {
	n := notes{t, "file://" + filepath.Join(t.TempDir(), "log"), db, filepath.Join(t.TempDir(), "notes.yaml")}
	log, err := embedded.Open(t.Context(), embedded.Options{Dir: strings.TrimPrefix(n.log, "file://")})
	require.NoError(t, err)
	require.NoError(t, log.Close(t.Context()))
	for _, d := range data {
		n.waltz("log", "append", "--log", n.log, "--", d)
	}
	require.NoError(t, os.WriteFile(n.file, fmt.Appendf(nil, `sink: notes
source:
  log: %s
  record: { note: text? }
target: %s
errors: dead_letter
views:
  - table: notes
    key: { id: tx.id }
    set: { note: d.note, day: 'date("2026-12-25")', moment: 'timestamp("2026-12-25T10:00:00.5Z")', raw: 'b"\xff\x00"' }
derived:
  - { view: all_notes, sql: "SELECT id, note, day, moment, raw FROM notes" }
`, n.log, db), 0o600))
	n.waltz("sink", "rebuild", n.file)
	return n
}

func (n notes) waltz(args ...string) (stdout, stderr string) {
	n.t.Helper()
	stdout, stderr, code := runHere(args)
	require.Zero(n.t, code, stderr)
	return stdout, stderr
}

func noteData(t *testing.T, texts ...string) (all []string) {
	for _, text := range texts {
		data, err := json.Marshal(map[string]string{"note": text})
		require.NoError(t, err)
		all = append(all, string(data))
	}
	return all
}

// exported returns the notes in CSV.
func exported(t *testing.T, text string) (all []string) {
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	require.NoError(t, err)
	for _, row := range rows[1:] {
		all = append(all, row[1])
	}
	return all
}

func TestPlainCSVIsExactAndASpreadsheetGetsText(t *testing.T) {
	t.Parallel()
	texts := []string{"a,\"b\"\nc", "=1+1", "+1+1", "-1+1", "@SUM(1)", " =1", "-4.95", "x;=1", "\x1b[31m", "01067", "0", "0.5", "4111111111111111"}
	n := newNotes(t, sqliteFile(t), noteData(t, texts...)...)
	plain, warning := n.waltz("sink", "export", n.file, "--table", "notes")
	require.Equal(t, texts, exported(t, plain))
	require.Regexp(t, `5 cells .* row 3, column note: add --spreadsheet`, warning)

	safe, warning := n.waltz("sink", "export", n.file, "--table", "notes", "--spreadsheet")
	require.Equal(t, []string{"a,\"b\"\nc", "'=1+1", "'+1+1", "'-1+1", "'@SUM(1)", "' =1", "-4.95", "x;=1", `\u001b[31m`, "'01067", "0", "0.5", "'4111111111111111"}, exported(t, safe))
	require.True(t, strings.HasPrefix(safe, "\ufeffid,"))
	require.Contains(t, safe, `"x;=1"`)
	require.Empty(t, warning)

	_, _, code := runHere([]string{"sink", "export", n.file, "--spreadsheet", "--output", "json"})
	require.Equal(t, 2, code)
}

func TestAnSQLViewIsExportedLikeATable(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	testrun.Also(testrun.OnMySQL)
	for name, db := range map[string]string{
		"sqlite": sqliteFile(t), "postgres": servers.PostgreSQL(t).NewDatabase(t), "mariadb": servers.MariaDB(t).NewDatabase(t),
	} {
		n := newNotes(t, db, `{"note":""}`, `{"note":null}`, `{"note":"-5"}`)
		const rest = ",2026-12-25,2026-12-25T10:00:00.500000Z,ff00"
		for _, table := range []string{"notes", "all_notes"} {
			out, warning := n.waltz("sink", "export", n.file, "--table", table)
			require.ElementsMatch(t, []string{"id,note,day,moment,raw", `0,""` + rest, "1," + rest, "2,-5" + rest}, strings.Fields(out), "%s on %s", table, name)
			require.Empty(t, warning)
		}
	}
}

func TestNoCommandPrintsTheControlCharactersOfData(t *testing.T) {
	t.Parallel()
	const hostile = "\x1b[2J\r\u009b\u202e\nforged"
	n := newNotes(t, sqliteFile(t), append(noteData(t, hostile), hostile)...)
	db, _, err := openDB(n.db)
	require.NoError(t, err)
	_, err = db.Exec("UPDATE notes__v1 SET note = ?", hostile+"!")
	require.NoError(t, errors.Join(err, db.Close()))
	letter := []string{"--db", n.db, "--id", "1"}
	n.waltz(append([]string{"dead", "discard", "--reason", hostile}, letter...)...)
	for _, args := range [][]string{
		{"log", "read", "--log", n.log},
		{"log", "tail", "--log", n.log, "--from", "0", "--count", "2"},
		{"dead", "list", "--db", n.db, "--discarded"},
		append([]string{"dead", "show"}, letter...),
		{"sink", "dry-run", n.file, "--from", "0", "--to", "0"},
		{"sink", "verify", n.file},
	} {
		for _, format := range []string{"table", "json"} {
			stdout, stderr, _ := runHere(append(args, "--output", format))
			require.Regexp(t, `\\(u001b|x1b)`, stdout, "%s: %s", args, stderr)
			require.False(t, strings.ContainsAny(stdout+stderr, "\x1b\r\u009b\u202e"), "%s: %q", args, stdout+stderr)
			require.NotContains(t, stdout, "\nforged", args)
		}
	}
}
