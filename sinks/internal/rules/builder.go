package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
)

// builder compiles one view.
type builder struct {
	*compiler
	view  *View
	file  *file.View
	given map[string]int      // number of rules that give a value for a new row, by column
	makes int                 // number of rules that can make a new row
	wider map[int]schema.Type // by column: the digits and the null that Column.Type has beyond Column.Stated
}

// column returns the index of a column with a role. It adds the column if it is new.
func (b *builder) column(name string, role Role, at mistake.Place) int {
	if i := b.view.Column(name); i >= 0 {
		if c := &b.view.Columns[i]; c.Role != role {
			b.list.Add(at, codeRule, "column %s is changed by %s and by %s: a column is changed in one way only", name, c.Role, role)
		}
		return i
	}
	if len(b.view.Columns) == columnsMax {
		b.list.Add(at, codeRule, "table %s has more than %d columns", b.view.Table, columnsMax)
		return 0
	}
	c := Column{Name: name, Role: role}
	if declared, is := b.file.Columns.Get(name); is {
		c.Comment = declared.Comment.Value
		t, err := schema.Parse(declared.Type.Value)
		if err != nil && declared.Type.Value != "" {
			b.list.Add(declared.Type.At, yamlfile.CodeType, "%s%s", err, mistake.Suggestion(declared.Type.Value, schema.Names()))
		}
		t.Null = t.Null || declared.Null.Value
		c.Type = t
	}
	b.view.Columns = append(b.view.Columns, c)
	return len(b.view.Columns) - 1
}

// rule compiles a rule.
func (b *builder) rule(f *file.Rule, r *Rule) {
	b.reachable(f, r)
	if len(f.Each) > 0 {
		r.each = f.Each[0].Key
	}
	scope := r.input.env.Scope(r.each)
	if f.When.Value != "" {
		if r.when = b.compile(r, scope, f.When); r.when != nil {
			if r.when.Column().Kind != schema.Bool {
				b.list.Add(f.When.At, codeType, "when must be true or false, but this is %s", r.when.Describe())
			}
			scope = scope.When(r.when)
		}
	}
	scope = b.each(f, r, scope)
	if scope == nil {
		return
	}
	b.key(f, r, scope)
	b.operation(f, r)
	seen := map[string]bool{}
	for _, c := range changes(f) { // in the order of the file, which is that of the columns
		if seen[c.name] {
			b.list.Add(c.at, codeRule, "rule %s changes column %s twice", r.Name, c.name)
		}
		seen[c.name] = true
		b.name(yamlfile.Text{Value: c.name, At: c.at}, "a column", tableName)
		i := b.column(c.name, c.role, c.at)
		if c.value != nil {
			b.cell(r, scope, i, *c.value)
		} else {
			r.counts = append(r.counts, i)
			b.count(i, c.at)
		}
		if r.op != Update {
			b.given[c.name]++
		}
	}
	for _, c := range r.cells {
		r.has = r.has.With(c.column)
	}
	for _, column := range r.counts {
		r.has = r.has.With(column)
	}
	for _, e := range f.Expect {
		i := b.view.Column(e.Key)
		if i < 0 {
			b.list.Add(e.At, yamlfile.CodeUnknown, "table %s has no column %q%s", b.view.Table, e.Key, mistake.Suggestion(e.Key, b.view.Names()))
			continue
		}
		if p := b.compile(r, scope, e.Value); p != nil {
			r.expect = append(r.expect, cell{i, b.expected(&b.view.Columns[i], p, e.Value.At)})
		}
	}
}

// reachable reports a rule behind one that matches every transaction.
func (b *builder) reachable(f *file.Rule, r *Rule) {
	for i, earlier := range b.view.Rules {
		covers := earlier.headers == nil || r.headers != nil && !slices.ContainsFunc(r.headers, func(h int32) bool { return !slices.Contains(earlier.headers, h) })
		if r.input.headers != nil && len(f.Kind) == 0 && len(b.sink.inputs) > 1 { // it is for the kinds that are left
			covers = false
		}
		if covers && earlier.when == nil && !earlier.goesOn {
			b.list.Add(f.At, codeUnreachable, "rule %s of table %s can never match, because rule %s (number %d) matches every transaction: give that one a condition, or continue: true", r.Name, b.view.Table, earlier.Name, i+1)
			return
		}
	}
}

func (b *builder) each(f *file.Rule, r *Rule, scope *expr.Scope) *expr.Scope {
	if len(f.Each) == 0 {
		return scope
	}
	e := f.Each[0]
	if len(f.Each) > 1 {
		b.list.Add(f.Each[1].At, codeRule, "each takes one list")
	}
	if r.list = b.compile(r, scope, e.Value); r.list == nil {
		return nil
	}
	inner, err := scope.Each(r.list)
	if err != nil {
		b.list.Add(e.Value.At, codeType, "%s", err)
		return nil
	}
	return inner
}

