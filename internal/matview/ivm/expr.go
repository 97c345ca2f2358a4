package ivm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Kinds of expressions beyond those of the parser.
const (
	made      sqltree.Kind = -1 - iota // by the compiler; it can't fail, unless an argument does
	aggregate                          // its args are those of call
	window                             // the same
	parameter                          // in a subquery: a value of the query around it; see [correlation]
	rowCall                            // of a function that returns rows
)

// optional is the name of a made expression that is null if its first argument is.
const optional = "optional"

// partsMax is the largest size of a column's expression. Each level of subqueries can double it.
const partsMax = 1 << 16

// place is where something is written.
type place struct {
	view string
	at   int
}

// expr is an expression whose columns are known. It is never changed.
type expr struct {
	place
	kind   sqltree.Kind
	name   string
	args   []*expr
	text   []string // before, between and after args
	braced bool     // it stands where the text had a column

	item   *item
	column *column
	typ    typ // of what is made, and of a parameter
	call   *call
	sub    *subquery
	number int
	outer  *correlation // of a parameter
	traits traits       // of a parameter
	whole  bool         // a function's only column, which the name of its table means, too
	like   *like        // it is the null of that column's type

	restored []string // by argument of a function that builds JSON: see [compiler.restoring]
	rounded  *expr    // MySQL: the quotient that it returns, if that may have been stored; see [compiler.checkRounding]
}

type like struct {
	table  *table
	column *column
}

// call says what the args of an aggregate or a window function are: its arguments, the condition of
// FILTER, the partition, and the order.
type call struct {
	arguments, filters, partition int
	directions                    []string
	distinct, within              bool
	frame, separator              string
}

// sortKey is an element of ORDER BY.
type sortKey struct {
	*expr
	direction string
}

func (e *expr) arguments() []*expr { return e.args[:e.call.arguments] }
func (e *expr) filters() []*expr   { return e.args[e.call.arguments:][:e.call.filters] }
func (e *expr) partition() []*expr {
	return e.args[e.call.arguments+e.call.filters:][:e.call.partition]
}

func (e *expr) order() []sortKey {
	keys := make([]sortKey, len(e.call.directions))
	for i, direction := range e.call.directions {
		keys[i] = sortKey{e.args[len(e.args)-len(keys)+i], direction}
	}
	return keys
}

// compose makes an expression. Each ? in the template stands for an argument.
func compose(t typ, template string, args ...*expr) *expr {
	return &expr{kind: made, typ: t, text: strings.Split(template, "?"), args: mapped(args, braced)}
}

func integerOf(n int) *expr {
	return &expr{kind: sqltree.Constant, name: "integer", text: []string{fmt.Sprint(n)}}
}

func operator(a *expr, name string, b *expr) *expr {
	return &expr{place: a.place, kind: sqltree.Operator, name: name, text: []string{"", " " + name + " ", ""}, args: []*expr{braced(a), braced(b)}}
}

func equal(a, b *expr) *expr { return operator(a, "=", b) }

func notNull(e *expr) *expr { return compose(typ{kind: boolean}, "? IS NOT NULL", e) }

// braced returns an expression that can stand in the place of a column.
func braced(e *expr) *expr {
	if e.braced || e.kind == sqltree.Column || e.kind == sqltree.Function {
		return e
	}
	other := *e
	other.braced = true
	return &other
}

// sql returns the text of an expression. name gives that of a column.
func (e *expr) sql(name func(*expr) string) string {
	if e.kind == sqltree.Column && e.column.asText {
		return "CAST(" + name(e) + " AS " + e.column.typ.json + ")"
	}
	if e.kind == sqltree.Column || e.like != nil {
		return name(e)
	}
	switch e.kind { // no statement can have these
	case clock, timed:
		e.refuseClock()
	case parameter:
		e.refuseParameter()
	case rowCall:
		e.refuseRowCall()
	}
	var b strings.Builder
	for i, text := range e.text {
		if b.WriteString(text); i < len(e.args) {
			if arg := e.args[i]; arg.braced {
				b.WriteString("(" + arg.sql(name) + ")")
			} else {
				b.WriteString(arg.sql(name))
			}
		}
	}
	return b.String()
}

// same reports whether two expressions are written alike, apart from spaces, capitals and parentheses.
func (e *expr) same(other *expr) bool {
	if e.kind != other.kind || e.name != other.name || e.item != other.item || e.column != other.column || e.number != other.number ||
		e.sub != other.sub || e.outer != other.outer || fmt.Sprint(e.call) != fmt.Sprint(other.call) || !slices.EqualFunc(e.args, other.args, (*expr).same) {
		return false
	}
	if e.kind == sqltree.Constant {
		return slices.Equal(e.text, other.text)
	}
	return slices.EqualFunc(e.text, other.text, func(a, b string) bool { return bare(a) == bare(b) })
}

// bare returns a piece of SQL in small letters, without spaces and parentheses.
func bare(text string) string {
	return strings.Map(func(r rune) rune {
		if r == ' ' || r == '(' || r == ')' {
			return -1
		}
		return r
	}, strings.ToLower(text))
}

// rewrite returns an expression in which the outermost parts are replaced for which with returns one.
func (e *expr) rewrite(with func(*expr) *expr) *expr {
	if other := with(e); other != nil {
		return braced(other)
	}
	if len(e.args) == 0 {
		return e
	}
	other := *e
	other.args = rewrite(e.args, with)
	return &other
}

