package sinks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// oneView is a file with a record and the rest of a view t.
func oneView(record, view string) string {
	return fmt.Sprintf("\nsink: s\nsource: { record: %s }\nviews:\n  - { table: t, %s }\n", record, view)
}

func parseFor(db, file string) (*Sink, error) {
	return Parse("sink.yaml", fmt.Appendf(nil, "target: %q%s", db, file), Options{})
}

// said returns the mistakes of a file, or else its warnings.
func said(db, file string) (text string) {
	s, err := parseFor(db, file)
	if err != nil {
		return err.Error()
	}
	for _, w := range s.Warnings() {
		if w.Code != "SINK051" { // the file has no tests
			text += fmt.Sprintln(w.Code, "warning:", w.Text)
		}
	}
	return text
}

// cellOf returns what a transaction puts into the second column of the first table, or the error.
func cellOf(s *Sink, data []byte) string {
	changes, err := s.spec.rules.Evaluator().Changes(rules.Transaction{Data: data})
	switch {
	case err != nil:
		return err.Error()
	case changes[0].Err != nil:
		return changes[0].Err.Error()
	}
	value := changes[0].Cells[1]
	return Cell{value.Format(&changes[0].View.Columns[1].Type), value.Null}.String()
}

func TestValues(t *testing.T) {
	const money, stops = `{ a: "decimal(10,2)", b: "decimal(10,2)" }`, "{ s: [{ city: text }] }"
	for _, c := range []struct{ record, data, expression, want string }{
		{money, `{"a":100,"b":4.95}`, "d.a + d.b", "104.95"},
		{money, `{"a":9.99,"b":100}`, "d.a >= d.b", "false"},
		{money, `{"a":5.0,"b":"5.00"}`, "d.a == d.b", "true"},
		{money, `{"a":9.99}`, `d.a >= "10"`, "false"},
		{money, `{"a":0.1,"b":0.2}`, "d.a + d.b == 0.3", "true"},
		{money, `{"a":2,"b":3}`, "d.a / d.b", "0.6666666666666667"},
		{money, `{"a":-2.5}`, "round(d.a)", "-3"},
		{money, `{"a":1,"b":0}`, "d.a / d.b", "rule t/1, column x: division by zero"},
		{money, `{"a":" 4.95 "}`, "d.a", "4.95"},
		{money, `{"a":1.2E7}`, "d.a", "12000000.00"},
		{`{ a: "decimal(18,8)" }`, `{"a":5e-7}`, "d.a", "0.00000050"},
		{"{ a: int64 }", `{"a":3.0}`, "d.a", "3"},
		{"{ a: int64 }", "\ufeff{\"a\":1.2E7}\r\n", "d.a", "12000000"},
		{"{ a: int64 }", `{"a":3.5}`, "d.a", "record: field a has digits after the point, so it does not fit into int64: make it a decimal"},
		{"{ a: int64? }", `{}`, "d.a > 5", "null"},
		{"{ a: int64? }", `{}`, "d.a > 5 || true", "true"},
		{"{ a: int64 }", `{"a":1}`, "d.a > 5 ? d.a : null", "null"},
		{"{ a: date? }", `{}`, `coalesce(d.a, date("2026-01-01")) >= date("2026-01-01")`, "true"},
		{"{ a: date }", `{"a":"2024-03-01T00:00:00"}`, `d.a - date("2024-02-01")`, "29"},
		{"{ a: timestamp }", `{"a":"2021-01-01 10:00:00+01"}`, "d.a", "2021-01-01T09:00:00.000000Z"},
		{"{ a: timestamp }", `{"a":"2021-01-01 23:30:00"}`, `day(d.a, "Europe/Prague")`, "2021-01-02"},
		{"{ a: uuid }", `{"a":"0000000A-0000-4000-8000-00000000000A"}`, `d.a == "0000000a-0000-4000-8000-00000000000a"`, "true"},
		{"{ km/h: int64? }", `{"km\/h":7}`, `d["km/h"]`, "7"},
		{stops, `{"s":[{"city":"Oslo"},{"city":"Oslo"}]}`, "d.s[0] == d.s[1]", "true"},
		{stops, `{"s":[{"city":"Oslo"},{"city":"Rome"}]}`, "d.s[0] == d.s[1]", "false"},
		{"{ a: int64 }", `{"a":5000}`, "{1000: 1, 7: 1, 100: 1, 0: 1, 50: 1}.filter(x, d.a >= x).map(x, string(x)).join(',')", "0,7,50,100,1000"},
		{
			"{ a: text }", `{"a":"` + strings.Repeat("a", 2000) + `"}`, `d.a.replace("a", d.a).replace("a", d.a)`,
			"rule t/1, column x: the expression takes more than 10000000 steps: use fewer loops, or shorter texts",
		},
	} {
		s, err := parseFor("sqlite:///unused", oneView(c.record, fmt.Sprintf("key: { k: 1 }, set: { x: %q }", c.expression)))
		require.NoError(t, err)
		if got := cellOf(s, []byte(c.data)); got != c.want {
			t.Errorf("%s of %.80s is %s, want %s", c.expression, c.data, got, c.want)
		}
	}
}

