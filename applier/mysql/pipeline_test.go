package mysql

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
)

// reopen makes s use another address or other options.
func (s *sets) reopen(t *testing.T, address string, o applier.Options) {
	d, err := open(t.Context(), address, o)
	require.NoError(t, err)
	require.NoError(t, s.d.Close())
	s.d = d
}

func withParameter(address, parameter string) string {
	if strings.Contains(address, "?") {
		return address + "&" + parameter
	}
	return address + "?" + parameter
}

// call is one call of a handler, which may read its result.
type call struct {
	Text string
	Args []any
	Read bool
}

func drawCall(t *rapid.T) call {
	text := rapid.Custom(func(t *rapid.T) string {
		parts := []string{"'", `"`, `\`, ";", "?", "`", "\n", "\x00", "\x1a", "-- ", "#", "/*", "*/", "\xbf", "縗", "😀", "a", "; DELETE FROM v; "}
		return strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 5).Draw(t, "parts"), "")
	})
	value := rapid.OneOf(
		text.AsAny(), rapid.Map(text, func(s string) any { return []byte(s) }), rapid.Map(text, func(s string) any { return json.RawMessage(s) }),
		rapid.Int64().AsAny(), rapid.Float64().AsAny(), rapid.Bool().AsAny(),
		rapid.SampledFrom([]any{nil, []byte(nil), sql.NullString{}, time.Date(2020, 2, 29, 1, 2, 3, 4567, time.UTC), time.Unix(1e12, 0), []byte("a;"), uint64(1 << 63), strings.Repeat("'", 70_000)}),
	)

	s := call{Read: rapid.IntRange(0, 3).Draw(t, "read") == 0, Text: rapid.SampledFrom([]string{
		"INSERT INTO v (id, b) VALUES (?, ?) ON DUPLICATE KEY UPDATE b = VALUES(b)",
		"-- name: Add :exec\nINSERT INTO v (n, b) VALUES (?, ?);\n",
		"INSERT INTO v (n, b, `;?`) VALUES (?, ?, 'it\\'s; ?') -- a comment's end",
		"INSERT /* ; ' ? */ INTO v (n, b) VALUES (-?, ?) # ?",
		"UPDATE v SET n = n + ?, b = ? WHERE id < 3",
		"DELETE FROM v WHERE id = ? AND b <> ?",
		"SELECT ?, ?",
		"INSERT /*+ SET_VAR(sort_buffer_size = '1M') */ INTO v (n, b) VALUES (?, concat(? = 'A;', ''));",
	}).Draw(t, "text")}
	s.Args = []any{rapid.IntRange(1, 6).Draw(t, "number"), value.Draw(t, "value")}

	if rapid.IntRange(0, 40).Draw(t, "wrong") == 0 {
		s.Text = rapid.SampledFrom([]string{
			"INSERT INTO v (id, b) VALUES (?, ?)", "INSERT INTO v (n, b) VALUES (?, ?); DELETE FROM v", "INSERT INTO v (n, b) VALUES (?, ?) /* open",
			"UPDATE v SET n = ?, b = ? WHERE b = 'open", "UPDATE v SET n = ?", "UPDATE v SET n = ?, b = ? WHERE id = ?",
		}).Draw(t, "text")
	}
	return s
}

