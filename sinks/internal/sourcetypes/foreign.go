package sourcetypes

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/pgtree"
)

// This file refuses the SELECTs that SQLite or MySQL would accept with another meaning. They can't say what
// PostgreSQL means, so the source compiles each SELECT, as a temporary view in a transaction that is rolled back.

const (
	numericType = 1700
	orPostgres  = ", or use PostgreSQL as the target"
)

var (
	integerTypes   = []pgtree.OID{20, 21, 23}
	timestampTypes = []pgtree.OID{1114, 1184}

	ordering = strings.Fields("< <= > >= min max greatest least")

	timeLiteral = regexp.MustCompile(`^'\d+-\d+-\d+[ Tt]`)
	mysqlTime   = regexp.MustCompile(`^'[\d-]+[ T][\d:.]+'$`)
	sqliteTime  = regexp.MustCompile(`^'\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z'$`)
)

// unorderedQuery lists the types whose order is not that of their text: enums, arrays, addresses, intervals and ranges.
const unorderedQuery = `SELECT json_object_agg(oid, format_type(oid, NULL)) FROM pg_type WHERE typcategory IN ('E', 'A', 'I', 'T', 'R')`

// foreign has the state of a check for SQLite or MySQL. Its trial is in the source.
type foreign struct {
	checker
	target    sqldialect.Dialect
	unordered map[pgtree.OID]string // with their names
}

