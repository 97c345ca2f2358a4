package portable

import (
	"errors"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// valueType is the type of an expression. If two numbers or two times meet, the later type wins.
type valueType int

const (
	unknown valueType = iota // also strings and integers, which need no care
	whole                    // a decimal that SQLite has as an integer
	decimal
	float
	date
	timestamp
)

func (t valueType) isDecimal() bool { return t == whole || t == decimal }
func (t valueType) isTime() bool    { return t == date || t == timestamp }

// isText reports whether SQLite has the type as text.
func (t valueType) isText() bool { return t == decimal || t.isTime() }

// form says how an expression passes a type on to its parts.
type form int

const (
	opaque     form = iota // not at all
	reference              // to a column
	constant               // a literal or a placeholder
	choice                 // its value is that of one of its parts: CASE, coalesce, parentheses
	arithmetic             // two parts and an operator, or one part and a minus
	row                    // such as (a, b)
	subquery               // it has a choice for each column
)

// expr is an expression. It is a range of tokens.
type expr struct {
	from, to int
	form     form
	valueType
	parts    []*expr
	operator int    // the index of the token, in arithmetic
	column   column // of a reference

	wrapped      bool   // it has become the argument of a function
	computed     bool   // it is a decimal that SQLite itself would have as a number
	collated     bool   // it has the collation for decimals
	implicitName string // of a reference in a SELECT list that has no alias
}

// elements returns the parts of a row, or else the expression itself.
func (e *expr) elements() []*expr {
	if e.form == row || e.form == subquery && len(e.parts) > 1 {
		return e.parts
	}
	return []*expr{e}
}

// isConstant reports whether an expression only chooses among literals and placeholders.
func (e *expr) isConstant() bool {
	return e.form == constant || e.form == choice && !slices.ContainsFunc(e.parts, func(p *expr) bool { return !p.isConstant() })
}

// isComputed reports whether an expression chooses among decimals of which one is computed.
func (e *expr) isComputed() bool {
	return e.valueType == decimal && (e.computed || slices.ContainsFunc(e.parts, (*expr).isComputed))
}

// The precedence of operators, as in SQLite.
const (
	levelOr = iota + 1
	levelAnd
	levelNot
	levelEquality
	levelOrder
	levelBits
	levelSum
	levelProduct
	levelConcat
	levelCollate
	levelUnary
)

// level returns the precedence of a token that follows an operand, or 0 if it is no operator.
func level(t *token) int {
	if t.kind != sqllex.Word && t.kind != sqllex.Symbol {
		return 0
	}
	switch t.key {
	case "or", "xor":
		return levelOr
	case "and", "&&":
		return levelAnd
	case "=", "==", "<>", "!=", "<=>", "is", "in", "not", "between", "like", "ilike", "glob", "match", "regexp", "rlike", "escape", "isnull", "notnull":
		return levelEquality
	case "<", "<=", ">", ">=":
		return levelOrder
	case "&", "|", "<<", ">>", "^":
		return levelBits
	case "+", "-":
		return levelSum
	case "*", "/", "%", "div", "mod":
		return levelProduct
	case "||", "->", "->>":
		return levelConcat
	case "collate":
		return levelCollate
	}
	return 0
}

// depthMax limits the nesting of a query, as SQLite does.
const depthMax = 1000

func (a *analysis) descend() bool {
	if a.depth == depthMax {
		a.refuse("it is nested too deeply")
		return false
	}
	a.depth++
	return true
}

func (a *analysis) ascend() { a.depth-- }

func (a *analysis) refuse(reason string) {
	if a.err == nil {
		a.err = errors.New(reason)
	}
}

// parser reads one expression from a range of tokens.
type parser struct {
	*analysis
	scope  *scope
	at, to int
}

// expression analyzes the expression at the start of a range. It may end before the range does.
func (a *analysis) expression(from, to int, s *scope) *expr {
	p := parser{a, s, from, to}
	return p.operand(levelOr)
}

func (a *analysis) expressions(from, to int, s *scope) (all []*expr) {
	for _, part := range a.split(from, to) {
		all = append(all, a.expression(part[0], part[1], s))
	}
	return all
}

// peek returns the next token. At the end of the range, that is an empty one.
func (p *parser) peek() *token {
	if p.at >= p.to {
		return &token{kind: sqllex.Symbol}
	}
	return &p.tokens[p.at]
}

func (p *parser) skip() { p.at = min(p.at+1, p.to) }

// take skips the next token if it is one of some keywords or symbols.
func (p *parser) take(keys ...string) bool {
	found := p.peek().is(keys...)
	if found {
		p.skip()
	}
	return found
}

// parentheses skips a pair of parentheses, and returns the range between them.
func (p *parser) parentheses() (from, to int) {
	from = p.at + 1
	to = p.tokens[p.at].closer
	p.at = min(to+1, p.to)
	return from, to
}

// operand reads an expression whose operators have at least some precedence.
func (p *parser) operand(least int) *expr {
	if !p.descend() {
		return &expr{from: p.at, to: p.at}
	}
	defer p.ascend()
	left := p.prefixed()
	for level(p.peek()) >= least {
		left = p.infix(left)
	}
	return left
}

func (p *parser) prefixed() *expr {
	e := &expr{from: p.at, operator: p.at}
	switch {
	case p.take("not"):
		p.operand(levelNot)
	case p.take("~", "!"):
		p.operand(levelUnary)
	case p.take("+"):
		e.form = choice
		e.parts = []*expr{p.operand(levelUnary)}
		e.valueType = e.parts[0].valueType
	case p.take("-"):
		e.parts = []*expr{p.operand(levelUnary)}
		e.to = p.at
		p.calculate(e)
		if e.parts[0].form == constant && p.tokens[e.from+1].kind == sqllex.Number {
			e.form = constant
		}
	default:
		return p.primary()
	}
	e.to = p.at
	return e
}

func (p *parser) infix(left *expr) *expr {
	e := &expr{from: left.from, operator: p.at}
	t := p.peek()
	tighter := level(t) + 1
	p.skip()
	if t.is("not") {
		t = p.peek()
		p.skip()
	}
	switch {
	case t.is("isnull", "notnull", "null"):
	case t.is("collate"):
		p.skip()
	case t.is("is"):
		p.take("not")
		p.take("distinct")
		p.take("from")
		if !p.take("null", "true", "false", "unknown") {
			p.compare("=", left, p.operand(tighter))
		}
	case t.is("between"):
		low := p.operand(tighter)
		p.take("and")
		p.compare("between", left, low, p.operand(tighter))
	case t.is("ilike"):
		p.ilike(t, left)
	case t.is("in"):
		p.in(left)
	case t.is("=", "==", "<>", "!=", "<=>"):
		p.compare("=", left, p.operand(tighter))
	case level(t) == levelOrder:
		p.compare(t.key, left, p.operand(tighter))
	case t.is("+", "-", "*", "/", "%"):
		e.parts = []*expr{left, p.operand(tighter)}
		e.to = p.at
		p.calculate(e)
	case t.is("||"):
		p.operand(tighter)
		e.to = p.at
		p.contain(e)
		p.concatenations = append(p.concatenations, e)
	default:
		p.operand(tighter)
	}
	e.to = p.at
	return e
}

func (p *parser) in(left *expr) {
	if !p.peek().is("(") {
		p.primary()
		return
	}
	from, to := p.parentheses()
	if !p.isQuery(from) {
		p.compare("=", left, p.expressions(from, to, p.scope)...)
		return
	}
	columns := p.subquery(from, to)
	if len(columns) == 1 {
		p.compare("=", left, columns[0])
	} else {
		p.compare("=", left, &expr{form: row, parts: columns})
	}
}

// subquery returns a choice among the branches for each column.
func (p *parser) subquery(from, to int) (columns []*expr) {
	for _, c := range p.query(from, to, p.scope, nil).columns {
		columns = append(columns, &expr{form: choice, valueType: c.valueType, parts: c.items})
	}
	return columns
}

func (p *parser) primary() *expr {
	e := &expr{from: p.at}
	switch t := p.peek(); {
	case t.is("("):
		p.group(e)
	case t.kind == sqllex.Number, t.kind == sqllex.String, t.kind == sqllex.Placeholder, t.is("null"):
		p.skip()
		e.form = constant
	case p.take("case"):
		p.cases(e)
	case p.take("current_date"):
		e.valueType = date
	case t.is("interval") && p.isMySQL() && p.scope.column("", t.key).name == "":
		p.skip()
		p.operand(levelSum)
		p.skip() // the unit
	case t.isName():
		p.name(e)
	}
	e.to = p.at
	if !p.tokens[e.from].is("(") {
		p.contain(e)
	}
	return e
}

// group reads what begins with a parenthesis.
func (p *parser) group(e *expr) {
	from, to := p.parentheses()
	if p.isQuery(from) {
		e.form = subquery
		e.parts = p.subquery(from, to)
	} else {
		e.form = row
		e.parts = p.expressions(from, to, p.scope)
	}
	if len(e.parts) != 1 {
		return
	}
	e.valueType = e.parts[0].valueType
	if e.form == row {
		e.form = choice
	}
}

func (p *parser) cases(e *expr) {
	var subject *expr
	var compared []*expr
	if !p.peek().is("when") {
		subject = p.operand(levelOr)
	}
	for p.take("when") {
		compared = append(compared, p.operand(levelOr))
		p.take("then")
		e.parts = append(e.parts, p.operand(levelOr))
	}
	if p.take("else") {
		e.parts = append(e.parts, p.operand(levelOr))
	}
	p.take("end")
	if subject != nil {
		p.compare("=", subject, compared...)
	}
	e.form = choice
	e.valueType = p.unify(e.parts)
}

// name reads a column, a call, or a literal such as x'00' or DATE '2030-01-02'.
func (p *parser) name(e *expr) {
	table := ""
	name := p.peek().key
	p.skip()
	for p.take(".") {
		table = name
		name = p.peek().key
		p.skip()
	}
	switch {
	case p.peek().is("("):
		p.call(e, name)
	case p.peek().kind == sqllex.String && (p.peek().space == "" || name == "date" || strings.HasPrefix(name, "time")):
		p.skip()
	default:
		e.form = reference
		e.column = p.scope.column(table, name)
		p.tokens[e.from].bytewise = e.column.bytewise
		e.valueType = e.column.valueType
		e.computed = e.column.isComputed()
	}
}
