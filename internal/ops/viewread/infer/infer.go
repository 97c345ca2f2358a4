// Package infer finds the types of a view's columns from its SELECT and the types of its tables. SQLite and MySQL
// can't tell them, and no database tells the scale of a sum.
//
// It follows PostgreSQL's rules for the common operators and functions, and checks nothing. What it does not
// understand has no type, and readers then get the database's own.
package infer

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Column is a column of a table or of a query.
type Column struct {
	Name   string
	Origin keyset.Origin

	table string // its alias in a FROM
}

// Tables returns the columns of a table, or nil. schema may be "".
type Tables func(schema, name string) []Column

// Columns returns the columns of a table or a view. Each view may read those before it, and is read in the
// first dialect that fits.
func Columns(tables Tables, views []plain.View, name string, dialects ...sqldialect.Dialect) []Column {
	for _, v := range views {
		before := scope{tables: tables}
		tables = tables.with(v.Name, func() []Column {
			for _, dialect := range dialects {
				if q, err := sqltree.Parse(dialect, v.SQL); err == nil {
					return before.query(q)
				}
			}
			return nil
		})
	}
	return tables("", name)
}

// with adds a name, whose columns are found when they are first needed.
func (t Tables) with(added string, columns func() []Column) Tables {
	columns = sync.OnceValue(columns)
	return func(schema, name string) []Column {
		if schema == "" && strings.EqualFold(name, added) {
			return columns()
		}
		return t(schema, name)
	}
}

// scope has the names that an expression can use.
type scope struct {
	tables  Tables
	columns []Column // those of the innermost query first
}

func (s scope) query(q *sqltree.Select) (all []Column) {
	for _, w := range q.With {
		before := s
		s.tables = s.tables.with(w.Name, func() []Column { return renamed(before.query(w.Query), "", w.Columns) })
	}
	if q.Union != nil {
		return s.union(q.Union)
	}
	own := s.from(q.From)
	s.columns = slices.Concat(own, s.columns)
	for _, output := range q.Columns {
		if e := output.Expr; e.Kind == sqltree.Star {
			all = append(all, slices.DeleteFunc(slices.Clone(own), func(c Column) bool { return !c.in(e.Table) })...)
		} else {
			all = append(all, Column{Name: cmp.Or(output.Name, e.Name), Origin: s.typeOf(e)})
		}
	}
	return all
}

func (c Column) in(table string) bool { return table == "" || strings.EqualFold(table, c.table) }

func (s scope) union(branches []*sqltree.Select) []Column {
	all := s.query(branches[0])
	for _, branch := range branches[1:] {
		others := s.query(branch)
		if len(others) != len(all) {
			return nil
		}
		for i := range all {
			all[i].Origin = common(all[i].Origin, others[i].Origin)
		}
	}
	return all
}

func (s scope) from(f *sqltree.From) []Column {
	switch {
	case f == nil:
		return nil
	case f.Left != nil:
		left := s.from(f.Left)
		s.columns = slices.Concat(left, s.columns)
		return slices.Concat(left, s.from(f.Right))
	case f.Query != nil:
		return renamed(s.query(f.Query), f.Alias, f.Columns)
	}
	return renamed(s.tables(f.Schema, f.Table), cmp.Or(f.Alias, f.Table), f.Columns)
}

func renamed(columns []Column, table string, names []string) []Column {
	columns = slices.Clone(columns)
	for i := range columns {
		columns[i].table = table
		if i < len(names) {
			columns[i].Name = names[i]
		}
	}
	return columns
}
