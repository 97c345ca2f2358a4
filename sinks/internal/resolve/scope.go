package resolve

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// origin is a column of the source at one place in FROM. The zero value means a computed column.
type origin struct {
	table *Table
	index int // in the table's visible columns
}

func (o origin) column() *capture.Column { return o.table.columns[o.index].Column }

// field is a column that a name can mean.
type field struct {
	name  string
	value *Value
	origin
	selectedAt int  // offset of the element of a select list, or of the *, that has selected it
	direct     bool // it comes from a table in this FROM whose name is visible, not through a subquery
}

// relation is an element of FROM, or the result of a query.
type relation struct {
	name   string // "" for a join
	fields []field
	open   bool   // it may have more columns, which are not known
	joined bool   // its columns need its name, because a join has them, too
	table  *Table // nil if it is not a table of the source

	reordered bool // it has a USING for which databases differ in the order of the columns
}

// scope has what the names in an expression can mean. The methods accept nil, the scope around a whole query.
type scope struct {
	outer     *scope
	with      []*withQuery
	relations []relation

	aggregates int      // the number of aggregates around the expression that is being read
	loose      []origin // direct fields that were read outside of aggregates
}

// visible returns the relations whose columns need no qualifier.
func (s *scope) visible() []relation {
	return slices.DeleteFunc(slices.Clone(s.relations), func(rel relation) bool { return rel.joined })
}

// named returns the fields of some relations that have a name.
func named(name string, relations ...relation) (found []field) {
	for _, rel := range relations {
		for _, f := range rel.fields {
			if f.name == name {
				found = append(found, f)
			}
		}
	}
	return found
}

func fieldNames(relations ...relation) (all []string) {
	for _, rel := range relations {
		for _, f := range rel.fields {
			all = append(all, f.name)
		}
	}
	return all
}

func isOpen(rel relation) bool { return rel.open }

// read notes that an expression reads a field of a scope.
func (r *resolver) read(s *scope, f field, at int) {
	r.use(f, at)
	if f.direct && s.aggregates == 0 {
		s.loose = append(s.loose, f.origin)
	}
}

// pick returns the field of some relations that a name means.
func (r *resolver) pick(name string, at int, relations ...relation) (_ field, has bool) {
	for _, rel := range relations {
		for _, f := range rel.fields {
			if f.name != name && strings.EqualFold(f.name, name) {
				r.rivals = append(r.rivals, rival{at: at, name: name, other: f.name, origin: f.origin})
			}
		}
	}
	found := named(name, relations...)
	if len(found) == 0 {
		return field{}, false
	}
	if len(found) > 1 {
		r.refuse(at, "several columns have the name %q here: write its table before it, or give one of them another name with AS", name)
	}
	return found[0], true
}

// unqualified reads the column that a name without a table means.
func (r *resolver) unqualified(s *scope, name string, at int) (_ field, has bool) {
	for ; s != nil; s = s.outer {
		if f, has := r.pick(name, at, s.visible()...); has {
			r.read(s, f, at)
			return f, true
		}
	}
	return field{}, false
}

// relation returns the relation that a name means, and its scope. That is nil if there is none.
func (r *resolver) relation(s *scope, name capture.TableName, at int) (relation, *scope) {
	for ; s != nil; s = s.outer {
		var found []relation
		for _, rel := range s.relations {
			if rel.means(name) {
				found = append(found, rel)
			} else if name.Schema == "" && strings.EqualFold(rel.name, name.Name) {
				r.rivals = append(r.rivals, rival{at: at, name: name.Name, other: rel.name})
			}
		}
		if len(found) > 1 && name.Schema == "" { // with a schema, only a missing catalog leaves a choice
			r.refuse(at, "several tables have the name %q here: give each an alias", name.Name)
		}
		if len(found) > 0 {
			return found[0], s
		}
	}
	return relation{}, nil
}

// means reports whether a qualifier means the relation. One with a schema means only a table without an alias.
func (rel relation) means(name capture.TableName) bool {
	switch t := rel.table; {
	case rel.name != name.Name:
		return false
	case name.Schema == "":
		return true
	case t == nil || t.alias != "":
		return false
	default:
		return t.Found == nil || t.Found.Schema == name.Schema || t.Written.Schema == name.Schema
	}
}

var systemColumns = []string{"cmax", "cmin", "ctid", "tableoid", "xmax", "xmin"}

// noColumn reports a name that none of some relations has, unless their columns are not known.
func (r *resolver) noColumn(name string, at int, relations ...relation) {
	if slices.ContainsFunc(relations, isOpen) {
		return
	}
	if slices.Contains(systemColumns, name) {
		r.refuse(at, "%s is a system column, and the source does not send those with its changes: use a column of the table", name)
		return
	}
	hint := suggestion(name, fieldNames(relations...))
	if now := r.renamedColumn(name, relations); now != nil {
		hint = "; it " + columnAdvice(name, now.Name)
	}
	if len(relations) == 1 && relations[0].table != nil {
		r.refuse(at, "table %s has no column %q%s", relations[0].table.Found.TableName, name, hint)
		return
	}
	r.refuse(at, "there is no column %q here%s", name, hint)
}

// noRelation reports a qualifier that means nothing.
func (r *resolver) noRelation(s *scope, name capture.TableName, at int) {
	var known []string
	hint := ""
	for ; s != nil; s = s.outer {
		for _, rel := range s.relations {
			known = append(known, rel.name)
			if t := rel.table; t != nil && t.alias != "" && t.Written.Name == name.Name {
				hint = cmp.Or(hint, ": write its alias "+t.alias)
			}
		}
	}
	r.refuse(at, "FROM has no table %q here%s", name.String(), cmp.Or(hint, suggestion(name.Name, known)))
}

// suggestion is like [mistake.Suggestion], but also says when a name needs quotes.
func suggestion(name string, choices []string) string {
	near := mistake.Nearest(name, choices)
	if i := slices.IndexFunc(choices, func(c string) bool { return c != name && strings.EqualFold(c, name) }); i >= 0 {
		near = choices[i]
	}
	hint := mistake.Suggestion(name, []string{near})
	if near == "" || hint == "" {
		return ""
	}
	if near != sqldialect.FoldPostgreSQL(near) {
		hint += " A name with capitals needs double quotes"
	}
	return hint
}
