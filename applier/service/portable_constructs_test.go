package service_test

import (
	"cmp"
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"math/big"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/sqltext"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// specimen has a column of each type that the translation tells apart.
type specimen struct {
	ID     int64 `waltz:"key"`
	Name   string
	Tag    *string
	Title  string `waltz:"human"`
	Units  int32
	Weight float64
	Total  string  `waltz:"type=decimal(12,2)"`
	Rate   *string `waltz:"type=decimal(30,4)"`
	Points string  `waltz:"type=decimal(10,0)"`
	Due    time.Time
	Paid   *time.Time
	Day    time.Time `waltz:"type=date"`
}

// withSpecimens returns an instance whose table s has decimals that sort differently as text, or are equal as floats.
func withSpecimens(t *testing.T, system string) *running {
	s := newSite(t, system, 1)
	if system == "postgresql" {
		name := s.sql("SELECT current_database()")[0] + "_unicode"
		s.execAll("CREATE DATABASE "+name+" TEMPLATE template0 LOCALE 'C.UTF-8'", "ALTER DATABASE "+name+" SET timezone = 'UTC'")
		s.Database = postgres.At(servers.PostgreSQL(t).URL(name))
	}

	table := service.NewTable[int64, specimen]("s")
	r := s.start(service.Apply("collected", func(w *service.Writes, e specimen) { table.Put(w, e.ID, e) }, table))
	today := noon.Truncate(24 * time.Hour)
	tomorrow := today.AddDate(0, 0, 1)
	r.put(
		specimen{1, "Hello", new("World"), "Über", 7, 9.25, "9.50", new("10"), "7", noon, new(tomorrow), today},
		specimen{2, "100%", nil, "Привет", 2, 100, "10", nil, "10", tomorrow.Add(-time.Microsecond), nil, today},
		specimen{3, "a_3", new(""), "uber", 2, -0.75, "-2.55", new("12345678901234567890.0001"), "-3", tomorrow, new(noon), tomorrow},
		specimen{4, "hello ", new("x"), "Straße", 3, 0, "1234567.89", new("9.5"), "100", noon.Add(time.Second / 2), new(noon), tomorrow},
	)
	return r
}

// systemSet is a set of database systems.
type systemSet int

const (
	inPostgreSQL systemSet = 1 << iota
	inSQLite
	inMariaDB
	inMySQL

	inBothMySQLs = inMariaDB | inMySQL
	butSQLite    = inPostgreSQL | inBothMySQLs
	butMySQLs    = inPostgreSQL | inSQLite
	butPostgres  = inSQLite | inBothMySQLs
)

// construct is a use of SQL. Each database must give the rows of PostgreSQL without a warning, except as noted.
type construct struct {
	sql   string // a query with one column, or an expression on a row of s
	args  []any
	means string    // the same for PostgreSQL, if sql fails there
	fails systemSet // these return an error
	warns systemSet // these keep another meaning, and warn once
}

var constructs = []construct{
	// Searches.
	{sql: "name ILIKE '%' || $1 || '%'", args: []any{"ELL"}},
	{sql: "name NOT ILIKE ?||'%' AND id > ?", args: []any{"h", 2}},
	{sql: "name || tag ILIKE $1", args: []any{"%O%"}},
	{sql: "(name || ' ' || coalesce(tag || '!', '')) ILIKE ('%' || lower('D' || '!'))"},
	{sql: "name ILIKE '%' || $1", args: []any{nil}},
	{sql: "name ILIKE '%' || '!%' ESCAPE '!'"},
	{sql: "name ILIKE '%' || $1 || '%'", args: []any{`\_`}},
	{sql: "name ILIKE 'hel' || 'lo' OR tag || name ILIKE 'A%'"},
	{sql: "name ILIKE (SELECT min(o.name || '%') FROM s o WHERE o.name || '' ILIKE 'h%')"},
	{sql: "CASE WHEN total > 9.6 THEN name || 'x' ELSE tag END || 'y' ILIKE '%XY'"},
	{sql: "name || total || units ILIKE '%O9.507'"},
	{sql: "title || name ILIKE '%RHE%'"},
	{sql: "name ILIKE '%' || (units + 1)"},
	{sql: "name ILIKE '%' || units + 1", fails: butPostgres},
	{sql: "trim(BOTH 'x' FROM concat(name, 'x')) ILIKE 'hello '", fails: inSQLite},
	{sql: "(id = 1) = (name ILIKE 'h%')"},
	{sql: "trim(BOTH 'x' FROM name || tag) ILIKE 'hello '", fails: butPostgres},
	{sql: "(id = 1) = name ILIKE 'h%'", fails: butPostgres},
	{sql: "title || title ILIKE '%' || $1 || '%'", args: []any{"RÜB"}, warns: inBothMySQLs},
	{sql: "title ILIKE 'über'", warns: inBothMySQLs},
	{sql: "lower(title)"},
	{sql: "upper(title)"},
	{sql: "name || tag", warns: inBothMySQLs},
	{sql: "concat(name, '||')"},
	{sql: "name || units * 2", warns: butPostgres},
	{sql: "name LIKE '1%' AND total > 9"},
	{sql: "name GLOB '1*' AND total > 9", means: "id = 2", fails: butSQLite},
	{sql: "name REGEXP '^1' AND name RLIKE '0'", means: "id = 2", fails: butMySQLs},
	{sql: "name MATCH 'a'", means: "id", fails: inPostgreSQL | butPostgres},
	{sql: "name COLLATE nocase = 'HELLO' AND total < 10", means: "id = 1", fails: butSQLite},

	// Comparisons and logic.
	{sql: "total = $1 OR rate = $2", args: []any{"9.5", "12345678901234567890.0002"}},
	{sql: "total <> 10 AND rate != 9.50"},
	{sql: "total < rate"},
	{sql: "total <= points"},
	{sql: "total > weight"},
	{sql: "NOT points >= 7.5"},
	{sql: "total == 9.5", means: "total = 9.5", fails: butSQLite},
	{sql: "rate <=> '9.5'", means: "id = 4", fails: butMySQLs},
	{sql: "rate IS NOT DISTINCT FROM 9.5", fails: inBothMySQLs},
	{sql: "rate + 1 IS NULL"},
	{sql: "rate ISNULL OR nullif(total, 9.5) NOTNULL", fails: inBothMySQLs},
	{sql: "(rate > 9.6) IS TRUE OR (total > 9.6) IS FALSE"},
	{sql: "(rate > 9.6) IS UNKNOWN", fails: inSQLite},
	{sql: "total > 9.6 XOR !(id = 2) && id > 1", means: "id IN (2, 3)", fails: butMySQLs},
	{sql: "total NOT BETWEEN 9 AND rate"},
	{sql: "total IN (9.5, $1, NULL)", args: []any{10}},
	{sql: "total IN (SELECT rate FROM s)"},
	{sql: "(total, due) > (9.5, $1)", args: []any{noon}},
	{sql: "EXISTS (SELECT 1 FROM s o WHERE o.rate = s.total)"},
	{sql: "$1 = ANY (SELECT rate FROM s) OR total < SOME (SELECT points FROM s)", args: []any{"12345678901234567890.0002"}, fails: inSQLite},
	{sql: "$1 > ALL (SELECT due FROM s)", args: []any{"2030-01-03T00:30:00+01:00"}, fails: inSQLite},

	// Arithmetic.
	{sql: "+rate + 0.1 - -total * $1", args: []any{"1.19"}},
	{sql: "round(total / 3, 2) + points / 4"},
	{sql: "total % 4 + mod(rate, 0.3)"},
	{sql: "total DIV 4 + total MOD 4", means: "div(total, 4) + total % 4", fails: butMySQLs},
	{sql: "points * weight"},
	{sql: "units / 2", warns: inBothMySQLs},
	{sql: "floor(units * 1.0 / 2)"},
	{sql: "power(units, 2)"},
	{sql: "total + id / 2", warns: inBothMySQLs},
	{sql: "total + units * 0.1"},
	{sql: "((units & 6) | (id << 3)) >> 1"},
	{sql: "~units & 7"},
	{sql: "units ^ 2", fails: inSQLite, warns: inBothMySQLs},
	{sql: "abs(-rate)"},
	{sql: "round(total) + round(total, 1) + round(points, -1)"},
	{sql: "trunc(total, 1)", fails: inBothMySQLs},
	{sql: "floor(total) + ceil(rate) + ceiling(total)"},
	{sql: "floor(weight) < total"},

	// Choices.
	{sql: "CASE total WHEN 9.5 THEN rate WHEN 10 THEN 0.1 ELSE points END * 3"},
	{sql: "coalesce(rate, $1) > 9.6", args: []any{"10"}},
	{sql: "coalesce(paid, day)"},
	{sql: "ifnull(rate, 0.1) * 3", means: "coalesce(rate, 0.1) * 3", fails: inPostgreSQL},
	{sql: "if(id > 0, rate, 0) > 9.6", means: "rate > 9.6", fails: inPostgreSQL},
	{sql: "iif(id > 0, rate, 0) > 9.6", means: "rate > 9.6", fails: butSQLite},
	{sql: "nullif(rate, 9.5)"},
	{sql: "nullif(paid, $1)", args: []any{noon}},
	{sql: "least(total, rate)", fails: inSQLite, warns: inBothMySQLs},
	{sql: "greatest(due, paid)", fails: inSQLite, warns: inBothMySQLs},
	{sql: "greatest(total, 9.6, coalesce(rate, 0))", fails: inSQLite},
	{sql: "max(total, points)", means: "greatest(total, points)", fails: butSQLite},

	// Casts and times.
	{sql: "CAST(total AS decimal(12,1)) + CAST(total AS decimal(12))"},
	{sql: "units * CAST($1 AS decimal(12,4))", args: []any{"0.1"}},
	{sql: "CAST(total AS decimal)", warns: inBothMySQLs},
	{sql: "CAST(rate AS numeric) + 1", fails: inBothMySQLs},
	{sql: "CAST(total AS real) > 9.6", fails: inMariaDB},
	{sql: "CAST(total AS float)", warns: inBothMySQLs},
	{sql: "CAST(total AS double)", means: "total", fails: inPostgreSQL},
	{sql: "CAST(due AS date)"},
	{sql: "CAST(day AS timestamp) = due", fails: inBothMySQLs},
	{sql: "CAST($1 AS timestamptz) = due", args: []any{"2030-01-02T13:00:00+01:00"}, fails: inBothMySQLs},
	{sql: "CAST(due AS datetime(6))", means: "due", fails: inPostgreSQL},
	{sql: "CAST(due AS datetime)", means: "due", fails: inPostgreSQL, warns: inBothMySQLs},
	{sql: "date(due)"},
	{sql: "date(paid) = $1", args: []any{noon}},
	{sql: "day < due"},
	{sql: "due > '2030-01-02T13:00:00+01:00'"},
	{sql: "day = DATE '2030-01-02' AND due > TIMESTAMP '2030-01-02 12:00:00'", fails: inSQLite},
	{sql: "current_date > $1", args: []any{time.Unix(0, 0)}},
	{sql: "due + INTERVAL '1' DAY", fails: inSQLite},
	{sql: "day + 1", fails: butPostgres},
	{sql: "day + 0", warns: butPostgres},
	{sql: "json_quote(points * 2) -> '$' ->> '$'", means: "points * 2", fails: butSQLite},

	// Aggregates and windows.
	{sql: "SELECT sum(ALL rate) + round(avg(total), 2) FROM s"},
	{sql: "SELECT max(total) - min(rate) FROM s"},
	{sql: "SELECT max(paid) FROM s"},
	{sql: "SELECT sum(total) FROM s WHERE id < 0"},
	{sql: "SELECT count(DISTINCT CASE WHEN id = 1 THEN rate ELSE total END) FROM s"},
	{sql: "SELECT sum(total) FILTER (WHERE total > 9.6) FROM s", fails: inBothMySQLs},
	{sql: "SELECT string_agg(name, ',' ORDER BY total) FROM s", fails: inBothMySQLs},
	{sql: "SELECT sum(total) FROM s GROUP BY day HAVING sum(total) > 2 ORDER BY 1"},
	{sql: "lag(rate) OVER (ORDER BY total) + 1"},
	{sql: "lead(total, 1, 0.1) OVER (ORDER BY due) * 3", fails: inMariaDB},
	{sql: "first_value(total) OVER (PARTITION BY day ORDER BY total) < 10"},
	{sql: "last_value(rate) OVER (ORDER BY total ROWS 1 PRECEDING) + 1"},
	{sql: "SELECT nth_value(total, 2) OVER w < 10 FROM s WINDOW w AS (ORDER BY total) ORDER BY id"},
	{sql: "sum(total) OVER (ORDER BY total RANGE 1 PRECEDING)", fails: inSQLite},
	{sql: "sum(total) OVER (ORDER BY total GROUPS 1 PRECEDING)", fails: inBothMySQLs},

	// Clauses.
	{sql: "SELECT DISTINCT total FROM s ORDER BY total LIMIT ? OFFSET ?;", args: []any{2, 1}},
	{sql: "SELECT total FROM s UNION SELECT rate FROM s WHERE id <> 2 ORDER BY 1"},
	{sql: "SELECT day FROM s UNION SELECT due FROM s ORDER BY 1"},
	{sql: "SELECT total FROM s INTERSECT SELECT rate FROM s ORDER BY 1"},
	{sql: "SELECT total FROM s EXCEPT SELECT points FROM s ORDER BY 1"},
	{sql: "SELECT * FROM (SELECT total FROM s) a UNION SELECT * FROM (SELECT points FROM s) b ORDER BY 1", warns: inSQLite},
	{sql: "SELECT total FROM (SELECT * FROM s UNION SELECT * FROM (SELECT * FROM s) a) b ORDER BY 1"},
	{sql: "WITH RECURSIVE r (n) AS (SELECT min(total) FROM s UNION ALL SELECT n + 4.1 FROM r WHERE n < 10) SELECT n FROM r ORDER BY n"},
	{sql: "WITH v (n) AS (VALUES (9.5), (10)) SELECT id FROM s, v WHERE total = n ORDER BY id", fails: inMySQL},
	{sql: "SELECT o.id FROM s INNER JOIN s o ON o.rate = s.total ORDER BY s.total"},
	{sql: "SELECT o.id FROM s LEFT OUTER JOIN s o ON o.rate = s.total ORDER BY s.total"},
	{sql: "SELECT s.id FROM s RIGHT JOIN s o ON o.rate = s.total ORDER BY o.total"},
	{sql: "SELECT count(*) FROM s FULL JOIN s o ON o.rate = s.total", fails: inBothMySQLs},
	{sql: "SELECT count(*) FROM s CROSS JOIN s o WHERE s.total < o.rate"},
	{sql: "SELECT s.id FROM s JOIN s o USING (total) ORDER BY total"},
	{sql: "SELECT id FROM s JOIN (SELECT rate AS total FROM s) o USING (total) ORDER BY id", warns: inSQLite},
	{sql: "SELECT id FROM s NATURAL JOIN (SELECT day AS due FROM s) o ORDER BY id", warns: inSQLite},
	{sql: "SELECT id FROM main.s NOT INDEXED WHERE s.total = 9.5", means: "SELECT 1", fails: butSQLite},
	{sql: "SELECT s.id FROM s USE INDEX () IGNORE INDEX (PRIMARY), s o FORCE INDEX (PRIMARY) WHERE s.total = '9.5' AND o.id = 1", means: "SELECT 1", fails: butMySQLs},

	// Question marks that PostgreSQL must not take for operators.
	{sql: "SELECT id FROM s ORDER BY total FETCH FIRST ? ROWS ONLY", args: []any{2}, fails: inSQLite | inMySQL},
	{sql: "SELECT id FROM s ORDER BY total FETCH NEXT ? ROWS ONLY", args: []any{2}, fails: inSQLite | inMySQL},
	{sql: "trim(LEADING ? FROM trim(TRAILING ? FROM name))", args: []any{"H", "o"}, fails: inSQLite},
	{sql: "overlay(name PLACING ? FROM ? FOR ?) SIMILAR TO ?", args: []any{"a", 1, 2, "al%"}, fails: butPostgres},
	{sql: "due AT TIME ZONE ? BETWEEN SYMMETRIC ? AND day", args: []any{"UTC", noon}, fails: butPostgres},
	{sql: "concat(VARIADIC ?::text[]) = (ARRAY[name])[@ id]", args: []any{"{Hel,lo}"}, fails: butPostgres},
}

// valuesOf runs the SQL of a construct. Equal numbers, truth values and times get the same text.
func (r *running) valuesOf(sql string, args ...any) (all []string, _ error) {
	if !strings.HasPrefix(sql, "SELECT") && !strings.HasPrefix(sql, "WITH") {
		sql = "SELECT " + sql + " FROM s ORDER BY id"
	}
	err := r.Read(r.t.Context(), func(ctx context.Context, v service.View) error {
		rows, err := v.Query(ctx, sql, args...)
		if err == nil {
			all, err = linesOf(rows, 1)
		}
		return err
	})

	for i, text := range all {
		all[i] = cmp.Or(map[string]string{"true": "1", "false": "0"}[text], text)
		if n, is := new(big.Rat).SetString(text); is {
			all[i] = n.RatString()
		} else if at, is := sqltext.ParseTime(text); is {
			all[i] = at.UTC().Format(time.RFC3339Nano)
		}
	}
	return all, err
}

func TestEachConstructGivesTheSameRowsOrAnErrorOrAWarning(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnMySQLInCI, testrun.OnPostgreSQL)
	judge := withSpecimens(t, "postgresql")
	members := map[string]systemSet{"postgresql": inPostgreSQL, "sqlite": inSQLite, "mariadb": inMariaDB}
	if dbtest.IsMySQL() {
		members["mariadb"] = inMySQL
	}

	for _, system := range dbtest.Systems() {
		r := judge
		if system != "postgresql" {
			r = withSpecimens(t, system)
		}
		warnings := func() int { return strings.Count(r.logged(), "other rows than on PostgreSQL") }

		for _, c := range constructs {
			about := system + ": " + c.sql
			want, err := judge.valuesOf(cmp.Or(c.means, c.sql), c.args...)
			if !assert.NoError(t, err, about) {
				continue
			}
			before := warnings()

			got, err := r.valuesOf(c.sql, c.args...)

			switch {
			case c.fails&members[system] != 0:
				assert.Error(t, err, "%s gives %v", about, got)
			case !assert.NoError(t, err, about):
			case c.warns&members[system] != 0:
				again, _ := r.valuesOf(c.sql+" /* again */", c.args...)
				assert.Equal(t, got, again, about)
				assert.NotEqual(t, want, got, about)
				assert.Equal(t, before+1, warnings(), about)
			default:
				assert.Equal(t, want, got, about)
				assert.Equal(t, before, warnings(), about)
			}
		}
	}
}

