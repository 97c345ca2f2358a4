package translate

import (
	"database/sql"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// columns are those of the table t after its key id, with their values as PostgreSQL prints them.
var columns = []struct{ name, typ, values string }{
	{"n", "int4", "0|1|-1|2|7|-7|13|30|100"},
	{"big", "int8", "0|3|-5|1000|-40"},
	{"price", "numeric(10,2)", "0.00|0.10|0.20|0.30|19.99|-2.50|0.50|1.15|10.00|-0.01"},
	{"whole", "numeric(10,0)", "0|5|-3|2"},
	{"amount", "numeric", "0|1.005|-0.285|2.675|3|0.1"},
	{"f", "float8", "0|0.5|1.5|2.5|-2.5|-3.25|4|100"},
	{"r", "float4", "0|0.5|-2.5|3"},
	{"yes", "bool", "t|f"},
	{"s", "text", `|a|A|a | a|ab|B|é|É|e|10|9|a%|a_b|a\b|[a]*|😀|it's`},
	{"code", "bpchar", "a  |A  |ab |   "},
	{"day", "date", "2026-01-31|2024-02-29|2025-12-29|2027-01-03|1969-12-31|2026-03-01"},
	{"at", "timestamptz", "2026-03-01 00:00:00|2025-12-31 23:59:59.999999|2024-02-29 12:30:00.5|1969-12-31 23:59:59.25|2026-05-31 09:05:07"},
	{"wall", "timestamp", "2026-03-01 00:00:00|2026-01-31 10:00:00"},
	{"opens", "time", "09:15:00|08:00:00|09:00:00|09:00:00.5|23:59:59"},
	{"u", "uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|00000000-0000-0000-0000-00000000000f"},
	{"data", "bytea", `\x|\x00|\x61|\x6120|\xff`},
	{"status", "state", "new|paid|done"},
	{"mail", "citext", "a@b|A@B"},
	{"doc", "jsonb", `{"n": 5}|1.0|1|{"n": "-7", "s": "a"}|{"n": null, "s": "A"}|{"a": {"b": true}, "s": "null"}|{"s": "é\"😀"}|[1]`},
	{"spent", "interval", "00:00:00|01:30:00|-00:00:00.000001|1 day|100:00:10|1 year 2 mons -3 days +04:05:06.5|-1 mons +2 days|-2 days -10:00:00|11 mons"},
}

func catalogWith(locale string) *capture.Catalog {
	table := capture.Table{TableName: capture.TableName{Schema: "public", Name: "t"}, Key: []int{1}}
	table.Columns = []capture.Column{{Number: 1, Name: "id", NotNull: true, Type: capture.Type{Schema: "pg_catalog", Name: "int4", SQL: "int4"}}}
	for i, c := range columns {
		typ := capture.Type{Schema: "pg_catalog", Name: c.typ, SQL: c.typ, Modifier: -1}
		var scale int32
		if _, err := fmt.Sscanf(c.typ, "numeric(10,%d)", &scale); err == nil {
			typ.Name = "numeric"
			typ.Modifier = 10<<16 + scale + 4
		}
		switch c.typ {
		case "state":
			typ.Labels = strings.Split(c.values, "|")
		case "citext":
			typ.Extension = c.typ
		}
		table.Columns = append(table.Columns, capture.Column{Number: i + 2, Name: c.name, Type: typ})
	}
	database := capture.Database{SearchPath: []string{"public"}, Collation: capture.Collation{Provider: "libc", Locale: locale}}
	return &capture.Catalog{Database: database, Tables: []capture.Table{table}}
}

// translated returns a SELECT over the mirror m, with and without its translation.
func translated(t *testing.T, d sqldialect.Dialect, c *capture.Catalog, query string) (with, without string, problems []Problem) {
	parsed, wrong := resolve.Parse(query)
	require.Empty(t, wrong, query)
	result := parsed.Resolve(resolve.Environment{Catalog: c})
	require.Empty(t, result.Problems, query)
	m := resolve.Mirror{Name: "m"}
	for _, column := range c.Tables[0].Columns {
		m.Numbers = append(m.Numbers, column.Number)
		m.Columns = append(m.Columns, column.Name)
	}
	mirrors := map[capture.TableName]resolve.Mirror{c.Tables[0].TableName: m}
	q := Queries(d, &c.Database, []*resolve.Result{result})[0]
	before, _ := result.Rewrite(d, mirrors)
	after, wrong := result.Rewrite(d, mirrors, q.Edits...)
	if wrong != nil && strings.Contains(wrong[0].Text, "too long") {
		q.Problems = append(q.Problems, Problem{Text: wrong[0].Text, Refused: true})
	}
	if q.Problems == nil {
		require.Empty(t, wrong, query)
	}
	return after.SQL, before.SQL, q.Problems
}

// pair is a source and a target with the same rows.
type pair struct {
	*testing.T
	dialect        sqldialect.Dialect
	catalog        *capture.Catalog
	source, target *sql.DB
}

func onTargets(t *testing.T, test func(*pair)) {
	t.Run("sqlite", func(t *testing.T) { test(newPair(t, sqldialect.SQLite, "sqlite://"+t.TempDir()+"/target.db", "C")) })
	if !testrun.Short() {
		t.Run("mysql", func(t *testing.T) { test(newPair(t, sqldialect.MySQL, servers.MariaDB(t).NewDatabase(t), "C.UTF-8")) })
	}
}

func newPair(t *testing.T, d sqldialect.Dialect, target, locale string) *pair {
	open := func(address string) *sql.DB {
		db, err := sqldb.Open(address)
		require.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}
	exec := func(db *sql.DB, statement string) {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
	server := servers.PostgreSQL(t)
	name := fmt.Sprint("source", rand.Uint64())
	admin := open(server.URL("postgres"))
	exec(admin, "CREATE DATABASE "+name+" TEMPLATE template0 LOCALE '"+locale+"'")
	exec(admin, "ALTER DATABASE "+name+" SET timezone = 'UTC'")
	p := &pair{T: t, dialect: d, catalog: catalogWith(locale), source: open(server.URL(name)), target: open(target)}

	table := &p.catalog.Tables[0]
	declared, stored, shown := "id int PRIMARY KEY", "id int PRIMARY KEY", "id"
	var sourceRows, targetRows [40]string
	for i, c := range columns {
		mirror, err := sourcetypes.Target{Dialect: d}.Column(table, &table.Columns[i+1])
		require.NoError(t, err)
		declared += ", " + c.name + " " + c.typ
		stored += ", " + c.name + " " + d.TypeOf(mirror.Type)
		shown += ", " + plain.AsNumber(d, c.name, &mirror.Type) + " AS " + c.name
		values := strings.Split(c.values, "|")
		for row, choice := range rand.New(rand.NewPCG(*seed, uint64(i))).Perm(len(sourceRows)) {
			inSource, inTarget := "NULL", "NULL"
			if choice >= 4 {
				v, err := mirror.Parse([]byte(values[choice%len(values)]))
				require.NoError(t, err)
				inSource = sqldialect.PostgreSQL.QuoteText(values[choice%len(values)])
				inTarget = d.Literal(v, &mirror.Type)
			}
			sourceRows[row] += ", " + inSource
			targetRows[row] += ", " + inTarget
		}
	}
	exec(p.source, "CREATE EXTENSION citext; CREATE TYPE state AS ENUM ('new', 'paid', 'done'); CREATE TABLE t ("+declared+")")
	exec(p.target, "CREATE TABLE mirror ("+stored+")"+d.TableOptions())
	exec(p.target, "CREATE VIEW m AS SELECT "+shown+" FROM mirror")
	for row := range sourceRows {
		exec(p.source, fmt.Sprintf("INSERT INTO t VALUES (%d%s)", row, sourceRows[row]))
		exec(p.target, fmt.Sprintf("INSERT INTO mirror VALUES (%d%s)", row, targetRows[row]))
	}
	return p
}

// rows returns the sorted result of a query in the form of some types of PostgreSQL, by default its own.
func (p *pair) rows(db *sql.DB, query string, types []*sql.ColumnType) (all [][]string, _ []*sql.ColumnType, _ error) {
	rows, err := db.QueryContext(p.Context(), query)
	if err != nil {
		return nil, nil, err
	}
	defer rows.Close()
	if types == nil {
		types, _ = rows.ColumnTypes()
	}
	for rows.Next() {
		var to []any
		for range types {
			to = append(to, new(sql.NullString))
		}
		require.NoError(p, rows.Scan(to...))
		var row []string
		for i, cell := range to {
			row = append(row, normal(*cell.(*sql.NullString), kinds[strings.ToLower(types[i].DatabaseTypeName())]))
		}
		all = append(all, row)
	}
	slices.SortFunc(all, slices.Compare)
	return all, types, rows.Err()
}

func normal(cell sql.NullString, k kind) string {
	switch {
	case !cell.Valid:
		return "null"
	case k == boolean:
		return strings.NewReplacer("true", "1", "false", "0").Replace(cell.String)
	case k == char:
		cell.String = strings.TrimRight(cell.String, " ")
	case oneOf(k, date, timestamp):
		if at, valid := readTime(cell.String, true); valid {
			return at.Format(time.RFC3339Nano)
		}
	case oneOf(k, integer, bigint, numeric, float, single):
		return cell.String
	}
	return strconv.Quote(cell.String)
}

// alike allows for floats.
func alike(want, got string) bool {
	x, errX := strconv.ParseFloat(want, 64)
	y, errY := strconv.ParseFloat(got, 64)
	tolerance := 1e-9 * max(1, math.Abs(x))
	return want == got || errX == nil && errY == nil && math.Abs(x-y) <= tolerance
}

// compare fails if the target has another result than the source. It returns why there is nothing to compare.
func (p *pair) compare(query string) error {
	sql, _, problems := translated(p.T, p.dialect, p.catalog, query)
	if slices.ContainsFunc(problems, func(p Problem) bool { return p.Refused }) {
		return fmt.Errorf("refused: %v", problems)
	}
	want, types, err := p.rows(p.source, query, nil)
	if err != nil {
		return err
	}
	if outOfRange.MatchString(fmt.Sprint(want)) {
		return fmt.Errorf("out of range: %v", want)
	}
	got, _, err := p.rows(p.target, sql, types)
	if err != nil || len(got) != len(want) {
		p.Errorf("%s\n%.500s\nhas %d rows instead of %d: %v", query, sql, len(got), len(want), err)
		return nil
	}
	for i := range want {
		if !slices.EqualFunc(want[i], got[i], alike) {
			p.Errorf("%s\n%.500s\nhas %v instead of %v", query, sql, got[i], want[i])
			break
		}
	}
	if len(sql) > 5000 { // parsing it would take most of the test's time
		return nil
	}
	if tree, err := sqltree.Parse(p.dialect, sql); err != nil || tree.Lacks != nil {
		p.Errorf("%.500s\ncan't be materialized: %v", sql, err)
	}
	return nil
}
