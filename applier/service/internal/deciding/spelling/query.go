package spelling

import (
	"slices"
	"strings"
)

// parser finds comparisons in a query. It does not understand SQL: it looks for a few patterns, and passes over the rest.
type parser struct {
	all []token
	at  int
}

// operand is one side of a comparison: a column or a placeholder, with what is done to it.
type operand struct {
	path      []string // of a column: its name comes last
	place     string
	folds     []string // functions, from the inside
	cast      string
	collation []string
}

// comparison compares a column with a placeholder.
type comparison struct {
	column, key operand
	tables      []source // that may have the column; the nearest comes first
}

// source is a table after FROM or JOIN.
type source struct {
	schema, table, alias string
	scope                int
}

func (p *parser) peek(ahead int) token {
	if i := p.at + ahead; i >= 0 && i < len(p.all) {
		return p.all[i]
	}
	return token{}
}

func (p *parser) is(ahead int, words ...string) bool {
	return slices.Contains(words, p.peek(ahead).word)
}

// take passes over some words, if they all come next.
func (p *parser) take(words ...string) bool {
	for i, w := range words {
		if !p.is(i, w) {
			return false
		}
	}
	p.at += len(words)
	return true
}

func comparisons(all []token) (found []comparison) {
	scope, sources := scopes(all), []source(nil)
	for i := range all {
		if p := (&parser{all, i}); p.take("from") || p.take("join") {
			sources = append(sources, p.sources(scope[i])...)
		}
	}
	for i := range all {
		p := &parser{all, i}
		if !p.is(-1, "where", "and", "or", "on", "when", "having", "(") {
			continue
		}
		c, ok := p.comparison()
		if !ok {
			continue
		}
		for _, near := range []bool{true, false} {
			for _, s := range sources {
				n := len(c.column.path)
				if (s.scope == scope[i]) == near && (n == 1 || strings.EqualFold(c.column.path[n-2], s.alias)) {
					c.tables = append(c.tables, s)
				}
			}
		}
		found = append(found, c)
	}
	return found
}

// scopes returns for each token where its SELECT begins.
func scopes(all []token) []int {
	of, open := make([]int, len(all)), []int{0}
	for i, t := range all {
		switch last := len(open) - 1; {
		case t.word == "(":
			open = append(open, open[last])
		case t.word == ")" && last > 0:
			open = open[:last]
		case t.word == "select":
			open[last] = i
		}
		of[i] = open[len(open)-1]
	}
	return of
}

func (p *parser) sources(scope int) (all []source) {
	for more := true; more; more = p.take(",") {
		for p.take("(") || p.take("only") {
			continue
		}
		path := p.path()
		if len(path) == 0 || p.is(-1, "select") {
			break
		}
		s := source{table: path[len(path)-1], alias: path[len(path)-1], scope: scope}
		if len(path) > 1 {
			s.schema = path[len(path)-2]
		}
		if p.take("as") || p.peek(0).name && !p.is(0, "where", "join", "inner", "left", "right", "full", "cross", "natural", "on", "using", "use", "force", "indexed", "group", "order", "limit", "union") {
			s.alias = p.peek(0).text
			p.at++
		}
		all = append(all, s)
	}
	return all
}

// path reads names with dots between them.
func (p *parser) path() (names []string) {
	for more := true; more && p.peek(0).name; more = p.take(".") {
		names = append(names, p.peek(0).text)
		p.at++
	}
	return names
}

func (p *parser) comparison() (c comparison, ok bool) {
	if c.column, ok = p.operand(); !ok {
		return c, false
	}
	if !slices.ContainsFunc([]string{"=", "==", "<=>", "in", "is not distinct from", "is"}, func(sign string) bool { return p.take(strings.Fields(sign)...) }) {
		return c, false
	}
	if c.key, ok = p.operand(); !ok || p.is(0, "||", "+", "-", "*", "/", "->", "->>") {
		return c, false
	}
	if c.column.place != "" {
		c.column, c.key = c.key, c.column
	}
	return c, c.column.place == "" && c.key.place != ""
}

func (p *parser) operand() (o operand, ok bool) {
	switch t := p.peek(0); {
	case t.place != "":
		o.place, ok = t.place, true
		p.at++
	case p.take("binary"):
		o, ok = p.operand()
		o.cast = "binary"
	case p.take("("), p.take("any", "("):
		o, ok = p.operand()
		ok = ok && (p.take(")") || o.place != "" && p.is(0, ","))
	case p.take("cast", "("):
		o, ok = p.operand()
		ok = ok && p.take("as")
		o.cast = p.typeName()
		ok = ok && p.take(")")
	case p.is(0, "lower", "upper", "trim", "ltrim", "rtrim") && p.is(1, "("):
		p.at += 2
		o, ok = p.operand()
		o.folds, ok = append(o.folds, t.word), ok && p.take(")")
	default:
		o.path = p.path()
		ok = len(o.path) > 0 && !p.is(0, "(")
	}
	for ok {
		switch {
		case p.take("::"):
			o.cast = p.typeName()
		case p.take("collate"):
			o.collation = p.path()
		default:
			return o, true
		}
	}
	return o, false
}

// typeName reads a type, and returns it without its size.
func (p *parser) typeName() string {
	name := strings.ToLower(strings.Join(p.path(), "."))
	if p.take("varying") {
		name = "varchar"
	}
	if p.take("(") {
		for p.at < len(p.all) && !p.take(")") {
			p.at++
		}
	}
	p.take("[", "]")
	return name
}
