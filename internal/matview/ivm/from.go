package ivm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// itemsMax is the largest number of tables in one join.
const itemsMax = 32

// from plans a source of rows, and returns its columns.
func (c *compiler) from(f *sqltree.From, env *environment) (*block, []field) {
	at := place{env.view, f.At}
	c.sources++
	if c.sources > 16*stepsMax && !c.isTable(env.view) {
		refuse(at, "the view reads too many tables, views and subqueries: make it simpler")
	}
	var q *query
	switch {
	case f.Join != 0:
		b, fields := c.joined(f, env)
		if f.Alias == "" {
			return b, fields
		}
		q = queryOf(at, b, (&scope{fields: fields}).visible(""))
		q.order = b.order
	case f.Query != nil:
		q = c.query(f.Query, env)
		c.checkNames(at, q.names, f.Columns)
	case f.Functions != nil:
		q = c.rowFunction(f, env)
	default:
		q = c.named(at, f, env)
	}
	if len(q.items) == 1 && q.items[0].table.form != base && slices.ContainsFunc(q.outs, func(e *expr) bool { return c.typeOf(e).kind == quotient }) {
		q = c.stored(q) // that rounds it, as MySQL's own temporary table does
	}
	q.block.order = q.order
	names := &scope{}
	names.add(cmp.Or(f.Alias, f.Table), renamed(at, q.names, f.Columns), q.outs)
	return q.block, names.fields
}

func queryOf(at place, b *block, fields []field) *query {
	return &query{place: at, block: b, names: mapped(fields, func(f field) string { return f.name }), outs: mapped(fields, func(f field) *expr { return f.expr })}
}

func renamed(at place, names, first []string) []string {
	if len(first) > len(names) {
		refuse(at, "there are %d names for %d columns", len(first), len(names))
	}
	return slices.Concat(first, names[len(first):])
}

// checkNames refuses new names for only some columns of a query. Only PostgreSQL takes those.
func (c *compiler) checkNames(at place, names, given []string) {
	if c.Dialect != sqldialect.PostgreSQL && !c.Foreign && len(given) > 0 && len(given) < len(names) {
		refuse(at, "the list names %d of %d columns: name all of them", len(given), len(names))
	}
}

// named plans what a name in FROM means. A view or a query of WITH is planned each time that it is read.
func (c *compiler) named(at place, f *sqltree.From, env *environment) *query {
	name := f.Table
	if f.Schema != "" && c.Schema != "" && !c.sameName(f.Schema, c.Schema) {
		refuse(at, "a materialized view reads only "+sqltree.OwnTables+", which are in %s: write %s without a schema", c.Schema, name)
	}
	for e := env; e.with != nil && f.Schema == ""; e = e.before {
		if e.with.Name == name {
			q := c.query(e.with.Query, e.before)
			c.checkNames(at, q.names, e.with.Columns)
			q.names = renamed(at, q.names, e.with.Columns)
			return q
		}
	}
	if i := slices.IndexFunc(env.views, func(v Definition) bool { return v.Name == name }); i >= 0 {
		return c.definition(at, env.views[:i+1])
	}
	if i := slices.IndexFunc(c.Tables, func(t Table) bool { return t.Name == name && t.Label == env.view }); i >= 0 {
		b, it := over(c.table(at, &c.Tables[i]))
		return &query{place: at, block: b, names: mapped(it.table.columns, func(c *column) string { return c.name }), outs: it.cols(it.table.columns)}
	}
	if name == env.view {
		refuse(at, "a view can't read itself: join the table with itself once for each level")
	}
	if slices.ContainsFunc(c.Views, func(v Definition) bool { return v.Name == name }) {
		refuse(at, "a view reads only those before it: move %s up", name)
	}
	hint := mistake.Suggestion(name, mapped(env.views, func(v Definition) string { return v.Name }))
	if c.Service {
		refuse(at, "the service keeps no table %s%s", name, cmp.Or(hint, ": a report reads only tables of NewTable that its kinds change, because Waltz sees no changes of others"))
	}
	refuse(at, "the sink has no table %s%s", name, cmp.Or(hint, ": if it is a table of a service, declare the SELECT there with service.NewReport; otherwise bring its rows into the log, or join it in "+sqltree.PlainView))
	return nil
}

