package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

func newSession(t *testing.T) *session {
	t.Helper()
	c, err := newConnector(filepath.Join(t.TempDir(), "x.db"))
	require.NoError(t, err)
	pool := sql.OpenDB(sessions{c})
	s, err := openSession(pool)
	require.NoError(t, err)
	t.Cleanup(func() {
		s.discard()
		require.NoError(t, pool.Close())
	})
	_, err = s.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, i INTEGER, r REAL, s TEXT, b BLOB, d TIMESTAMP)")
	require.NoError(t, err)
	return s
}

func newTx(t *testing.T) Tx {
	t.Helper()
	return Tx{newSession(t).handle(t.Context(), nil)}
}

func TestValuesAreReadAsTheyWereWritten(t *testing.T) {
	tx, ctx := newTx(t), t.Context()
	type id int32
	when := time.Date(2026, 3, 1, 12, 30, 0, 123456000, time.UTC)
	result, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (?, ?, ?, ?, ?, ?)", id(1), int64(1)<<60, 1.5, "text", []byte{0, 255}, when)
	require.NoError(t, err)
	n, err := result.RowsAffected()
	require.NoError(t, err)
	require.Equal(t, int64(1), n)
	var (
		i id
		j int64
		r float64
		s string
		b []byte
		d time.Time
	)
	require.NoError(t, tx.QueryRowContext(ctx, "SELECT * FROM t").Scan(&i, &j, &r, &s, &b, &d))
	require.Equal(t, id(1), i)
	require.Equal(t, int64(1)<<60, j)
	require.Equal(t, []any{1.5, "text", []byte{0, 255}}, []any{r, s, b})
	require.True(t, when.Equal(d), "%s", d)

	_, err = tx.ExecContext(ctx, "INSERT INTO t (id) VALUES (:id)", sql.Named("id", 2))
	require.NoError(t, err)
	var null *string
	var maybe sql.Null[int64]
	var any1 any
	require.NoError(t, tx.QueryRowContext(ctx, "SELECT s, i, r FROM t WHERE id = 2").Scan(&null, &maybe, &any1))
	require.Nil(t, null)
	require.False(t, maybe.Valid)
	require.Nil(t, any1)
	require.NoError(t, tx.QueryRowContext(ctx, "SELECT s FROM t WHERE id = 1").Scan(&null))
	require.Equal(t, "text", *null)
}

func TestQueriesNest(t *testing.T) {
	tx, ctx := newTx(t), t.Context()
	for i := range 5 {
		_, err := tx.ExecContext(ctx, "INSERT INTO t (id, i) VALUES (?, ?)", i, i*i)
		require.NoError(t, err)
	}
	const query = "SELECT id, i FROM t WHERE id >= ? ORDER BY id"
	pairs := 0
	outer, err := tx.QueryContext(ctx, query, 0)
	require.NoError(t, err)
	columns, err := outer.Columns()
	require.NoError(t, err)
	require.Equal(t, []string{"id", "i"}, columns)
	for outer.Next() {
		var id, square int
		require.NoError(t, outer.Scan(&id, &square))
		inner, err := tx.QueryContext(ctx, query, id) // the same text, while its rows are open
		require.NoError(t, err)
		for inner.Next() {
			pairs++
		}
		require.NoError(t, inner.Err())
	}
	require.NoError(t, outer.Err())
	require.Equal(t, 15, pairs)
	require.NoError(t, tx.h.End(nil))
}

func TestNoRowIsNotAnError(t *testing.T) {
	tx, ctx := newTx(t), t.Context()
	var id int
	require.ErrorIs(t, tx.QueryRowContext(ctx, "SELECT id FROM t").Scan(&id), sql.ErrNoRows)
	_, err := tx.ExecContext(ctx, "INSERT INTO t (id) VALUES (1)")
	require.NoError(t, err)
	require.NoError(t, tx.h.End(nil))
}

func TestRowsEndWithTheirHandle(t *testing.T) {
	tx, ctx := newTx(t), t.Context()
	_, err := tx.ExecContext(ctx, "INSERT INTO t (id) VALUES (1), (2)")
	require.NoError(t, err)
	rows, err := tx.QueryContext(ctx, "SELECT id FROM t")
	require.NoError(t, err)
	require.True(t, rows.Next())
	require.NoError(t, tx.h.End(nil))
	require.False(t, rows.Next())
	require.Error(t, rows.Scan(new(int)))
}