// outcome applies some statements to an empty table, and describes all that anybody can see of them.
func (s *sets) outcome(t require.TestingT, all []call) []string {
	_, err := s.db.Exec("DELETE FROM v")
	require.NoError(t, err)

	var seen []string
	err = s.apply(context.Background(), func(ctx context.Context, tx *Tx) error {
		for _, st := range all {
			r, err := tx.ExecContext(ctx, st.Text, st.Args...)
			if err == nil && st.Read {
				var n int64
				n, err = r.RowsAffected()
				seen = append(seen, fmt.Sprint(n))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		f, _ := s.d.Fault(err)
		seen = []string{fmt.Sprint("failed, and would be tried again: ", f.Class.Transient())}
	}

	// MySQL 9 has no md5. The digest is short, because group_concat cuts a long result.
	const digest = "left(sha2(b, 256), 16)"
	var rows sql.NullString
	require.NoError(t, s.db.QueryRow("SELECT group_concat(concat_ws(' ', id, n, "+digest+", `;?`) ORDER BY id, n, "+digest+") FROM v").Scan(&rows))
	return append(seen, rows.String)
}

func TestThePipelineStoresWhatSingleStatementsStore(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	modes := []string{"sql_mode=STRICT_ALL_TABLES", "sql_mode=TRADITIONAL,ANSI&collation=utf8mb4_bin", "sql_mode=STRICT_ALL_TABLES,ORACLE", "sql_mode=STRICT_ALL_TABLES,MSSQL"}

	var piped, single []*sets
	for i, mode := range modes {
		for _, o := range []applier.Options{{}, {NoPipeline: true}} {
			address := servers.MariaDB(t).NewDatabase(t)
			s := newSets(t, address)
			if i > 1 && !s.d.mariaDB {
				continue
			}
			_, err := s.db.Exec("CREATE TABLE v (id int UNIQUE, n int, b mediumblob, `;?` text)")
			require.NoError(t, err)

			s.reopen(t, withParameter(address, mode), o)
			if o.NoPipeline {
				single = append(single, s)
			} else {
				piped = append(piped, s)
			}
		}
	}

	rapid.Check(t, func(t *rapid.T) {
		mode := rapid.IntRange(0, len(piped)-1).Draw(t, "mode")
		all := rapid.SliceOfN(rapid.Custom(drawCall), 1, 12).Draw(t, "statements")
		require.Equal(t, single[mode].outcome(t, all), piped[mode].outcome(t, all))
	})
}

func TestATextNeverRunsAsSeveralStatements(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	address := servers.MariaDB(t).NewDatabase(t)
	s := newSets(t, address)
	s.reopen(t, withParameter(address, "sql_mode=STRICT_ALL_TABLES,ANSI_QUOTES"), applier.Options{})
	_, err := s.db.Exec("INSERT INTO stock VALUES (1, '', 0, '')")
	require.NoError(t, err)

	const escape = "; COMMIT; START TRANSACTION READ WRITE; DELETE FROM stock; COMMIT; -- "
	for _, st := range []call{
		{Text: "SELECT 1" + escape},
		{Text: `SELECT 1 AS "a\"` + escape + `"`},
		{Text: "SELECT 1 /*/ ? */", Args: []any{"*/" + escape}},
		{Text: "SELECT 1 --\x01 ' \n, ' ? '", Args: []any{escape}},
	} {
		require.Error(t, s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
			_, err := tx.ExecContext(ctx, st.Text, st.Args...)
			return err
		}), st.Text)

		accept := func(txcontext.State) error { return nil }
		require.Error(t, s.d.LazySnapshot(t.Context(), s.r.Ref, lookup.Start{Accept: accept}, func(ctx context.Context, v *Snapshot) error {
			return v.QueryRowContext(ctx, st.Text, st.Args...).Scan(new(int))
		}), st.Text)
		require.Len(t, s.stock(t), 1, st.Text)
	}
}

func TestAQueuedStatementKeepsItsArgumentsAndItsPlace(t *testing.T) {
	s := newSets(t, servers.MariaDB(t).NewDatabase(t))
	_, err := s.db.Exec("CREATE TABLE serial (id int AUTO_INCREMENT PRIMARY KEY, b blob)")
	require.NoError(t, err)

	require.NoError(t, s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		const insert = "INSERT INTO serial (b) VALUES (?)"
		var results []sql.Result
		reused := []byte("a")
		for range 3 {
			r, err := tx.ExecContext(ctx, insert, reused)
			require.NoError(t, err)
			results = append(results, r)
			reused[0]++
		}

		prepared, err := tx.PrepareContext(ctx, insert)
		require.NoError(t, err)
		_, err = tx.ExecContext(ctx, insert, "d")
		require.NoError(t, err)
		require.NoError(t, waited(prepared.ExecContext(ctx, "e")))

		id, err := results[1].LastInsertId()
		if err != nil { // the statement was merged, and the step is done again
			return err
		}
		var second string
		require.NoError(t, tx.QueryRowContext(ctx, "SELECT b FROM serial WHERE id = ?", id).Scan(&second))
		require.Equal(t, "b", second)
		return nil
	}))

	var got string
	require.NoError(t, s.db.QueryRow("SELECT group_concat(b ORDER BY id) FROM serial").Scan(&got))
	require.Equal(t, "a,b,c,d,e", got)
}

// proxy passes the packets of MySQL's protocol on. It counts queries, and may change them.
type proxy struct {
	address string
	queries atomic.Int64
}

func newProxy(t *testing.T, address string, change func(query []byte) []byte) *proxy {
	u, err := url.Parse(address)
	require.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	target := u.Host
	u.Host = listener.Addr().String()
	p := &proxy{address: withParameter(u.String(), "pool_server_check_period=0&ssl-mode=DISABLED")}

	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	context.AfterFunc(t.Context(), func() { _ = listener.Close() })
	all.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := net.Dial("tcp", target)
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { _, _ = client.Close(), server.Close() })
			all.Go(func() { _, _ = io.Copy(client, server) })
			all.Go(func() { p.pass(client, server, change) })
		}
	})
	return p
}

func (p *proxy) pass(client, server net.Conn, change func([]byte) []byte) {
	defer server.Close()
	for {
		var head [4]byte
		if _, err := io.ReadFull(client, head[:]); err != nil {
			return
		}
		body := make([]byte, int(head[0])|int(head[1])<<8|int(head[2])<<16)
		if _, err := io.ReadFull(client, body); err != nil {
			return
		}

		const query = 3
		if head[3] == 0 && body[0] == query {
			p.queries.Add(1)
			body = change(body)
		}
		_, _ = server.Write(append([]byte{byte(len(body)), byte(len(body) >> 8), byte(len(body) >> 16), head[3]}, body...))
	}
}

func (s *sets) insertMany(t *testing.T, n int) {
	require.NoError(t, s.apply(t.Context(), func(ctx context.Context, tx *Tx) (err error) {
		for i := 0; i < n && err == nil; i++ {
			_, err = tx.ExecContext(ctx, "REPLACE INTO stock VALUES (?, ?, 0, '')", i, "a;b")
		}
		return err
	}))
	require.Len(t, s.stock(t), n)
}