// definition plans the last of some views. at is where it is read.
func (c *compiler) definition(at place, views []Definition) *query {
	v := views[len(views)-1]
	tree := c.trees[v.Name]
	if tree == nil {
		var err error
		tree, err = sqltree.Parse(c.Dialect, v.SQL)
		if err != nil && c.Foreign { // the SQL may have PostgreSQL's nested comments
			tree, err = sqltree.Parse(c.Dialect, sqllex.WithoutComments(sqldialect.PostgreSQL, v.SQL))
		}
		if err != nil {
			e := err.(*sqltree.Error) //nolint:errorlint // Parse says so
			refuse(place{v.Name, e.At}, "%s", e.Text)
		}
		c.trees[v.Name] = tree
	}
	if tree.Lacks != nil && !c.Foreign {
		refuse(place{v.Name, tree.Lacks.At}, "%s", tree.Lacks.Text)
	}
	for _, doubt := range tree.Doubts {
		c.warn(place{v.Name, doubt.At}, "%s", doubt.Text)
	}
	q := c.query(tree, &environment{view: v.Name, views: views[:len(views)-1]})
	if c.isTable(v.Name) {
		q.place, q.items[0].place, q.items[0].table.label = at, at, v.Name
		for i, p := range c.problems {
			if p.View == v.Name {
				c.problems[i].View, c.problems[i].At = at.view, at.at
			}
		}
	}
	return q
}

// isTable reports whether a view only shows a table of the sink. Its SQL is not the user's.
func (c *compiler) isTable(view string) bool {
	return slices.ContainsFunc(c.Tables, func(t Table) bool { return t.Label == view })
}

func (c *compiler) table(at place, from *Table) *table {
	t := &table{place: at, form: base, name: from.Name, label: from.Label, named: from.Named}
	for _, col := range from.Columns {
		t.columns = append(t.columns, &column{name: col.Name, typ: c.columnType(col.Type), declared: col.Type.Kind, native: col.Type.Native, total: col.Total})
	}
	byName := func(name string) *column { return find(t.columns, func(c *column) bool { return c.name == name }) }
	t.key = mapped(from.Key, byName)
	t.find = t.key
	t.indexes = mapped(from.Indexes, func(names []string) []*column { return mapped(names, byName) })
	return t
}

// joined plans a join.
func (c *compiler) joined(f *sqltree.From, env *environment) (*block, []field) {
	b, left := c.from(f.Left, env)
	if f.Right.Lateral || f.Right.Functions != nil {
		return c.lateral(f, env, b, left)
	}
	other, right := c.from(f.Right, env)
	return c.joinSides(f, env, b, left, other, right)
}

// joinSides joins the two planned sides of a join.
func (c *compiler) joinSides(f *sqltree.From, env *environment, b *block, left []field, other *block, right []field) (*block, []field) {
	at := place{env.view, f.At}
	var joined *item
	switch f.Join {
	case sqltree.Full:
		return c.fullJoin(f, env, side{b, left}, side{other, right})
	case sqltree.Left:
		c.attachFields(b, left)
		joined = c.leftJoin(at, b, other, right)
	case sqltree.Right:
		c.attachFields(other, right)
		joined, b = c.leftJoin(at, other, b, left), other
	default:
		b.items, b.where = append(b.items, other.items...), append(b.where, other.where...)
		if len(b.order) == 0 {
			b.order = other.order
		}
	}
	checkJoined(at, len(b.items))
	fields, conditions := c.using(at, f, left, right)
	conditions = append(conditions, conjuncts(c.scalar(f.On, &scope{environment: env, fields: fields}, "ON"))...)
	switch {
	case joined == nil:
		c.filter(b, conditions)
	case len(collect(sqltree.Subquery, conditions...)) > 0:
		refuse(at, "a subquery in the condition of an outer join can't be kept: compute it in a subquery in FROM, and join that")
	default:
		joined.on = append(joined.on, conditions...)
	}
	return b, fields
}

func checkJoined(at place, tables int) {
	if tables > itemsMax {
		refuse(at, "more than %d tables are joined: join some of them in a subquery with DISTINCT or GROUP BY", itemsMax)
	}
}

// leftJoin adds the rows of a block to b as one left-joined item. It changes the fields to read that.
func (c *compiler) leftJoin(at place, b, other *block, fields []field) *item {
	other = c.nullable(at, other, fields)
	it := other.items[0]
	it.on = other.where
	c.addLeft(b, it)
	return it
}

