package resolve

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// visibleColumn is a column of the source, as a query sees it at one place in FROM.
type visibleColumn struct {
	*capture.Column
	name string
}

// find finds a table and its visible columns. If the names are bound, those are only the columns that the query
// has used. So each name means what it has meant, whatever was added since.
func (r *resolver) find(t *Table) {
	show := func(i int, name string, c *capture.Column) {
		if i < len(t.renames) {
			name = t.renames[i]
		}
		if c != nil {
			t.columns = append(t.columns, visibleColumn{c, name})
		} else if r.query.mayRead(name) { // it must not come to mean a column of another table
			r.refuse(t.At, "table %s no longer has the column %q", t.Found.TableName, name)
		}
	}
	bound := xslices.FindPointer(r.Names, func(b capture.BoundTable) bool { return b.At == t.At })
	if bound == nil {
		if t.Found = r.Catalog.Find(t.Written); t.Found != nil {
			for i, c := range t.Found.Columns {
				show(i, c.Name, &t.Found.Columns[i])
			}
		}
		return
	}
	r.Bound = true
	if t.Found = bound.Table(r.Catalog); t.Found == nil {
		return
	}
	if named := r.Catalog.Find(t.Written); t.Found != named {
		if r.sharesTable(bound, t.Found) {
			t.Found = nil
			return
		}
		advice := tableAdvice(t.Written, t.Found.TableName)
		if named != nil && named.Identity.View {
			advice += ". But an SQL view has taken the old name, and the sink reads the table instead: if that view filters or changes rows, put its SELECT into the file"
		}
		r.Renamed = append(r.Renamed, problemf(t.At, "table %s %s", t.Written, advice))
	}
	for i, was := range bound.Columns {
		c := bound.Column(t.Found, was)
		if c != nil && c.Name != was.Written && r.sharesColumn(was, t.Found, c) {
			c = nil
		}
		show(i, was.Written, c)
		if c != nil && c.Name != was.Written {
			r.Renamed = append(r.Renamed, problemf(t.At, "column %q of table %s %s", was.Written, t.Found.TableName, columnAdvice(was.Written, c.Name)))
		}
	}
}

// sharesTable reports whether a renamed table has taken the place of another one in the query. Its old name then
// means nothing, or the query would read one table instead of two.
func (r *resolver) sharesTable(was *capture.BoundTable, t *capture.Table) bool {
	return slices.ContainsFunc(r.Names, func(b capture.BoundTable) bool {
		return !b.Type && b.Written.Name != was.Written.Name && b.Table(r.Catalog) == t
	})
}

// sharesColumn is like sharesTable, for a renamed column.
func (r *resolver) sharesColumn(was capture.BoundColumn, t *capture.Table, c *capture.Column) bool {
	return slices.ContainsFunc(r.Names, func(b capture.BoundTable) bool {
		return b.Table(r.Catalog) == t && slices.ContainsFunc(b.Columns, func(other capture.BoundColumn) bool {
			return other.Written != was.Written && b.Column(t, other) == c
		})
	})
}

// Lacks reports whether the result is known to have no column with a name.
func (r *Result) Lacks(column string) bool { return !r.outputs.open && named(column, r.outputs) == nil }

// mayRead reports whether the query may name a column without its table.
func (q *Query) mayRead(column string) bool {
	for i := range q.tokens {
		if q.word(i) == "natural" || q.text(i-1) != "." && strings.EqualFold(q.name(i), column) {
			return true
		}
	}
	return false
}

// needed returns the visible columns without which the query would mean something else.
func (t *Table) needed() (all []visibleColumn) {
	for i, c := range t.columns {
		if _, used := t.Used[c.Number]; used || i < len(t.renames) {
			all = append(all, c)
		}
	}
	return all
}

// Bind returns the value of [Environment.Names] with which the query keeps the meaning that it has in a
// result. That result must not be bound itself.
func (r *Result) Bind() []capture.BoundTable {
	return xslices.Map(r.Tables, func(t *Table) capture.BoundTable {
		columns := xslices.Map(t.needed(), func(c visibleColumn) capture.BoundColumn { return capture.BoundColumn{Written: c.Name} })
		return capture.BoundTable{At: t.At, Written: t.Written, Columns: columns}
	})
}

// Same reports whether two results of a query for one catalog have no problems, and the same meaning.
func (r *Result) Same(other *Result) bool {
	return len(r.Problems)+len(other.Problems) == 0 && slices.EqualFunc(r.Tables, other.Tables, func(a, b *Table) bool {
		return a.Found == b.Found && slices.Equal(a.needed(), b.needed())
	})
}