func (s *sets) countLazily(t *testing.T) (n int) {
	at := txcontext.State{Mark: -2}
	accept := func(state txcontext.State) error { at = state; return nil }
	require.NoError(t, s.d.LazySnapshot(t.Context(), s.r.Ref, lookup.Start{Key: "key", Accept: accept}, func(ctx context.Context, v *Snapshot) error {
		return v.QueryRowContext(ctx, "SELECT count(*) FROM stock WHERE name = ?", "a;b").Scan(&n)
	}))
	require.Equal(t, s.r.HighWaterMark, at.Mark)
	return n
}

func TestABatchTakesTwoRoundTripsAndASnapshotOne(t *testing.T) {
	testrun.Also(testrun.OnMySQLInCI)
	address := servers.MariaDB(t).NewDatabase(t)
	s := newSets(t, address)
	var rollbacks atomic.Int64
	p := newProxy(t, address, func(query []byte) []byte {
		if string(query[1:]) == rollBack {
			rollbacks.Add(1)
		}
		return query
	})
	s.reopen(t, p.address, applier.Options{})

	before := p.queries.Load()
	s.insertMany(t, 100)
	require.EqualValues(t, 2, p.queries.Load()-before)

	before = p.queries.Load()
	s.insertMany(t, 500)
	require.Greater(t, p.queries.Load()-before, int64(500/pieceStatements+1), "a text has a limited number of statements")

	ended := func() int64 {
		s.d.readers.ending.Lock()
		defer s.d.readers.ending.Unlock()
		return p.queries.Load() - rollbacks.Load()
	}
	s.countLazily(t) // it connects
	before = ended()
	require.Equal(t, 500, s.countLazily(t))
	require.EqualValues(t, 1, ended()-before)

	for _, off := range []func(){
		func() { s.reopen(t, p.address, applier.Options{NoPipeline: true}) },
		func() { s.reopen(t, p.address+"&multiStatements=false", applier.Options{}) },
	} {
		off()
		before = p.queries.Load()
		s.insertMany(t, 500)
		require.Greater(t, p.queries.Load()-before, int64(500))
	}
}

func TestBehindAProxyThatSpoilsMultiStatementTexts(t *testing.T) {
	separator := []byte("\n;")
	for name, change := range map[string]func([]byte) []byte{
		"refuses": func(query []byte) []byte { return bytes.ReplaceAll(query, separator, []byte(" ( ")) },
		"sends only the first statement": func(query []byte) []byte {
			first, _, _ := bytes.Cut(query, separator)
			return first
		},
		"continues after an error": func(query []byte) []byte {
			if first, rest, several := bytes.Cut(query[1:], separator); several && bytes.Contains(first, []byte("waltz_probe")) {
				return bytes.Join([][]byte{query[:1], rest, separator, first}, nil)
			}
			return query
		},
	} {
		t.Run(name, func(t *testing.T) {
			address := servers.MariaDB(t).NewDatabase(t)
			s := newSets(t, address)
			p := newProxy(t, address, change)
			var said strings.Builder
			a, err := parse(p.address)
			require.NoError(t, err)
			a.log = slog.New(slog.NewTextHandler(&said, nil))
			require.NoError(t, s.d.Close())
			s.d, err = a.database(t.Context(), applier.Options{Logger: slog.Default()})
			require.NoError(t, err)

			before := p.queries.Load()
			s.insertMany(t, 50)
			require.Greater(t, p.queries.Load()-before, int64(50))
			require.Equal(t, 50, s.countLazily(t))
			require.Contains(t, said.String(), "each statement waits for its answer")
		})
	}
}

// The error of an earlier handler's statement reaches a later handler, whose opinion of it must not count.
func TestOnlyItsOwnHandlerClassifiesAnError(t *testing.T) {
	s := newTable(t)
	step := &driver.Step[*Tx]{Ref: s.r.Ref, Old: s.r.HighWaterMark, New: s.r.HighWaterMark + 1, Work: func(ctx context.Context, tx *Tx) error {
		if _, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (1, 1), (1, 1)"); err != nil {
			return fmt.Errorf("the first handler: %w", err)
		}
		return fmt.Errorf("the second handler: %w", tx.QueryRowContext(ctx, "SELECT 1").Scan(new(int)))
	}}

	err := s.d.Apply(t.Context(), step)
	require.ErrorContains(t, err, "1062")
	require.NotContains(t, err.Error(), "handler")

	step.Decisive = true
	require.ErrorContains(t, s.d.Apply(t.Context(), step), "the first handler: Error 1062")
}

func TestASlowHandlerKeepsItsConnectionAlive(t *testing.T) {
	s := newTable(t)
	require.NoError(t, s.apply(t.Context(), func(ctx context.Context, tx *Tx) error {
		tx.c.pipe.sentAt = time.Now().Add(-time.Second)
		_, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (1, 1)")
		require.Zero(t, tx.c.pipe.piece.Len())
		return err
	}))
}