// key compiles the expressions of the key.
func (b *builder) key(f *file.Rule, r *Rule, scope *expr.Scope) {
	key := f.Key
	if len(key) == 0 {
		key = b.file.Key.Exprs
	}
	for _, k := range key {
		if i := b.view.Column(k.Key); i < 0 || i >= b.view.Keys {
			b.list.Add(k.At, codeKey, "%q is not in the key of table %s%s", k.Key, b.view.Table, mistake.Suggestion(k.Key, b.view.Names()[:b.view.Keys]))
		}
	}
	for i := range b.view.Keys {
		e, has := key.Get(b.view.Columns[i].Name)
		if !has {
			b.list.Add(f.At, codeKey, "rule %s of table %s does not say which row it changes: its key needs an expression for %s", r.Name, b.view.Table, b.view.Columns[i].Name)
			continue
		}
		b.cell(r, scope, i, e)
	}
}

// operation finds out what the rule does with rows.
func (b *builder) operation(f *file.Rule, r *Rule) {
	flags := 0
	for op, flag := range map[Op]yamlfile.Flag{Delete: f.Delete, Insert: f.InsertOnly, Update: f.UpdateOnly} {
		if flag.Value {
			r.op = op
			flags++
		}
	}
	changes := len(f.Set) + len(f.SetOnce) + len(f.Add) + len(f.Count) + len(f.Min) + len(f.Max)
	switch {
	case flags > 1:
		b.list.Add(f.At, codeRule, "rule %s has more than one of delete, insert_only and update_only", r.Name)
	case r.op == Delete && changes > 0:
		b.list.Add(f.Delete.At, codeRule, "a rule that deletes a row can't change its columns")
	case r.op == Upsert || r.op == Insert:
		b.makes++
	}
}

// change is what a rule does with a column.
type change struct {
	name  string
	at    mistake.Place
	role  Role
	value *yamlfile.Expr // nil: 1 is added
}

// changes returns what a rule does with columns, in the order of the file.
func changes(f *file.Rule) []change {
	var all []change
	for _, group := range []struct {
		role  Role
		pairs yamlfile.Pairs[yamlfile.Expr]
	}{{RoleSet, f.Set}, {RoleOnce, f.SetOnce}, {RoleAdd, f.Add}, {RoleMin, f.Min}, {RoleMax, f.Max}} {
		for i := range group.pairs {
			p := &group.pairs[i]
			all = append(all, change{p.Key, p.At, group.role, &p.Value})
		}
	}
	for _, c := range f.Count {
		all = append(all, change{c.Value, c.At, RoleAdd, nil})
	}
	slices.SortStableFunc(all, func(a, b change) int {
		return cmp.Or(cmp.Compare(a.at.Line, b.at.Line), cmp.Compare(a.at.Column, b.at.Column))
	})
	return all
}

// finish settles what depends on all rules of the view.
func (b *builder) finish() {
	v := b.view
	for _, declared := range b.file.Columns {
		i := v.Column(declared.Key)
		unused := i < 0
		if unused {
			i = b.column(declared.Key, RoleSet, declared.At)
		}
		b.settleDefault(&v.Columns[i], declared.Value)
		if unused && v.Columns[i].Default == nil && !v.Columns[i].Type.Null {
			b.list.Add(declared.At, codeNeverSet, "no rule gives column %s a value, and it has no default: remove it, or add null: true%s", declared.Key, mistake.Suggestion(declared.Key, v.Names()[:i]))
		}
	}
	for i := range v.Columns[v.Keys:] {
		c := &v.Columns[v.Keys+i]
		declared, is := b.file.Columns.Get(c.Name)
		switch {
		case c.Role == RoleAdd && c.Default == nil:
			c.Default = &Value{}
		case c.Role == RoleAdd && *c.Default != (Value{}):
			b.list.Add(declared.Default.At, codeRule, "a column with add begins at 0")
		case c.Role == RoleMin || c.Role == RoleMax:
			if c.Type.Null = true; c.Default != nil {
				b.list.Add(declared.Default.At, codeRule, "a column with %s has no default: it is null until there is a value", c.Role)
			}
		case b.given[c.Name] < b.makes && c.Default == nil && !c.Type.Null:
			if is && declared.Type.Value != "" && b.given[c.Name] > 0 {
				b.list.Add(declared.At, codeNeverSet, "column %s can't be null, but not every rule that makes a row gives it a value: add null: true or a default, or make the other rules update_only", c.Name)
			}
			c.Type.Null = true
		}
	}
	b.settleTypes()
	b.spread()
}

// spread finds out how the table is spread over partitions, and whether its rules allow that.
func (b *builder) spread() {
	v := b.view
	var against string
	for _, c := range v.Columns[v.Keys:] {
		if c.Role == RoleSet || c.Role == RoleOnce {
			against = fmt.Sprintf("column %s has %s, and the order between partitions is not defined", c.Name, c.Role)
		}
	}
	for _, r := range v.Rules {
		if r.op != Upsert || len(r.expect) > 0 {
			against = fmt.Sprintf("rule %s depends on the row as it is", r.Name)
		}
	}
	switch b.file.Partitions.Value {
	case "split":
		v.Spread = Split
	case "shared":
		v.Spread = Shared
	case "":
		if against == "" {
			v.Spread = Split
		}
	}
	if v.Spread == Split && len(v.Columns) == v.Keys {
		v.Spread = Shared // rows without values need no merging
	}
	if v.Spread != Exclusive && against != "" {
		b.list.Add(b.file.Partitions.At, codeSpread, "the rows of table %s can't be %s: %s", v.Table, strings.ToLower(v.Spread.String()), against)
	}
}
