package portable

import (
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// analysis finds the types of the expressions in one query, and edits its tokens. Its methods take
// ranges of tokens: from is the first, and to is the one after the last.
type analysis struct {
	dialect sqldialect.Dialect
	tokens  []token
	depth   int // of nested expressions and queries
	err     error
	human   bool // the query names a column with the tag human

	concatenations []*expr // the uses of || so far, inner ones first
}

// column is a column of a table or of a query's result.
type column struct {
	name string
	valueType
	stored bool    // it is a column of a table, so each of its decimals has one text
	scale  int     // of such a decimal, also where a query passes it on
	items  []*expr // of a result: its expression in each branch of a UNION

	computed bool // of a table that a query makes: as in expr
	bytewise bool // it is stored text without the tag human
	notNull  bool // its table declares that
}

func (c column) isComputed() bool {
	return c.computed || slices.ContainsFunc(c.items, (*expr).isComputed)
}

// relation is a table, or the result of a query.
type relation struct {
	name    string
	columns []column
	open    bool // it has further columns, of unknown types
}

func (r *relation) column(name string) (column, bool) {
	i := slices.IndexFunc(r.columns, func(c column) bool { return c.name == name })
	if i < 0 {
		return column{}, false
	}
	return r.columns[i], true
}

// scope has the names that an expression can use.
type scope struct {
	outer   *scope
	tables  []*relation // that FROM can name
	sources []*relation // that FROM has named
	results relation    // of the SELECT list
}

func (s *scope) table(name string) relation {
	for ; s != nil; s = s.outer {
		if i := slices.IndexFunc(s.tables, func(r *relation) bool { return r.name == name }); i >= 0 {
			return *s.tables[i]
		}
	}
	return relation{name: name, open: true}
}

// column finds a column. table is "" if its name stands alone.
//
// Behind a table with unknown columns, it finds only computed decimals. As a text without a type,
// such a decimal would be above every number.
func (s *scope) column(table, name string) column {
	hidden := false
	for ; s != nil; s = s.outer {
		open := false
		for _, r := range s.sources {
			if table != "" && r.name != table {
				continue
			}
			if c, has := r.column(name); table != "" || has && (!hidden || c.computed) {
				return c
			}
			open = open || r.open
		}
		if c, has := s.results.column(name); has && table == "" && !hidden {
			return c
		}
		hidden = hidden || open
	}
	return column{}
}

// find returns the first of some keywords or symbols outside of parentheses, or to.
func (a *analysis) find(from, to int, keys ...string) int {
	for i := from; i < to; i++ {
		t := &a.tokens[i]
		switch {
		case t.is("from") && i > 0 && a.tokens[i-1].is("distinct"), i > 0 && a.tokens[i-1].is("."):
		case t.is(keys...):
			return i
		case t.is("("):
			i = t.closer
		}
	}
	return to
}

// split returns the ranges between commas.
func (a *analysis) split(from, to int) (all [][2]int) {
	for from < to {
		end := a.find(from, to, ",")
		all = append(all, [2]int{from, end})
		from = end + 1
	}
	return all
}

func (a *analysis) isQuery(at int) bool { return a.tokens[at].is("select", "with", "values") }

// query analyzes a SELECT with all its branches. If it is a recursive table, self is that table.
func (a *analysis) query(from, to int, outer *scope, self *relation) relation {
	if !a.descend() {
		return relation{open: true}
	}
	defer a.ascend()
	s := &scope{outer: outer}
	if a.tokens[from].is("with") {
		from = a.with(from+1, to, s)
	}
	order := a.find(from, to, "order", "limit")
	var result relation
	var last *scope
	for branches := 0; from < order; branches++ {
		end := a.find(from, order, "union", "intersect", "except")
		last = a.branch(from, end, s)
		if branches == 0 {
			result = last.results
			result.columns = slices.Clone(result.columns)
			self.define(result)
		} else {
			a.combine(from, &result, last.results)
			last = &scope{outer: s, results: result}
		}
		from = end + 1
		if from < order && a.tokens[from].is("all", "distinct") {
			from++
		}
	}
	for i := range result.columns {
		a.finishColumn(&result.columns[i])
	}
	if last != nil && order < to && a.tokens[order].is("order") {
		a.terms(order+2, a.find(order, to, "limit"), last, true)
	}
	return result
}

// define gives a table of WITH the types of a result. It keeps the names that it has. r may be nil.
func (r *relation) define(result relation) {
	if r == nil {
		return
	}
	columns := make([]column, max(len(r.columns), len(result.columns)))
	for i, c := range result.columns {
		columns[i] = column{name: c.name, valueType: c.valueType, scale: c.scale, computed: c.isComputed()}
	}
	for i, c := range r.columns {
		columns[i].name = c.name
	}
	r.columns = columns
	r.open = result.open
}

// with analyzes the tables of a WITH, and returns where the SELECT begins.
func (a *analysis) with(from, to int, s *scope) int {
	end := a.find(from, to, "select", "values")
	recursive := from < to && a.tokens[from].is("recursive")
	if recursive {
		from++
	}
	for _, part := range a.split(from, end) {
		as := a.find(part[0], part[1], "as")
		body := a.find(as, part[1], "(")
		if body == part[1] {
			continue
		}
		r := &relation{name: a.tokens[part[0]].key}
		for _, name := range a.split(part[0]+2, as-1) {
			r.columns = append(r.columns, column{name: a.tokens[name[0]].key})
		}
		// Without RECURSIVE, the name of an existing table still means that table.
		if recursive || s.table(r.name).open {
			s.tables = append(s.tables, r)
		}
		r.define(a.query(body+1, a.tokens[body].closer, s, r))
		s.tables = append(s.tables, r)
	}
	return end
}

// branch analyzes one SELECT or VALUES of a query.
func (a *analysis) branch(from, to int, outer *scope) *scope {
	s := &scope{outer: outer}
	switch t := &a.tokens[from]; {
	case t.is("("):
		s.results = a.query(from+1, t.closer, outer, nil)
		return s
	case t.is("values"):
		a.values(from+1, to, s)
		return s
	}
	clause := func(after int) int { return a.find(after+1, to, "from", "where", "group", "having", "window") }
	list := clause(from)
	var conditions [][2]int
	if list < to && a.tokens[list].is("from") {
		conditions = a.sources(list+1, clause(list), s)
	}
	if from+1 < list && a.tokens[from+1].is("distinct", "all") {
		from++
	}
	s.results = a.selectList(from+1, list, s)
	for _, c := range conditions {
		a.expression(c[0], c[1], s)
	}
	for at := list; at < to; at = clause(at) {
		switch t := &a.tokens[at]; {
		case t.is("where", "having"):
			a.expression(at+1, clause(at), s)
		case t.is("group"):
			a.terms(at+2, clause(at), s, false)
		case t.is("window"):
			for _, w := range a.split(at+1, clause(at)) {
				a.window(a.find(w[0], w[1], "("), s)
			}
		}
	}
	return s
}

func (a *analysis) values(from, to int, s *scope) {
	for n, part := range a.split(from, to) {
		var row relation
		for i, e := range a.expression(part[0], part[1], s).elements() {
			row.columns = append(row.columns, column{name: "column" + strconv.Itoa(i+1), valueType: e.valueType, items: []*expr{e}})
		}
		if n == 0 {
			s.results = row
		} else {
			a.combine(from, &s.results, row)
		}
	}
}

// sources adds the tables of a FROM to a scope. It returns the conditions of its joins.
func (a *analysis) sources(from, to int, s *scope) (conditions [][2]int) {
	for from < to {
		end := a.find(from, to, ",", "join")
		on := a.find(from, end, "on")
		if on < end {
			conditions = append(conditions, [2]int{on + 1, end})
		}
		r := relation{open: true}
		at := from + 1
		switch t := &a.tokens[from]; {
		case t.is("(") && a.isQuery(from+1):
			r.define(a.query(from+1, t.closer, s.outer, nil))
			at = t.closer + 1
		case t.is("("):
			conditions = append(conditions, a.sources(from+1, t.closer, s)...)
			from = end + 1
			continue
		case at+1 < on && a.tokens[at].is(".") && t.key == "main":
			r = s.table(a.tokens[at+1].key)
			at += 2
		case at+1 < on && a.tokens[at].is("."): // another schema may have other columns
			r.name = a.tokens[at+1].key
			at += 2
		case at < on && a.tokens[at].is("("): // a function
			r.name = t.key
			at = a.tokens[at].closer + 1
		default:
			r = s.table(t.key)
		}
		if name := a.alias(at, on); name != "" {
			r.name = name
		}
		a.matchJoined(from, end, &r, s)
		s.sources = append(s.sources, &r)
		from = end + 1
	}
	return conditions
}

// alias returns the name that follows a table or an expression, or "".
func (a *analysis) alias(from, to int) string {
	if from < to && a.tokens[from].is("as") {
		from++
	}
	if from < to && a.tokens[from].kind == sqllex.String {
		return strings.ToLower(strings.Trim(a.tokens[from].source, `'"`))
	}
	if from >= to || !a.tokens[from].isName() {
		return ""
	}
	if a.tokens[from].is("left", "right", "full", "inner", "outer", "cross", "natural", "using", "indexed", "not", "use", "force", "ignore") {
		return ""
	}
	return a.tokens[from].key
}

func (a *analysis) selectList(from, to int, s *scope) (result relation) {
	for _, item := range a.split(from, to) {
		if item[0] < item[1] && a.tokens[item[1]-1].is("*") {
			for _, r := range s.sources {
				if item[1]-item[0] == 1 || r.name == a.tokens[item[0]].key {
					result.columns = append(result.columns, r.columns...)
					result.open = result.open || r.open
				}
			}
			continue
		}
		e := a.expression(item[0], item[1], s)
		c := column{name: a.alias(e.to, item[1]), valueType: e.valueType, scale: e.column.scale, items: []*expr{e}}
		if c.name == "" && e.form == reference {
			c.name = a.tokens[e.to-1].key
			e.implicitName = a.tokens[e.to-1].source
		}
		result.columns = append(result.columns, c)
	}
	return result
}

// combine adds a further branch to the result of a query. at is its first token.
func (a *analysis) combine(at int, result *relation, branch relation) {
	for i := range min(len(result.columns), len(branch.columns)) {
		c := &result.columns[i]
		if c.items == nil || branch.columns[i].items == nil { // SELECT *
			a.matchUnnamed(at, *c, branch.columns[i])
		}
		c.valueType = max(c.valueType, branch.columns[i].valueType)
		c.items = slices.Concat(c.items, branch.columns[i].items)
		c.stored = false
	}
}

// finishColumn gives the branches of a result's column one type. It collates decimals, for DISTINCT
// and UNION.
func (a *analysis) finishColumn(c *column) {
	if len(c.items) > 1 {
		c.valueType = a.unify(c.items)
	}
	for _, e := range c.items {
		a.collate(e)
		if e.wrapped && e.implicitName != "" {
			a.tokens[e.to-1].after += " AS " + e.implicitName
			e.implicitName = ""
		}
	}
}

// terms analyzes the list after ORDER BY, GROUP BY or PARTITION BY. If resultsFirst is true, a name
// of the SELECT list hides a column of a table.
func (a *analysis) terms(from, to int, s *scope, resultsFirst bool) (all []*expr) {
	for _, term := range a.split(from, to) {
		e := a.expression(term[0], term[1], s)
		if e.to == e.from+1 {
			t := &a.tokens[e.from]
			if c, has := s.results.column(t.key); has && resultsFirst && t.isName() {
				e.valueType = c.valueType
			}
			if n, _ := strconv.Atoi(t.source); 0 < n && n <= len(s.results.columns) && !s.results.open {
				e.valueType = s.results.columns[n-1].valueType
			}
		}
		// Equal decimals of a stored column have the same text, so its index can group them.
		if !e.column.stored || !a.tokens[from-2].is("group", "partition") {
			a.collate(e)
		}
		all = append(all, e)
	}
	return all
}

// window analyzes the definition of a window, which begins with a parenthesis.
func (a *analysis) window(open int, s *scope) {
	to := a.tokens[open].closer
	frame := a.find(open+1, to, "rows", "range", "groups")
	order := a.find(open+1, frame, "order")
	a.terms(a.find(open+1, order, "by")+1, order, s, false)
	sorted := a.terms(order+2, frame, s, false)
	if a.dialect != sqldialect.SQLite || frame >= to || !a.tokens[frame].is("range") || len(sorted) == 0 {
		return
	}
	hasOffset := slices.ContainsFunc(a.tokens[frame:to], func(t token) bool { return t.kind == sqllex.Number || t.kind == sqllex.Placeholder })
	if hasOffset && sorted[0].isText() {
		a.refuse("SQLite has no RANGE of decimals or times: use ROWS, or a join")
	}
}
