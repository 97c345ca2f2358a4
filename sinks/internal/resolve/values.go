package resolve

import (
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
)

// Value says where the values of a column come from: one of Column, Expr and From. It is nil if that is not known.
type Value struct {
	Name     string
	Column   *capture.Column
	Expr     *ast.Node // in this query, or in a view before it
	From     []*Value  // several for a set operation, VALUES or USING
	Optional bool      // an outer join may make it null
}

// Tree returns the parsed query.
func (r *Result) Tree() *ast.SelectStmt { return r.query.tree }

func valuesOf(fields []field) []*Value {
	return xslices.Map(fields, func(f field) *Value { return f.value })
}

// united returns the result of a set operation.
func united(left, right relation) relation {
	left.fields = slices.Clone(left.fields)
	for i := range min(len(left.fields), len(right.fields)) {
		f := &left.fields[i]
		f.value = &Value{Name: f.name, From: []*Value{f.value, right.fields[i].value}}
	}
	return left
}

// listed returns a column of VALUES.
func listed(rows []*ast.Node, column int) *Value {
	v := new(Value)
	for _, row := range rows {
		if items := row.GetList().GetItems(); column < len(items) {
			v.From = append(v.From, &Value{Expr: items[column]})
		}
	}
	return v
}

// markOptional marks the columns that a join may make null.
func markOptional(kind ast.JoinType, lefts, rights []relation) {
	sides := map[ast.JoinType][]relation{
		ast.JoinType_JOIN_LEFT: rights, ast.JoinType_JOIN_RIGHT: lefts, ast.JoinType_JOIN_FULL: slices.Concat(lefts, rights),
	}
	for _, rel := range sides[kind] {
		for _, f := range rel.fields {
			if f.value != nil {
				f.value.Optional = true
			}
		}
	}
}