// What would stop the sink, or is not as in SQL, is said before it runs.
func TestLintKnowsTheLimits(t *testing.T) {
	const sqlite, postgres, mysql = "sqlite:///unused", "postgres://localhost/unused", "mysql://localhost/unused"
	const record = `{ n: int64?, s: text, raw: bytes, at: timestamp, p: "decimal(10,2)", u: uuid }`
	for _, c := range []struct{ db, view, want string }{
		{sqlite, "key: { n: d.n }", "SINK026 warning: the value may be null, which is an error in a key"},
		{sqlite, "key: { n: d.n }, when: d.n > 5", ""},
		{sqlite, "key: { s: d.s }, when: d.n != 5", "SINK026 warning: unlike in SQL, this is true if the value is null"},
		{sqlite, "key: { s: d.s }, add: { n: d.n }", "the sum of only nulls is 0"},
		{sqlite, `key: { day: 'day(d.at, "Europe/Prag")' }`, `SINK012 time zone "Europe/Prag" is not known`},
		{sqlite, `key: { day: 'day(d.at, "Local")' }`, `SINK012 time zone "Local" depends on the machine`},
		{sqlite, `key: { n: 'int([1, d.s][0])' }`, "SINK012 warning: the type of this value shows only when the sink runs"},
		{sqlite, `key: { u: 'coalesce(d.u, d.u)' }`, "a UUID in capitals is another key"},
		{sqlite, `key: { s: d.s }, columns: { x: "decimal(10,2)" }, set: { x: d.p * 0.19 }`, "use round(…, 2)"},
		{sqlite, `key: { s: d.s }, columns: { x: text }, max: { x: d.p }`, "SINK027 warning: column x is a text, so 9 is more than 10"},
		{postgres, "key: { xmin: d.s }", "SINK032 PostgreSQL has a column xmin in every table"},
		{sqlite, "key: { xmin: d.s }", ""},
		{mysql, "key: { a: d.s, b: d.s, c: d.s, e: d.s }", "SINK032 the key needs"},
		{mysql, "key: { raw: d.raw }", "write bytes(N)"},
		{mysql, "key: { s: d.s }", "at most 255 characters on MySQL"},
	} {
		if got := said(c.db, oneView(record, c.view)); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s on %s: got %q, want %q", c.view, c.db, got, c.want)
		}
	}
}

// rowsAfter applies transactions to a file's sink in one batch each, and returns the rows of its table t.
func (w *workbench) rowsAfter(file string, all ...string) string {
	w.Helper()
	s := w.sink(file)
	for n := range all {
		w.apply(s, all[:n+1]...)
	}
	rows, err := s.Rows(w.Context(), "t")
	require.NoError(w, err)
	return fmt.Sprint(rows.Rows)
}

func TestColumnsHoldTheirValues(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		file := oneView(`{ a: "decimal(5,2)", big: "decimal(19,0)", at: timestamp, raw: bytes }`, `key: { raw: d.raw }, count: n,
      add: { a: d.a, big: d.big }, max: { at: d.at }, columns: { n: "decimal(10,2)",
      b: { type: bytes(2), default: 00ff }, p: { type: "decimal(30,2)", default: "123456789012345678901.50" },
      since: { type: timestamp, default: "2026-03-01T10:00:00+01:00" } }`)
		data := `{"a":600,"big":6000000000000000000,"at":"0001-01-01T00:00:00+01:00","raw":"AA=="}`
		w.rowsAfter(file, data, data)
		rows, err := w.sink(file).Rows(t.Context(), "t")
		require.NoError(t, err)
		got := map[string]string{}
		for i, name := range rows.Columns {
			got[name] = rows.Rows[0][i].String()
		}
		require.Equal(t, map[string]string{
			"raw": "00", "n": "2.00", "a": "1200.00", "big": "12000000000000000000", "at": "0000-12-31T23:00:00.000000Z",
			"b": "00ff", "p": "123456789012345678901.50", "since": "2026-03-01T09:00:00.000000Z",
		}, got)
	})
}

func TestReadersCompareDecimalsAsNumbers(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		file := oneView(`{ id: int64, a: "decimal(10,2)" }`, "key: { id: d.id }, set: { a: d.a }")
		require.Equal(t, "[[1 9.99] [2 100.00] [3 -0.50]]", w.rowsAfter(file, `{"id":1,"a":9.99}`, `{"id":2,"a":100}`, `{"id":3,"a":-0.5}`))
		require.Equal(t, []string{"2"}, w.column("SELECT id FROM t WHERE a > 50"))
		require.Equal(t, []string{"3", "1", "2"}, w.column("SELECT id FROM t ORDER BY a"))
		require.Equal(t, []string{"2"}, w.column("SELECT id FROM t WHERE a / 8 = 12.5"))
	})
}

// The sum of all partitions may not fit into 64 bits, though that of each one does.
func TestMergedSumNeverSaturates(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onDatabases(t, func(t *testing.T, db string) {
		w := newWorkbench(t, db)
		s := w.sink(oneView("{ n: int64 }", "key: { k: 1 }, add: { n: d.n }"))
		log := append(given(`{"n":6000000000000000000}`), given(`{"n":6000000000000000000}`)...)
		log[1][0].Partition = 1
		_, err := runAll(t, s, log, applier.Options{})
		if w.dialect == sqldialect.SQLite { // its partitions change the same row
			require.Error(t, err)
			return
		}
		require.NoError(t, err)
		_, err = s.Rows(t.Context(), "t")
		require.ErrorContains(t, err, "out of range")
	})
}

func TestTheOrderOfKindsDoesNotCount(t *testing.T) {
	fingerprint := func(kinds string) string {
		s, err := parseFor("sqlite:///unused", "\nsink: s\nsource: { kinds: { "+kinds+" } }\nviews: [{ table: t, key: { n: d.n } }]")
		require.NoError(t, err)
		return s.spec.rules.Fingerprint()
	}
	first := fingerprint("paid: { n: int64 }, sold: { n: int64 }")
	require.Equal(t, first, fingerprint("sold: { n: int64 }, paid: { n: int64 }"))
	require.NotEqual(t, first, fingerprint("sold: { n: int64 }, lent: { n: int64 }"))
}