// A handler can't hide an error in the middle of rows either (I7).
func TestErrorsOfRowsCount(t *testing.T) {
	tx := newTx(t)
	_, err := tx.ExecContext(t.Context(), "INSERT INTO t (id, i) VALUES (1, 1), (2, 0)")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	rows, err := tx.QueryContext(ctx, "SELECT id FROM t")
	require.NoError(t, err)
	require.True(t, rows.Next())
	cancel()
	require.False(t, rows.Next())
	require.ErrorIs(t, rows.Err(), context.Canceled)
	require.ErrorIs(t, tx.h.End(nil), context.Canceled)
}

func TestStatementsAreBounded(t *testing.T) {
	s, ctx := newSession(t), t.Context()
	tx := Tx{s.handle(ctx, nil)}
	for i := range statementsMax + 50 {
		var n int
		require.NoError(t, tx.QueryRowContext(ctx, fmt.Sprintf("SELECT %d", i)).Scan(&n))
		require.Equal(t, i, n)
	}
	require.Len(t, s.prepared, statementsMax)
}

// The package's own statements are prepared on the same connection. A handler must
// still not be able to execute them.
func TestPreparedCommitIsNotForHandlers(t *testing.T) {
	s := newSession(t)
	_, err := s.exec("BEGIN IMMEDIATE")
	require.NoError(t, err)
	_, err = s.exec("COMMIT")
	require.NoError(t, err)
	_, err = Tx{s.handle(t.Context(), nil)}.ExecContext(t.Context(), "COMMIT")
	require.ErrorIs(t, err, applier.ErrEscape)
}