func rewrite(all []*expr, with func(*expr) *expr) []*expr {
	return mapped(all, func(e *expr) *expr { return e.rewrite(with) })
}

// collect returns the outermost parts of expressions that are of a kind, each once.
func collect(kind sqltree.Kind, all ...*expr) (found []*expr) {
	rewrite(all, func(e *expr) *expr {
		if e.kind != kind {
			return nil
		}
		if !slices.ContainsFunc(found, e.same) {
			found = append(found, e)
		}
		return e
	})
	return found
}

// size returns the number of parts of an expression, including itself.
func (e *expr) size() int {
	n := 1
	for _, arg := range e.args {
		n += arg.size()
	}
	return n
}

// has reports whether is is true for an expression or one of its parts.
func (e *expr) has(is func(*expr) bool) bool {
	return is(e) || slices.ContainsFunc(e.args, func(arg *expr) bool { return arg.has(is) })
}

func (e *expr) contains(kind sqltree.Kind) bool {
	return e.has(func(part *expr) bool { return part.kind == kind })
}

// itemsOf returns the items whose columns some expressions read.
func itemsOf(all ...*expr) (items []*item) {
	for _, e := range all {
		items = e.addItems(items)
	}
	return items
}

func (e *expr) addItems(items []*item) []*item {
	if e.kind == sqltree.Column {
		return union(items, e.item)
	}
	for _, arg := range e.args {
		items = arg.addItems(items)
	}
	return items
}

// constant reports whether an expression has the same value in every row.
func (e *expr) constant() bool {
	return !e.has(func(part *expr) bool {
		return slices.Contains([]sqltree.Kind{sqltree.Column, sqltree.Subquery, aggregate, window, parameter, rowCall, timed}, part.kind)
	})
}

// function returns the name of a call, also of one that [expr.spelled] has written.
func (e *expr) function() string {
	written, _, _ := strings.Cut(strings.Join(e.text, ""), "(")
	return cmp.Or(e.name, written)
}

func (e *expr) is(operator string) bool { return e.kind == sqltree.Operator && e.name == operator }

// conjuncts returns the conditions that are joined by AND. e may be nil.
func conjuncts(e *expr) (all []*expr) {
	switch {
	case e == nil:
		return nil
	case !e.is("and"):
		return []*expr{e}
	}
	for _, arg := range e.args {
		all = append(all, conjuncts(arg)...)
	}
	return all
}

// sides returns the operands of an equality in both orders, and nothing for another condition.
func (e *expr) sides() [][2]*expr {
	if !e.is("=") || len(e.args) != 2 || e.args[0].name == "row" || e.args[1].name == "row" {
		return nil
	}
	return [][2]*expr{{e.args[0], e.args[1]}, {e.args[1], e.args[0]}}
}

var arithmetics = strings.Fields("+ - * / % div mod")

func (e *expr) arithmetic() bool {
	return e.kind == sqltree.Operator && slices.Contains(arithmetics, e.name)
}

// divides reports whether an expression divides by something that may be zero.
func (e *expr) divides() bool {
	return slices.Contains([]string{"/", "%", "div", "mod"}, e.name) && len(e.args) == 2 && !e.args[1].constant() && e.args[1].name != "nullif"
}

// strict reports whether an expression is known to be null if all columns of an item are.
func (e *expr) strict(it *item) bool {
	if e.kind == sqltree.Column {
		return e.item == it
	}
	if e.kind == made && e.name == optional {
		return e.args[0].strict(it)
	}
	return (e.kind == sqltree.Cast || e.arithmetic() || e.kind == sqltree.Function && slices.Contains(strictFunctions, e.name)) &&
		slices.ContainsFunc(e.args, func(arg *expr) bool { return arg.strict(it) })
}

// spelled returns an aggregate or a window function as an ordinary expression. more comes after its order.
func (e *expr) spelled(more []*expr) *expr {
	out := &expr{kind: made, text: []string{e.name + "("}, restored: e.restored}
	if schema, name, qualified := strings.Cut(e.name, "."); qualified {
		out.text[0] = sqldialect.PostgreSQL.Quote(schema) + "." + sqldialect.PostgreSQL.Quote(name) + "("
	}
	write := func(text string) { out.text[len(out.text)-1] += text }
	list := func(before string, keys []sortKey) {
		for _, key := range keys {
			write(before)
			out.args, out.text, before = append(out.args, key.expr), append(out.text, key.direction), ", "
		}
	}
	order := append(e.order(), ascending(more)...)
	if e.call.distinct {
		write("DISTINCT ")
	}
	if list("", ascending(e.arguments())); e.call.arguments == 0 && e.name == "count" {
		write("*")
	}
	if e.call.within {
		write(") WITHIN GROUP (")
	}
	if e.kind == aggregate {
		list(" ORDER BY ", order)
		write(e.call.separator)
	}
	list(") FILTER (WHERE ", ascending(e.filters()))
	if e.kind == window {
		write(") OVER (")
		list("PARTITION BY ", ascending(e.partition()))
		list(" ORDER BY ", order)
		write(strings.TrimRight(" "+e.call.frame, " "))
	}
	write(")")
	return out
}

func ascending(all []*expr) []sortKey {
	return mapped(all, func(e *expr) sortKey { return sortKey{expr: e} })
}

func sorted(keys []sortKey) []*expr { return mapped(keys, func(k sortKey) *expr { return k.expr }) }
