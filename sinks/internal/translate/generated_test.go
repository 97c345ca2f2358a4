package translate

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const nestedDefault = 100

var (
	seed   = flag.Uint64("seed", 1, "of the rows and the generated expressions")
	nested = flag.Int("nested", nestedDefault, "the number of nested expressions for each target; with more, each row is also tried for all its types")
)

// outOfRange finds numbers that a float can't hold, and years that a target can't store.
var outOfRange = regexp.MustCompile(`[ \["-]\d{16}|e\+|\d{5}-\d\d-|[ "]-?0\d{3}-|BC`)

// leaves are the operands by kind. Those before the first ; are no constants.
var leaves = map[kind]string{
	integer: "n|id;0|2|(-3)|'7'::int", bigint: "big;4::bigint", numeric: "price|whole|amount;0.3|1.0|(-0.5)|100.00", float: "f;0.5::float8", single: "r",
	boolean: "yes;true|'f'::bool", text: `s;'a'|'A'|''|'é'|'a '`, char: "code", "string": "s|n|price|day|status|u|opens;'x'",
	date:      "day;date '2026-03-01'|'2024-2-29'::date",
	timestamp: "at|wall;timestamp '2026-03-01'|timestamp '2026-01-31 10:00'|'2026-03-01 01:00+01'::timestamptz|'2026-01-31 10:00+01'::timestamp",
	"time":    "opens;time '9:00'", "uuid": "u;'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::uuid", "bytea": "data", enum: "status", citext: "mail", other: "doc",
	seconds:  "interval '1 day'|interval '-90 minutes'|'2 weeks 1s'::interval|interval '36' hour",
	months:   "interval '1 month'|interval '-1 year'|interval '13' month",
	interval: "spent;interval '90 min'", "1": "1", "2": "2", "letter": "'a'|' '", "format": "'YYYY-MM'|'Mon yyyy'|'DD.MM.YYYY HH24:MI:SS'",
	duration: "(at - wall)|spent;interval '1 day'", unrounded: "f::numeric", "digits": "0|1|2", "positive": "1|2|5",
	"pattern": `'a%'|'A_'|'a\%'|'%\\%'|'[a]*'|'É'|'a\_b'`, "caseless": "'_'|'1%'|'%é'|'% '",
}

// forms are the calls that are not written as functions or infix operators.
var forms = map[string]string{
	"between": "(%s BETWEEN %s AND %s)", "in": "(%s IN (%s, %s))", "is_null": "(%s IS NULL)", "is_true": "(%s IS NOT TRUE)",
	"case": "CASE WHEN yes THEN %s WHEN n > 0 THEN %s END", "extract": "extract(%s FROM %s)", "timezone": "(%[2]s AT TIME ZONE %[1]s)",
	"/": "(%s / nullif(%s, 0))", "%": "(%s %% nullif(%s, 0))", "mod": "mod(%s, nullif(%s, 0))", "implicit": "%s",
	"sqrt": "sqrt(abs(%s))", "ln": "ln(abs(%s) + 1)", "exp": "exp(least(%s, 5))",
	"^": "((abs(%s) + 1) ^ least(%s, 2))", "power": "power(abs(%s) + 1, least(%s, 2))", "pow": "pow(abs(%s) + 1, least(%s, 2))",
	"position": "position(%[2]s IN %[1]s)", "string_agg": "string_agg(%s, %s ORDER BY id)",
}

var infix = regexp.MustCompile(`^(\W+|and|or|is_.*|.*like)$`)

// uses are the places where a SELECT compares a value without an operator.
var uses = []string{
	"SELECT id, %s AS x FROM t",
	"SELECT id, %s AS x FROM t",
	"SELECT min(id), count(*) FROM (SELECT id, %s AS x FROM t) a GROUP BY x",
	"SELECT count(DISTINCT %s) FROM t",
	"SELECT id, %s AS x FROM t ORDER BY 2 DESC, id LIMIT 9",
	"SELECT id, rank() OVER (ORDER BY %s) FROM t",
	"WITH a AS (SELECT %s AS x FROM t) SELECT count(*) FROM a JOIN a b USING (x)",
	"SELECT count(*) FROM (SELECT %s AS x FROM t EXCEPT SELECT %[1]s FROM t WHERE yes) a",
}

type generator struct {
	*rand.Rand
	rules   []rule
	sizes   map[row]int     // the number of rules
	scalars map[kind][]rule // by their result
}

func pick[T any](g generator, all []T) T { return all[g.IntN(len(all))] }

// rule picks a rule, with the same chance for each row of the table.
func (g generator) rule(among []rule) rule {
	for {
		if r := pick(g, among); g.IntN(g.sizes[r.row]) == 0 {
			return r
		}
	}
}