// nullable returns the rows of a block as one item. It changes the fields to read that, so that they
// are null if its columns are.
func (c *compiler) nullable(at place, b *block, fields []field) *block {
	c.attachFields(b, fields)
	for i := range fields {
		fields[i].outer = true
	}
	if len(b.items) == 1 && every(fields, func(f field) bool { return f.expr.strict(b.items[0]) }) {
		return b
	}
	stored, it := over(c.store(at, b))
	for i, f := range fields { // even a constant is null without a partner
		fields[i].expr = it.col(c.add(it.table, f.expr))
	}
	return stored
}

// attachFields keeps the subqueries of some fields on their side of an outer join.
func (c *compiler) attachFields(b *block, fields []field) {
	for i, f := range fields {
		fields[i].expr = c.attach(b, f.expr, false)
	}
}

// addLeft left-joins an item to a block.
func (c *compiler) addLeft(b *block, it *item) {
	if len(b.items) == 0 { // a SELECT without FROM has one row
		b.items = []*item{{place: it.place, table: c.store(it.place, &block{})}}
	}
	b.items, it.left = append(b.items, it), true
}

// using returns the columns of a join, and the conditions of USING or NATURAL.
func (c *compiler) using(at place, f *sqltree.From, left, right []field) (fields []field, conditions []*expr) {
	names := f.Using
	for _, l := range left {
		shared := func(r field) bool { return !r.merged && c.sameName(l.name, r.name) }
		if f.Natural && !l.merged && slices.ContainsFunc(right, shared) {
			names = append(names, l.name)
		}
	}
	for _, name := range names {
		var pair [2]*expr
		for i, side := range [][]field{left, right} {
			found := (&scope{fields: side}).named(&sqltree.Expr{Name: name})
			if len(found) != 1 {
				refuse(at, "each side of the join must have one column %s", name)
			}
			pair[i], side[slices.Index(side, found[0])].merged = found[0].expr, true
		}
		c.checkReliances(equal(placed(pair[0], at), pair[1]))
		merged := field{name: name, expr: c.mergedColumn(f.Join, pair[0], pair[1])}
		if conditions = append(conditions, equal(pair[0], pair[1])); c.Dialect == sqldialect.SQLite { // it leaves the column in its place
			i := slices.IndexFunc(left, func(l field) bool { return l.merged && l.expr == pair[0] })
			left = slices.Insert(left, i, merged)
		} else {
			fields = append(fields, merged)
		}
	}
	if f.Join == sqltree.Right && c.Dialect == sqldialect.MySQL && len(names) > 0 {
		left, right = right, left
	}
	return slices.Concat(fields, left, right), conditions
}

// mergedColumn returns the value of a column of USING: that of the side whose rows the join
// preserves. PostgreSQL converts it to the type that has the values of both sides.
func (c *compiler) mergedColumn(join sqltree.Join, left, right *expr) *expr {
	own := left
	other := right
	if join == sqltree.Right {
		own = right
		other = left
	}
	if c.Dialect != sqldialect.PostgreSQL || !c.narrower(own, other) {
		return own
	}
	if join == sqltree.Inner {
		return other
	}
	t := c.typeOf(other)
	t.null = c.typeOf(own).null
	name := map[kind]string{decimal: "numeric", float: "float8", moment: "timestamptz"}[t.kind]
	if other.column != nil && other.column.nativeBase() != "" {
		name = other.column.nativeBase()
	}
	return compose(t, "CAST(? AS "+name+")", own)
}

// narrower reports whether PostgreSQL converts one value to the type of another to combine them.
func (c *compiler) narrower(a, b *expr) bool {
	if a.column != nil && b.column != nil && a.column.declared == schema.Date {
		return b.column.declared == schema.Timestamp
	}
	if a.column != nil && b.column != nil && widens(a.column, b.column) {
		return true
	}
	from := c.typeOf(a)
	to := c.typeOf(b)
	return from.number() && to.number() && from.kind < to.kind
}

// sameName reports whether the database takes two names for the same.
func (c *compiler) sameName(a, b string) bool {
	return a == b || c.Dialect != sqldialect.PostgreSQL && strings.EqualFold(a, b)
}
