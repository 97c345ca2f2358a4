package sourcetypes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

func TestOtherDatabasesStoreAValueExactlyOrRefuseIt(t *testing.T) {
	t.Parallel()
	cases := []struct{ sql, stored, refused, refusedByMySQL string }{
		{"numeric", "0|-1.50|0.333333333333333333333333333333|12345678901234567890123456789012345", "NaN|Infinity|1e35", ""},
		{"price", "-999999.99|0.01", "NaN", ""},
		{"numeric(20)", "99999999999999999999", "NaN", ""},
		{"numeric(2,-3)", "99000", "", ""},
		{"numeric(2,5)", "0.00099", "", ""},
		{"bigint", "9007199254740993|-9223372036854775808", "", ""},
		{"float8", "0.1|5e-324|1.7976931348623157e308|0.30000000000000004", "NaN", "Infinity|-Infinity"},
		{"real", "0.1|1e-45", "NaN", "Infinity"},
		{"timestamptz", "2026-03-01 10:00:00.000001+02|0001-01-01|9999-12-31 23:59:59.999999", "infinity|-infinity|0044-03-15 BC|12026-01-01", ""},
		{"timestamp", "2026-03-29 02:30", "infinity|0044-03-15 BC", ""},
		{"date", "0001-01-01|1582-10-10|9999-12-31", "infinity|0044-03-15 BC|10000-01-01", ""},
		{"text", "|a |😀|\\|NULL", "", ""},
		{"varchar(3)", "😀😀😀|a  ", "", ""},
		{"char(5)", "ab| a", "", ""},
		{"jsonb", `null|{"a": 0.12345678901234567890123}`, "", ""},
		{"bytea", `\x|\x00ff`, "", ""},
		{"uuid", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", "", ""},
		{"bool", "t|f", "", ""},
		{"interval", "1 mon -2 days", "", ""},
		{"level[]", "{low,NULL}", "", ""},
	}
	s := connect(t, servers.PostgreSQL(t).NewDatabase(t))
	definitions := []string{"id text PRIMARY KEY"}
	for i, c := range cases {
		definitions = append(definitions, fmt.Sprintf("c%d %s", i, c.sql))
	}
	s.exec(ownTypes + "; CREATE TABLE t (" + strings.Join(definitions, ", ") + ")")
	split := func(values string) []string { return strings.FieldsFunc(values, func(r rune) bool { return r == '|' }) }
	for d, address := range map[sqldialect.Dialect]string{sqldialect.SQLite: "sqlite://" + t.TempDir() + "/target.db", sqldialect.MySQL: servers.MariaDB(t).NewDatabase(t)} {
		s.exec("TRUNCATE t")
		m := newMirror(t, d, s.table("t"))
		for i, c := range cases {
			stored, refused := strings.Split(c.stored, "|"), split(c.refused)
			if d == sqldialect.MySQL {
				refused = append(refused, split(c.refusedByMySQL)...)
			} else {
				stored = append(stored, split(c.refusedByMySQL)...)
			}
			for n, value := range stored {
				s.exec(fmt.Sprintf("INSERT INTO t (id, c%d) VALUES ('%[1]d %d', '%s')", i, n, value))
			}
			for _, value := range refused {
				text := s.cells(fmt.Sprintf("SELECT '%s'::%s", value, c.sql))[0][0]
				_, err := m.columns[i+1].Parse(text)
				require.ErrorContains(t, err, fmt.Sprintf(`column "c%d" of table "public.t"`, i), "%s in %s", value, d)
				assert.ErrorContains(t, err, "use PostgreSQL as the target")
			}
		}
		target := newTarget(t, d, address, nil, m)
		require.NoError(t, target.apply(m.changes(s)))
		rows, err := target.db.QueryContext(t.Context(), target.layout.Select(m.View))
		require.NoError(t, err)
		read := 0
		require.NoError(t, tables.EachRow(m.View, rows, func(cells []rules.Value) error {
			read++
			var i int
			_, err := fmt.Sscan(cells[0].Text, &i)
			value := cells[i+1].Format(&m.columns[i+1].Type)
			if cases[i].sql == "bytea" {
				value = `\x` + value
			}
			assert.False(t, cells[i+1].Null)
			query := fmt.Sprintf("SELECT c%d = '%s' FROM t WHERE id = '%s'", i, value, cells[0].Text)
			assert.Equal(t, []string{"(t)"}, s.lines(query), "%s: %s", d, query)
			return err
		}))
		require.NoError(t, rows.Close())
		assert.Len(t, m.rows, read)
		if d == sqldialect.MySQL {
			_, err := m.columns[0].Parse([]byte("a" + strings.Repeat(" ", 720))) // the server would cut the spaces off
			assert.ErrorContains(t, err, "more than 720 characters")
		}
	}
}

func TestTypesWhoseMeaningStaysInTheSourceAreRefused(t *testing.T) {
	t.Parallel()
	s := connect(t, servers.PostgreSQL(t).NewDatabase(t))
	s.exec("CREATE TYPE pair AS (a int, b int); CREATE TABLE t (id int PRIMARY KEY, a money, b regclass, c pair)")
	table := s.table("t")
	for _, name := range []string{"a", "b", "c"} {
		_, err := sourcetypes.Target{Dialect: sqldialect.PostgreSQL, Sink: "reports"}.Column(table, table.Column(name))
		assert.ErrorContains(t, err, fmt.Sprintf(`column %q of table "public.t"`, name))
		assert.ErrorContains(t, err, "leave it out of the views")
	}
}