func (g generator) operand(k kind, depth int, constant bool) string {
	if k[0] == '\'' {
		return strings.ToUpper(string(k))
	}
	fitting := g.scalars[k]
	if depth > 0 && len(fitting) > 0 && g.IntN(4) > 0 {
		return g.call(g.rule(fitting), depth-1)
	}
	variables, constants, _ := strings.Cut(leaves[k], ";")
	if constant && constants != "" {
		variables = constants
	}
	return pick(g, strings.Split(variables, "|"))
}

func (g generator) call(r rule, depth int) string {
	if oneOf(r.result, seconds, months) || r.result == date && len(r.params) > 1 { // or the years would leave their range
		depth = 0
	}
	params := r.params
	if r.repeated && (params[0] != duration || r.name == "between") {
		params = append(slices.Clone(params), params[len(params)-1])
	}
	var args []string
	var values []any
	for i, k := range params {
		args = append(args, g.operand(k, depth, i > 0 && g.IntN(3) == 0))
		values = append(values, args[i])
	}
	switch {
	case forms[r.name] != "":
		return fmt.Sprintf(forms[r.name], values...)
	case r.name == "::numeric" && len(args) == 2:
		return fmt.Sprintf("CAST(%s AS numeric(20, %s))", values...)
	case strings.HasPrefix(r.name, "::") && params[0] == text && r.result != text:
		return "abs(n % 2)::text" + r.name
	case strings.HasPrefix(r.name, "::"):
		return "(" + args[0] + ")" + r.name
	case infix.MatchString(r.name) && len(args) > 1:
		return "(" + strings.Join(args, " "+strings.ReplaceAll(r.name, "_", " ")+" ") + ")"
	case r.name == "count" && args == nil:
		args = []string{"*"}
	case infix.MatchString(r.name), r.name == "not":
		return "(" + r.name + " " + args[0] + ")"
	}
	return r.name + "(" + strings.Join(args, ", ") + ")"
}

// query returns a SELECT whose outermost call follows a rule.
func (g generator) query(r rule, depth int, use string) string {
	x := g.call(r, depth)
	switch {
	case r.traits.has(window):
		x += " OVER (PARTITION BY yes ORDER BY n DESC, id)"
		use = uses[0]
	case r.traits.has(aggregate):
		x += pick(g, []string{"", " FILTER (WHERE n > 0)"})
		use = "SELECT min(id), %s AS x FROM t GROUP BY status"
	}
	switch r.result {
	case duration:
		x += " < spent"
	case seconds, months:
		x = "at + " + x
	case unrounded:
		x = "round(" + x + ", 1)"
	}
	return fmt.Sprintf(use, x)
}

// Each row of the table is compared with the source alone, and then some are nested at random.
func TestTargetsAgreeWithTheSource(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL, testrun.OnMySQL)
	onTargets(t, func(p *pair) {
		for _, query := range reports {
			assert.NoError(p, p.compare(query), query)
		}
		for x, reason := range failures {
			sql, _, _ := translated(p.T, p.dialect, p.catalog, "SELECT "+x+" FROM t")
			_, _, err := p.rows(p.target, sql, nil)
			assert.ErrorContains(p, err, reason, x)
		}
		g := generator{Rand: rand.New(rand.NewPCG(*seed, 0)), sizes: map[row]int{}, scalars: map[kind][]rule{}}
		for _, name := range slices.Sorted(maps.Keys(table)) {
			for _, r := range table[name] {
				present := r.params == nil && !r.traits.has(aggregate|window)
				if !present && (r.mysql != none || p.dialect != sqldialect.MySQL) {
					g.rules = append(g.rules, r)
				}
			}
		}
		for _, r := range g.rules {
			g.sizes[r.row]++
			if !r.traits.has(aggregate | window) {
				g.scalars[r.result] = append(g.scalars[r.result], r)
			}
		}
		covered := map[row]bool{}
		for _, r := range g.rules {
			for try := 0; try == 0 && *nested > nestedDefault || try < 20 && !covered[r.row]; try++ {
				covered[r.row] = p.compare(g.query(r, 0, uses[0])) == nil || covered[r.row]
			}
		}
		for r, compared := range covered {
			assert.True(p, compared, "no expression was compared for %v", r)
		}
		compared := 0
		for range *nested {
			if p.compare(g.query(g.rule(g.rules), 1+g.IntN(2), pick(g, uses))) == nil {
				compared++
			}
		}
		p.Logf("%d rules, and %d of %d nested expressions", len(g.rules), compared, *nested)
		assert.GreaterOrEqual(p, compared, *nested/2)
	})
}