func (t Target) checkForeign(ctx context.Context, source *pgx.Conn, views Views) ([]Problem, error) {
	if source == nil {
		const text = "only the source can tell whether the SELECTs mean the same in %s: write source.postgres in the file, or give --postgres"
		return []Problem{{Offset: -1, Text: fmt.Sprintf(text, t.Dialect)}}, nil
	}
	db := stdlib.OpenDB(*source.Config())
	defer func() { _ = db.Close() }() // nothing was committed
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("check the views in the source: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // nothing is to stay
	f := &foreign{target: t.Dialect}
	f.Views = views
	f.trial = trial{tx: tx, Target: Target{Dialect: postgres, Sink: rand.Text()}}
	if err := f.checkAll(ctx); err != nil {
		return nil, fmt.Errorf("check the views in the source: %w", err)
	}
	return f.problems, nil
}

func (f *foreign) checkAll(ctx context.Context) error {
	path := strings.Join(append([]string{"pg_temp"}, postgres.QuoteAll(f.Database.SearchPath)...), ", ")
	if _, err := f.tx.ExecContext(ctx, "SET TRANSACTION READ WRITE; SET LOCAL TimeZone = 'UTC'; SET LOCAL search_path = "+path); err != nil {
		return err
	}
	var grant string
	err := f.read(ctx, &grant, `SELECT to_json(CASE WHEN NOT has_database_privilege(current_database(), 'TEMPORARY')
		THEN format('GRANT TEMPORARY ON DATABASE %I TO %I', current_database(), current_user) END)`)
	if err != nil {
		return err
	}
	if grant != "" {
		f.refuse("for a target in %s, the source must compile the SELECTs as temporary views: run %s there", f.target, grant)
		return nil
	}
	if err := f.read(ctx, &f.unordered, unorderedQuery); err != nil {
		return err
	}
	for _, s := range f.Selects {
		v, refused, err := f.compile(ctx, plain.View{Name: s.View, SQL: s.Original})
		if err != nil {
			return err
		}
		if refused != nil {
			continue // it is written for the target, and has no result on the source
		}
		f.checkOrder(s, v)
		f.checkDivision(s, v)
		f.checkTimeLiterals(s, v)
		if err := f.checkUTC(ctx, s, v); err != nil {
			return err
		}
	}
	return nil
}

func (f *foreign) checkOrder(s Select, v *compiled) {
	check := func(at spot, e *pgtree.Node) {
		if name := f.unordered[e.Type()]; name != "" {
			f.report(s, at, "%s needs the order of the type %s, which %s compares as text: list the values with IN, or number them with CASE"+orPostgres, at, name, f.target)
		}
	}
	for _, use := range v.calls {
		if slices.Contains(ordering, use.Name) && len(use.args) > 0 {
			check(use.at, use.args[0])
		}
	}
	v.tree.Walk(func(n *pgtree.Node, queries []*pgtree.Node) {
		for _, key := range n.Sorted() {
			check(spot{word: "ORDER BY", column: key.Column(queries)}, key)
		}
	})
}

func (f *foreign) checkDivision(s Select, v *compiled) {
	fractions := fractionColumns(v.tree)
	for _, use := range v.calls {
		result := use.node.Type()
		switch {
		case f.target == sqldialect.MySQL:
			if use.Name == "/" && slices.Contains(integerTypes, result) {
				f.report(s, use.at, "%s divides integers, which drops the remainder in PostgreSQL, but not in MySQL and MariaDB: "+
					"write (a - a %% b) * 1.0 / b to drop it, or a * 1.0 / b to keep it", use.at)
			}
		case result != numericType:
		case use.Name == "/" && !isFloat(use.node, fractions):
			f.report(s, use.at, "%s keeps the fraction in PostgreSQL, but SQLite drops it if both values are whole: write a * 1.0 / b", use.at)
		case use.Name == "%" && isFloat(use.node, fractions):
			f.report(s, use.at, "%s takes decimals in PostgreSQL, but SQLite first cuts them to integers: write mod(a, b)", use.at)
		}
	}
}

// fractionColumns returns the references to tables' decimals that have digits after the point.
func fractionColumns(tree *pgtree.Node) (all []*pgtree.Node) {
	tree.Walk(func(n *pgtree.Node, queries []*pgtree.Node) {
		level := len(queries) - 1 - int(n.Field("varlevelsup").Number())
		if !n.Is("VAR") || n.Type() != numericType || level < 0 {
			return
		}
		table := queries[level].Field("rtable").At(int(n.Field("varno").Number()) - 1)
		_, scale := digitsOf(int32(n.Field("vartypmod").Number())) //nolint:gosec // PostgreSQL has it as an int32
		if table.Field("relid").Number() != 0 && scale > 0 {
			all = append(all, n)
		}
	})
	return all
}

// The numbers in pg_proc of sum(numeric), and of the forms of avg.
const (
	sumOfNumerics    = 2114
	firstAvg, endAvg = 2100, 2106
)

// isFloat reports whether SQLite is sure to calculate an expression as a float.
func isFloat(e *pgtree.Node, fractions []*pgtree.Node) bool {
	e = e.Written()
	float := func(arg *pgtree.Node) bool { return isFloat(arg, fractions) }
	switch aggregate := e.Field("aggfnoid", "winfnoid").Number(); {
	case slices.Contains(floatTypes, e.Type()), aggregate >= firstAvg && aggregate < endAvg:
		return true
	case e.Is("CONST"): // without a point, it is an integer
		return e.Type() == numericType
	case e.Is("OPEXPR"), aggregate == sumOfNumerics:
		return slices.ContainsFunc(e.Args(), float)
	}
	return slices.Contains(fractions, e)
}

// checkTimeLiterals reports the timestamps that the target would not read as PostgreSQL does.
func (f *foreign) checkTimeLiterals(s Select, v *compiled) {
	hasTime := false
	v.tree.Walk(func(n *pgtree.Node, _ []*pgtree.Node) {
		_, is := timeOf(n)
		hasTime = hasTime || is
	})
	const asText = "SQLite compares times as text: write it in UTC and in full, as in '%s'"
	tokens := tokensOf(s.Original)
	for _, t := range tokens {
		switch at := (spot{literal: t.text}); {
		case !hasTime || !timeLiteral.MatchString(t.text):
		case f.target == sqldialect.SQLite && !sqliteTime.MatchString(t.text):
			f.report(s, at, asText, "2026-03-01T09:30:00.000000Z")
		case f.target == sqldialect.MySQL && !mysqlTime.MatchString(t.text):
			f.report(s, at, "MariaDB ignores the zone of a time, and MySQL reads only some: write it in UTC, as in '2026-03-01 09:30:00'")
		}
	}
	if f.target != sqldialect.SQLite {
		return
	}
	// As text, a day is less than its midnight. That makes no difference to "time >= day" and "time < day".
	harmless := [][]string{{"<=", ">"}, {">=", "<"}} // by the side of the day
	for _, use := range v.calls {
		for side, arg := range use.args {
			for _, value := range append([]*pgtree.Node{arg}, arg.Field("elements").List()...) {
				midnight, is := timeOf(value)
				day := literal(midnight.Format(time.DateOnly))
				if is && len(positions(tokens, day)) > 0 && midnight.Equal(midnight.Truncate(24*time.Hour)) && !slices.Contains(harmless[side%2], use.Name) {
					f.report(s, spot{literal: day}, asText, midnight.Format(schema.TimeLayout))
				}
			}
		}
	}
}

// timeOf returns the value of a constant timestamp.
func timeOf(n *pgtree.Node) (at time.Time, is bool) {
	value := n.Bytes()
	if !slices.Contains(timestampTypes, n.Field("consttype").Number()) || len(value) != 8 {
		return at, false
	}
	epoch := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	return time.UnixMicro(epoch.UnixMicro() + int64(binary.LittleEndian.Uint64(value))).UTC(), true //nolint:gosec // it has a sign
}

// checkUTC reports what depends on the source's time zone, unless that is UTC, in which the mirrors have their times.
func (f *foreign) checkUTC(ctx context.Context, s Select, v *compiled) error {
	if utcName.MatchString(f.Database.TimeZone) {
		return nil
	}
	how := fmt.Sprintf("the time zone, which is %s in the source, and UTC in %s", f.Database.TimeZone, f.target)
	const inUTC = "if you mean UTC, run ALTER ROLE … SET timezone = 'UTC' for the sink's role in the source" + orPostgres
	for _, use := range v.calls {
		if use.readsZone() {
			f.report(s, use.at, "%s depends on %s: %s", use.at, how, inUTC)
		}
	}
	v.tree.Walk(func(n *pgtree.Node, queries []*pgtree.Node) {
		for _, at := range zonedByUnion(n, queries) {
			f.report(s, at, "%s converts a time, which depends on %s: %s", at, how, inUTC)
		}
		if word := valueFunction(n); strings.HasPrefix(word, "localtime") || word == "current_date" || word == "current_time" {
			f.report(s, spot{word: word}, "%s depends on %s: %s", word, how, inUTC)
		}
	})
	if len(constantsOf(v.tree)) == 0 {
		return nil
	}
	depends, err := f.dependsOn(ctx, v, "TimeZone", "<+0517>-05:17")
	if !depends {
		return err
	}
	var at spot
	tokens := tokensOf(s.Original)
	if i := slices.IndexFunc(tokens, func(t token) bool { return timeWithoutZone.MatchString(t.text) }); i >= 0 {
		at.literal = tokens[i].text
	}
	remedy := "write it in UTC, and run ALTER ROLE … SET timezone = 'UTC' for the sink's role in the source" + orPostgres
	if f.target == sqldialect.SQLite {
		remedy = "write it in UTC and in full, as in '2026-03-01T09:30:00.000000Z'"
	}
	f.report(s, at, "a time without a zone depends on %s: %s", how, remedy)
	return err
}
