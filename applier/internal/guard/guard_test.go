package guard

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/sqlcases"
)

var (
	errFirst  = errors.New("first")
	errSecond = errors.New("second")
)

func TestGuardRemembersTheFirstError(t *testing.T) {
	var g Guard
	require.NoError(t, g.Open())
	require.Equal(t, errFirst, g.Fail(errFirst))
	require.ErrorIs(t, g.Open(), errFirst)
	require.Equal(t, errSecond, g.Fail(errSecond))
	require.Equal(t, errFirst, g.End(nil), "the handler has ignored it")
	var escape *EscapeError
	require.ErrorAs(t, g.Open(), &escape)
}

// A handler returns fmt.Errorf("...: %v", err), which does not wrap the database's error.
// That error must not get lost.
func TestRewordedErrorKeepsTheFirst(t *testing.T) {
	var g Guard
	_ = g.Fail(errFirst)
	err := g.End(errors.New("could not apply the order"))
	require.ErrorIs(t, err, errFirst)
	require.ErrorContains(t, err, "could not apply the order")
}

func TestGuardReturnsTheHandlersError(t *testing.T) {
	var g Guard
	require.Equal(t, errSecond, g.End(errSecond), "no statement failed")
	wrapped := fmt.Errorf("update stock: %w", errFirst)
	_ = g.Fail(errFirst)
	require.Equal(t, wrapped, g.End(wrapped), "it already wraps the first error")
	require.NoError(t, new(Guard).End(nil))
}

func TestStatements(t *testing.T) {
	for _, query := range []string{
		"SELECT 1", "select 1;", " \n\t/* a ; b */ -- c ; d\n INSERT INTO t VALUES ('a;b', \"c;d\", `e;f`, [g;h])",
		"UPDATE t SET a = 1 -- ; COMMIT", "UPDATE t SET a = 1; -- COMMIT", "DELETE FROM t /* ; */", "WITH x AS (SELECT 1) SELECT * FROM x",
		"REPLACE INTO t VALUES (1)", "VALUES (1), (2)", "(SELECT 1)", "MERGE INTO t USING s ON true WHEN MATCHED THEN DELETE",
		"SELECT 'it''s; fine'", "SELECT a - b / c FROM t", "INSERT INTO commits VALUES (1)",
	} {
		require.NoError(t, Statement(query), query)
	}
}

// Texts that mean something else to MySQL or PostgreSQL than to SQLite.
func TestVerbs(t *testing.T) {
	for _, query := range []string{
		`UPDATE t SET a = 'it\'s; fine'`, `UPDATE t SET a = "\"; b"`, "UPDATE t SET a = 1 # it is; fine",
		"SELECT $$a;b$$", "SELECT $x$ ' ; $x$", `SELECT E'\'; b'`, "SELECT ARRAY['a]', ';']", "-- name: Get :one\nSELECT 5--1;",
	} {
		require.NoError(t, Verb(sqldialect.MySQL, query), query)
	}
	for _, query := range []string{"", "COMMIT", "/*!50000 COMMIT */", "-- x\nCREATE TABLE t (a int)", "SET autocommit = 1"} {
		var escape *EscapeError
		require.ErrorAs(t, Verb(sqldialect.MySQL, query), &escape, query)
	}
}

func TestNoCommentOrQuoteHidesAStatement(t *testing.T) {
	for _, d := range sqlcases.Dialects() {
		for _, c := range sqlcases.Of(d) {
			require.NoError(t, Verb(d, c.SQL()), "%s: %q", d, c.SQL())
			require.ErrorContains(t, Verb(d, c.Gap+"COMMIT --\nSELECT"), "COMMIT is not allowed", "%s: %q", d, c.Gap)
		}
	}
	for _, c := range sqlcases.Of(sqldialect.SQLite) {
		require.NoError(t, Statement(c.SQL()+";"+c.Gap), "%q", c.SQL())
		require.ErrorContains(t, Statement(c.SQL()+"; COMMIT"), "several statements", "%q", c.SQL())
	}
}

func TestEscapes(t *testing.T) {
	for _, query := range []string{
		"", " ", "-- only a comment", "COMMIT", "commit;", "/**/ROLLBACK", "\v\fBEGIN", ";COMMIT", "START TRANSACTION", "END", "ABORT", "SAVEPOINT a",
		"RELEASE a", "CREATE TABLE t (a int)", "ALTER TABLE t ADD b int", "DROP TABLE t", "TRUNCATE t", "RENAME TABLE a TO b", "GRANT ALL ON t TO u",
		"LOCK TABLES t WRITE", "SET autocommit = 1", "PRAGMA journal_mode = off", "ATTACH 'x' AS y", "VACUUM", "CALL p()", "DO 1", "XA START 'a'",
		"PREPARE s FROM 'COMMIT'", "EXECUTE s", "/*!50000 COMMIT */", "/*M! COMMIT */", "SELECT 1; COMMIT", "SELECT 1;;;/* */COMMIT",
		"SELECT ';' ; DELETE FROM t", "SELECT 1 -- x\n; COMMIT", "SELECTED", "INSERTX INTO t VALUES (1)",
	} {
		var escape *EscapeError
		require.ErrorAs(t, Statement(query), &escape, query)
	}
}

// If a text has a ';' and a word after it, both outside of quotes and comments, it
// must be refused. And the scanner must always end.
func FuzzStatement(f *testing.F) {
	for _, seed := range []string{"SELECT 1", "SELECT ';'", "/* */ SELECT", "SELECT [a", "--", "/*", "'", "SELECT 1; COMMIT"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, query string) {
		err := Statement(query)
		if err == nil && !strings.ContainsAny(query, "'\"`[-/\uFEFF") {
			first, rest, _ := strings.Cut(query, ";")
			if strings.Trim(rest, "; \t\r\n\f\v(") != "" || strings.Trim(first, " \t\r\n\f\v(") == "" {
				t.Fatalf("%q was accepted", query)
			}
		}
	})
}
