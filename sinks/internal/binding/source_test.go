package binding_test

import (
	"database/sql"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/file"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

const longName = "a_name_that_is_as_long_as_postgresql_allows_a_name_to_be_in_all"

// table is a table of the tests' source. Columns are written as name:type, and the key has a ! before it.
type table struct{ schema, name, columns, rows string }

var sourceTables = []table{
	{"public", "customers", "name:text,!id:int4,country:text,secret:text", `('Ann', 1, 'NO', 's'), ('Bo', 2, 'SE', 't'), ('Cy', 3, NULL, 'u')`},
	{"public", "orders", "!id:int4,customer_id:int4,total:int4,note:text", `(1, 1, 10, 'a\b'), (2, 1, 20, NULL), (3, 2, 5, 'x'), (4, NULL, 7, 'x')`},
	{"sales", "orders", "total:int4,!id:int4,region:text", `(100, 1, 'north'), (200, 9, 'south')`},
	{"sales", "Customer", `!Id:int4,createdAt:int4,Full Name:text,q"x:int4`, `(1, 7, 'Ann A', 1), (2, 7, 'Bo B', 2)`},
	{"sales", "regions", "!region:text,boss:int4", `('north', 1), ('west', 2)`},
	{"public", "user", "order:int4,!group:int4,key:text", `(1, 2, 'k'), (1, 3, 'l')`},
	{"public", "cases", "!id:int4,v:int4,V:int4", `(1, 2, 3)`},
	{"public", "docs", "!id:int4,body:json", `(1, '{"a": 1}')`},
	{"public", longName, "!id:int4," + longName + ":int4", `(1, 5)`},
}

func (t table) described() capture.Table {
	out := capture.Table{TableName: capture.TableName{Schema: t.schema, Name: t.name}}
	for i, column := range strings.Split(t.columns, ",") {
		column, key := strings.CutPrefix(column, "!")
		name, kind, _ := strings.Cut(column, ":")
		number := 2*i + 1 // as if columns had been dropped
		out.Columns = append(out.Columns, capture.Column{Number: number, Name: name, Type: capture.Type{Schema: "pg_catalog", Name: kind, SQL: kind, Modifier: -1}})
		if key {
			out.Key = append(out.Key, number)
		}
	}
	return out
}

func (t table) create() string {
	quote := sqldialect.PostgreSQL.Quote
	described := t.described()
	var columns []string
	for _, c := range described.Columns {
		column := quote(c.Name) + " " + c.Type.SQL
		if slices.Contains(described.Key, c.Number) {
			column += " PRIMARY KEY"
		}
		columns = append(columns, column)
	}
	name := t.schema + "." + quote(t.name)
	return fmt.Sprintf("CREATE TABLE %s (%s); INSERT INTO %[1]s VALUES %[3]s", name, strings.Join(columns, ", "), t.rows)
}

// catalog describes the tests' source, and some tables that can't be captured.
func catalog() *capture.Catalog {
	c := &capture.Catalog{Database: capture.Database{SearchPath: []string{"public", "sales"}}}
	for i, t := range sourceTables {
		c.Tables = append(c.Tables, t.described())
		c.Tables[i].Identity.OID = uint32(i + 1)
	}
	view := table{"public", "recent", "id:int4", ""}.described()
	view.Refusal = "it is a view: write its SELECT as a view of the file"
	generated := table{"public", "sums", "!id:int4,twice:int4,cash:money", ""}.described()
	generated.Columns[1].Refusal = "it is generated: write its expression"
	c.Tables = append(c.Tables, view, generated, table{"public", "history", "at:int4", ""}.described())
	return c
}

// fileOf returns a file with the views v1, v2 and so on. The SQL of the first begins at line 6, column 7.
func fileOf(selects ...string) string {
	text := "sink: reports\nsource: { postgres: 'postgres://db/shop' }\nderived:\n"
	for i, q := range selects {
		text += fmt.Sprintf("  - view: v%d\n    sql: |\n      %s\n", i+1, strings.ReplaceAll(q, "\n", "\n      "))
	}
	return text + "target: postgres://db/reports\n"
}

func read(text string) (*binding.File, *rules.Sink, error) {
	var decoded file.File
	l := mistake.In("f.yaml", []byte(text))
	if !yamlfile.Decode([]byte(text), &decoded, yamlfile.Resolve, l) {
		return nil, nil, l.Err()
	}
	unbound := rules.CompileCaptured(&decoded, l)
	f := binding.Read(&decoded, "f.yaml", []byte(text), l)
	return f, unbound, l.Err()
}

// compile binds a file, and compiles it.
func compile(text string, d sqldialect.Dialect) (*binding.Binding, *binding.Sink, error) {
	f, unbound, err := read(text)
	if err != nil {
		return nil, nil, err
	}
	b, err := f.Bind(catalog())
	if err != nil {
		return nil, nil, err
	}
	s, err := f.Compile(unbound, b, 1, d)
	return b, s, err
}

// result is what a query returns.
type result struct {
	columns []string
	rows    [][]sql.NullString // sorted
}

func query(t *testing.T, tx *sql.Tx, q string) (out result) {
	t.Helper()
	rows, err := tx.QueryContext(t.Context(), q)
	require.NoError(t, err, q)
	defer rows.Close()
	out.columns, err = rows.Columns()
	require.NoError(t, err)
	for rows.Next() {
		row := make([]sql.NullString, len(out.columns))
		into := make([]any, len(row))
		for i := range row {
			into[i] = &row[i]
		}
		require.NoError(t, rows.Scan(into...))
		out.rows = append(out.rows, row)
	}
	require.NoError(t, rows.Err())
	slices.SortFunc(out.rows, func(a, b []sql.NullString) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	return out
}

func exec(t *testing.T, tx *sql.Tx, format string, args ...any) {
	t.Helper()
	q := fmt.Sprintf(format, args...)
	_, err := tx.ExecContext(t.Context(), q)
	require.NoError(t, err, q)
}
