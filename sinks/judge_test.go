package sinks

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// Records, expressions and rules are drawn at random. On each database, the sink's tables have the rows
// that PostgreSQL computes from the same JSON in plain SQL. PostgreSQL compares them, too.
func TestTablesAreWhatPostgreSQLComputes(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	for seed := range uint64(testrun.Size(1, 4, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			d := &drawer{Rand: rand.New(rand.NewPCG(seed, 0))}
			judge, err := sqldb.Open(servers.PostgreSQL(t).NewDatabase(t))
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, judge.Close()) })
			log := d.log(t, judge, 1+2*int(1-seed%2), 200)
			var views []drawnView
			file := drawnSource()
			for i := range 20 {
				views = append(views, d.view(fmt.Sprint("t", i)))
				file += views[i].yaml
			}
			onDatabases(t, func(t *testing.T, db string) {
				sink, err := parseUnjudged("drawn.yaml", file, db)
				require.NoError(t, err)
				applyAll(t, sink, log, rand.New(rand.NewPCG(seed, 1)))
				compared := 0
				for _, v := range views {
					rows, err := sink.Rows(t.Context(), v.table)
					require.NoError(t, err)
					require.Empty(t, v.differences(t, judge, rows), "%s\n%s", v.yaml, v.sql)
					compared += len(rows.Rows)
				}
				require.Greater(t, compared, 100)
			})
		})
	}
}

func drawnSource() string {
	file := "sink: drawn\ntarget: sqlite:///nowhere.db\nsource:\n  record:\n    lines: [{ few: int32, price: \"decimal(12,2)\" }]\n"
	for _, f := range drawnFields {
		file += fmt.Sprintf("    %s: %s\n    %[1]s_n: %[2]s?\n", f.name, f.typ)
	}
	return file + "views:\n"
}

// log draws transactions, and gives them to the judge as the tables facts and lines.
func (d *drawer) log(t *testing.T, judge *sql.DB, partitions, n int) [][]waltz.Committed {
	log := make([][]waltz.Committed, partitions)
	var all []map[string]any
	for seq := range n {
		p, data := d.IntN(partitions), d.record()
		log[p] = append(log[p], waltz.Committed{Partition: waltz.Partition(p), ID: waltz.ID(len(log[p])), Stamp: 1, Header: 1, Time: time.Unix(int64(seq), 0), Data: data})
		all = append(all, map[string]any{"seq": seq, "part": p, "data": json.RawMessage(data)})
	}
	columns := "lines jsonb"
	for _, f := range drawnFields {
		columns += fmt.Sprintf(", %s %s, %[1]s_n %[2]s", f.name, f.sql)
	}
	text, err := json.Marshal(all)
	require.NoError(t, err)
	_, err = judge.ExecContext(t.Context(), fmt.Sprintf(`
		CREATE TABLE facts AS SELECT seq, part, d.* FROM jsonb_to_recordset($all$%s$all$) AS t(seq int, part bigint, data jsonb), jsonb_to_record(data) AS d(%s);
		CREATE TABLE lines AS SELECT seq, n, few, price FROM facts AS d (seq, part, list, big, big_n, own_few, few_n, own_price),
			ROWS FROM (jsonb_to_recordset(list) AS (few bigint, price numeric)) WITH ORDINALITY AS l (few, price, n);
		CREATE INDEX ON lines (seq); ANALYZE`, text, columns))
	require.NoError(t, err)
	return log
}

// drawnView is a view of a sink file, and a query with the same rows.
type drawnView struct {
	table, yaml, sql string
	kinds            map[string]string // of the columns
}

var judgedTypes = map[string]string{
	"int": "bigint", "decimal": "numeric", "float": "float8", "text": `text COLLATE "C"`, "bool": "boolean", "date": "date",
	"time": "timestamptz", "uuid": "uuid", "bytes": "text", "json": "jsonb",
}