func TestEachWordOfTheTranslationHasAConstruct(t *testing.T) {
	used := map[string]bool{}
	for _, c := range constructs {
		for _, d := range []sqldialect.Dialect{sqldialect.PostgreSQL, sqldialect.MySQL} {
			for _, word := range sqllex.Scan(d, c.sql) {
				used[strings.ToLower(word.Text)] = true
			}
		}
	}

	words := translatedWords(t)

	require.Subset(t, words, []string{"ilike", "||", "coalesce", "timestamptz", "union"})
	require.Empty(t, slices.DeleteFunc(words, func(word string) bool { return used[word] }), "add constructs with these words")
}

// translatedWords returns the keywords, operators, functions and types that package portable looks for.
// Its lists are the cases of its switches, and the arguments of the methods that match tokens.
func translatedWords(t *testing.T) (words []string) {
	files, err := filepath.Glob("internal/deciding/portable/*.go")
	require.NoError(t, err)

	var listed []ast.Expr
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.CaseClause:
				listed = append(listed, node.List...)
			case *ast.CallExpr:
				if method, is := node.Fun.(*ast.SelectorExpr); is && slices.Contains([]string{"is", "take", "find"}, method.Sel.Name) {
					listed = append(listed, node.Args...)
				}
			}
		}
	}

	for _, e := range listed {
		if literal, is := e.(*ast.BasicLit); is && literal.Kind == token.STRING {
			word, _ := strconv.Unquote(literal.Value)
			words = append(words, word)
		}
	}
	return words
}