func TestPaths(t *testing.T) {
	for file, want := range map[string]string{
		"sqlite:///a/b.db":    "/a/b.db",
		"sqlite:///a%20b.db":  "/a b.db",
		"/a/b?c#d.db":         "/a/b?c#d.db",
		"sqlite:///a/../b.db": "/b.db",
		"SQLite:///a/b.db":    "/a/b.db",
		"/a/sqlite:/b.db":     "/a/sqlite:/b.db",
	} {
		got, err := Path(file)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, file := range []string{
		"", ":memory:", "sqlite://", "sqlite:///", "sqlite:///a/", "sqlite:///a?x=y", "sqlite:///a?", "sqlite:///a#b",
		"sqlite://user@/a", "sqlite:", "postgres://h/db", "sqlite:///%zz",
	} {
		_, err := Path(file)
		require.ErrorContains(t, err, "database", file)
	}
}

func TestRelativeAddresses(t *testing.T) {
	for address, path := range map[string]string{
		"sqlite://a.db": "a.db", "sqlite:a.db": "a.db", "SQLite://./a.db": "a.db", "sqlite://d/a b.db": "d/a b.db",
		"sqlite:../a.db": "../a.db", "sqlite://a%23b.db": "a#b.db",
	} {
		want, err := filepath.Abs(path)
		require.NoError(t, err)
		got, err := Path(address)
		require.NoError(t, err)
		require.Equal(t, want, got)

		absolute, err := Absolute(address, "/100% #1?/b@c")
		require.NoError(t, err)
		got, err = Path(absolute)
		require.NoError(t, err)
		require.Equal(t, filepath.Join("/100% #1?/b@c", path), got)
	}
	for _, same := range []string{"sqlite:///a/../b.db", "postgres://h/db", ""} {
		got, err := Absolute(same, "/dir")
		require.NoError(t, err)
		require.Equal(t, same, got)
	}
}

// These would open another file than intended.
func TestAmbiguousAddressesAreRefused(t *testing.T) {
	for _, file := range []string{
		"sqlite:/b.db", "SQLITE:/a/b.db", "sqlite://localhost/b.db", "sqlite://~/b.db", "sqlite::memory:", "sqlite://:memory:",
		"sqlite://u:S3cret@h/b.db", "sqlite://b.db?mode=ro", "sqlite://.", "sqlite://a/",
	} {
		_, err := OpenDB(file)
		require.ErrorContains(t, err, "want sqlite://FILE for a relative path", file)
		require.NotContains(t, err.Error(), "S3cret")
	}
}

// On macOS, a plain fsync leaves the data in the drive's cache. A reader needs the setting, too, because
// the last connection that closes copies the write-ahead log into the file.
func TestConnectionsAskForFullSyncs(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.db")
	writer, err := OpenDB(file)
	require.NoError(t, err)
	require.NoError(t, writer.Ping())
	readers, err := existing(file)
	require.NoError(t, err)

	for _, db := range []*sql.DB{writer, readers[1]} {
		var full bool
		require.NoError(t, db.QueryRow("PRAGMA fullfsync").Scan(&full))
		require.NoError(t, db.Close())
		require.True(t, full)
	}
}

func TestOddFileNames(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a b?c=d#e%20f&.db")
	db, err := OpenDB(file)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	var level, name string
	require.NoError(t, db.QueryRow("SELECT file FROM pragma_database_list").Scan(&name))
	require.Equal(t, file, name)
	require.NoError(t, db.QueryRow("PRAGMA synchronous").Scan(&level))
	require.Equal(t, "2", level)
	require.NoError(t, db.QueryRow("PRAGMA journal_mode").Scan(&level))
	require.Equal(t, "wal", level)
}

func TestFaults(t *testing.T) {
	s := newSession(t)
	_, err := s.exec("INSERT INTO t (id, s) VALUES (1, 'secret')")
	require.NoError(t, err)
	for query, want := range map[string]applier.Fault{
		"INSERT INTO t (id) VALUES (1)":        {Class: applier.ClassData, Code: "SQLITE_CONSTRAINT_PRIMARYKEY"},
		"INSERT INTO nowhere VALUES (1)":       {Class: applier.ClassConfiguration, Code: "SQLITE_ERROR"},
		"INSERT INTO t (id) VALUES ('secret')": {Class: applier.ClassData, Code: "SQLITE_MISMATCH"},

		// Expressions that fail for a value have the code of wrong SQL.
		"SELECT abs(-9223372036854775807 - id) FROM t": {Class: applier.ClassData, Code: "SQLITE_ERROR"},
		"SELECT json_extract(s, '$') FROM t":           {Class: applier.ClassData, Code: "SQLITE_ERROR"},
		"SELECT json_extract('1', s) FROM t":           {Class: applier.ClassData, Code: "SQLITE_ERROR"},
		"SELECT json_object(id, s) FROM t":             {Class: applier.ClassData, Code: "SQLITE_ERROR"},
		"SELECT s LIKE s ESCAPE s FROM t":              {Class: applier.ClassData, Code: "SQLITE_ERROR"},
		"SELECT ntile(id - 1) OVER () FROM t":          {Class: applier.ClassData, Code: "SQLITE_ERROR"},
		"SELECT waltz_decimal_add(s, 1) FROM t":        {Class: applier.ClassData, Code: "SQLITE_ERROR"},
		"SELECT JSON FROM t":                           {Class: applier.ClassConfiguration, Code: "SQLITE_ERROR"},
	} {
		_, err := s.exec(query)
		f, is := fault(err)
		require.True(t, is)
		require.Equal(t, want.Class, f.Class, query)
		require.Equal(t, want.Code, f.Code, query)
		require.NotContains(t, f.Text, "secret")
	}
	_, is := fault(errors.New("handler's own"))
	require.False(t, is)
}

// To SQLite, the writer looks like another process. The applier must wait while the
// file is busy.
func TestWaitsWhileTheFileIsBusy(t *testing.T) {
	empty := newEmpty(t)
	conn, err := empty.Connect()
	require.NoError(t, err)
	d := conn.(*database)
	defer func() { require.NoError(t, d.Close()) }()
	rows, err := d.Load(t.Context(), driver.Identity{Name: "v", Version: 1, LogID: "l"}, 1, nil)
	require.NoError(t, err)
	s := <-d.w.turn
	_, err = s.exec("PRAGMA busy_timeout = 1")
	require.NoError(t, err)
	d.w.turn <- s
	other, err := empty.DB.Conn(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, other.Close()) }()
	_, err = other.ExecContext(t.Context(), "BEGIN IMMEDIATE")
	require.NoError(t, err)
	step := &driver.Step[Tx]{Ref: rows[0].Ref, Old: waltz.None, New: 0, Work: func(context.Context, Tx) error { return nil }}
	require.ErrorIs(t, d.Apply(t.Context(), step), driver.ErrLost)
	_, err = other.ExecContext(t.Context(), "COMMIT")
	require.NoError(t, err)
	require.NoError(t, d.Apply(t.Context(), step))
}

func TestAMissingFolderIsExplained(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "out")
	c, err := newConnector(filepath.Join(folder, "x.db"))
	require.NoError(t, err)
	_, err = c.Connect(t.Context())
	require.ErrorContains(t, err, "create the folder "+folder)
}