func (d *drawer) view(table string) drawnView {
	v := drawnView{table: table, kinds: map[string]string{"n": "int"}}
	exclusive, from, order := d.IntN(2) == 0, "facts AS d", "d.seq"
	var values, keys, declared []string
	results, effects := []string{"count(*) AS n"}, map[string][]string{}
	column := func(effect, kind string, x term) string {
		name := fmt.Sprint("c", len(values))
		if v.kinds[name] = kind; kind == "bytes" {
			x.sql = "encode(" + x.sql + ", 'hex')"
		}
		if kind == "uuid" && effect == "key" { // as lint says
			declared = append(declared, name+": uuid")
		}
		if kind == "decimal" && !strings.HasPrefix(x.cel, "d.") && (effect == "key" || strings.HasPrefix(effect, "set")) {
			x.cel = "decimal(" + x.cel + ")" // as lint says: else a choice between two decimals is a text
		}
		values, effects[effect] = append(values, x.sql+" AS "+name), append(effects[effect], fmt.Sprintf("%s: %q", name, x.cel))
		return name
	}
	if exclusive {
		keys = append(keys, column("key", "int", term{cel: "tx.partition", sql: "d.part"}))
	}
	d.inLine = false
	when, deletes := oneOf(d, same("true"), d.term("bool", 2)), same("false")
	if exclusive && d.IntN(2) == 0 {
		deletes = of("d.few > 4 && %s", "d.few > 4 AND %s", d.term("bool", 2))
	} else if d.inLine = d.IntN(3) == 0; d.inLine {
		from, order = "facts AS d JOIN lines AS l USING (seq)", "d.seq * 10 + l.n"
	}
	for range 1 + d.IntN(2) {
		kind := oneOf(d, "int", "decimal", "text", "bool", "date", "time", "uuid", "bytes")
		keys = append(keys, column("key", kind, same("coalesce(%s, %s)", d.term(kind, d.IntN(2)), d.field(kind, false)).digits(0, 0)))
	}
	for range 10 {
		effect := oneOf(d, "add", "min", "max", "set", "set", "set_once")
		if !exclusive {
			effect = oneOf(d, "add", "min", "max")
		}
		kind := oneOf(d, "int", "decimal", "decimal", "float", "text", "date", "time")
		merge := effect + "(%s)"
		switch effect {
		case "add":
			kind, merge = oneOf(d, "int", "decimal"), "coalesce(sum(%s), 0)"
		case "set":
			kind, merge = oneOf(d, kind, "bool", oneOf(d, "uuid", "bytes", "json")), "(array_agg(%s ORDER BY seq DESC))[1]"
		case "set_once":
			merge = "(array_agg(%s ORDER BY seq))[1]"
		}
		name := column(effect, kind, d.term(kind, d.IntN(4)))
		results = append(results, fmt.Sprintf(merge+" AS %[1]s", name))
	}

	v.yaml = fmt.Sprintf("  - table: %s\n    columns: { %s }\n    key: { %s }\n", table, strings.Join(declared, ", "), strings.Join(effects["key"], ", "))
	if exclusive {
		v.yaml += "    partitions: exclusive\n"
	} else if d.IntN(3) == 0 {
		v.yaml += "    partitions: shared\n"
	}
	v.yaml += "    rules:\n"
	if deletes.cel != "(false)" {
		v.yaml += fmt.Sprintf("      - { when: %q, delete: true, missing: ignore }\n", deletes.cel)
	}
	v.yaml += fmt.Sprintf("      - when: %q\n        count: n\n", when.cel)
	if d.inLine {
		v.yaml += "        each: { l: d.lines }\n"
	}
	for _, effect := range []string{"add", "min", "max", "set", "set_once"} {
		if effects[effect] != nil {
			v.yaml += fmt.Sprintf("        %s: { %s }\n", effect, strings.Join(effects[effect], ", "))
		}
	}
	key := strings.Join(keys, ", ")
	v.sql = fmt.Sprintf(`
		WITH changes AS (SELECT %s AS seq, %s IS TRUE AS deletes, %s FROM %s WHERE %[2]s OR %[5]s),
		kept AS (SELECT *, bool_or(deletes) OVER (PARTITION BY %[6]s ORDER BY seq DESC) AS deleted FROM changes)
		SELECT %[6]s, %[7]s FROM kept WHERE NOT deleted GROUP BY %[6]s`,
		order, deletes.sql, strings.Join(values, ", "), from, when.sql, key, strings.Join(results, ", "))
	return v
}

// differences returns some rows that only the sink or only the judge has.
func (v drawnView) differences(t *testing.T, judge *sql.DB, got *Rows) string {
	texts := [][]*string{}
	for _, row := range got.Rows {
		cells := make([]*string, len(row))
		for i, c := range row {
			if !c.Null {
				cells[i] = &c.Text
			}
		}
		texts = append(texts, cells)
	}
	rows, err := json.Marshal(texts)
	require.NoError(t, err)
	require.Len(t, got.Columns, len(v.kinds))
	var typed []string
	for i, name := range got.Columns {
		typed = append(typed, fmt.Sprintf("(value->>%d)::%s AS %s", i, judgedTypes[v.kinds[name]], name))
	}
	var found string
	require.NoError(t, judge.QueryRowContext(t.Context(), fmt.Sprintf(`
		WITH judge AS (SELECT %s FROM (%s) AS q), sink AS (SELECT %s FROM jsonb_array_elements($1::text::jsonb))
		SELECT coalesce(string_agg(line, E'\n'), '') FROM (
			SELECT to_json(a) || ' judge' AS line FROM (TABLE judge EXCEPT ALL TABLE sink) AS a UNION ALL
			SELECT to_json(b) || ' sink' FROM (TABLE sink EXCEPT ALL TABLE judge) AS b ORDER BY 1 LIMIT 4) AS some_rows`,
		strings.Join(got.Columns, ", "), v.sql, strings.Join(typed, ", ")), string(rows)).Scan(&found), v.sql)
	return found
}
