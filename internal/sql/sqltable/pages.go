package sqltable

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Page is a run of rows in the order of the primary index. That order may differ between databases.
type Page struct {
	After      []schema.Value // the key of the row before it; nil: it begins at the end of the table
	Descending bool
	Limit      int
	Where      string // a further condition, or ""
}

// LoadPage calls each with the rows of a page, in their order. The slice is used again for the next
// row.
func (t *Table) LoadPage(ctx context.Context, c Conn, p Page, each func(cells []schema.Value) error) error {
	key := xslices.Map(t.names()[:t.Keys], func(name string) string { return "t." + t.Dialect.Quote(name) })
	beyond := ">"
	direction := ""
	if p.Descending {
		beyond = "<"
		direction = " DESC"
	}
	conditions := []string{"1 = 1"}
	var args []any
	if p.After != nil {
		conditions[0], args = t.beyond(key, beyond, p.After)
	}
	if p.Where != "" {
		conditions = append(conditions, p.Where)
	}
	from := t.Dialect.Quote(t.Name) + " AS t"
	switch t.Dialect {
	case sqldialect.MySQL:
		from += " FORCE INDEX (PRIMARY)"
	case sqldialect.PostgreSQL:
		if err := c.Exec(ctx, byIndex); err != nil {
			return err
		}
		conditions = append(conditions, asUsual)
	}
	limit := "?"
	if t.Dialect == sqldialect.PostgreSQL {
		limit = fmt.Sprint("$", len(args)+1)
	}
	query := fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %s",
		t.Texts(), from, strings.Join(conditions, " AND "), strings.Join(key, direction+", ")+direction, limit)
	return c.Query(ctx, query, append(args, p.Limit), func(s Scanner) error { return t.EachRow(s, schema.ParseValue, each) })
}

// beyond returns the condition for the rows whose key is greater or less than one, in a form for
// which the database reads a range of the primary index.
func (t *Table) beyond(key []string, operator string, after []schema.Value) (condition string, args []any) {
	rows := [][]schema.Value{after}
	own := "(" + strings.Join(key, ", ") + ") " + operator
	switch t.Dialect {
	case sqldialect.PostgreSQL:
		values := make([]string, t.Keys)
		for i := range values {
			array, cast := ArrayType(&t.Columns[i].Type)
			values[i] = fmt.Sprintf("($%d::%s[])[1]%s", i+1, array, cast)
			args = append(args, Array(&t.Columns[i].Type, rows, i))
		}
		return own + " (" + strings.Join(values, ", ") + ")", args
	case sqldialect.MySQL:
		condition, args = t.beyondMySQL(key, operator, after)
		return "(" + condition + ")", args
	}
	return own + " " + places(t.Keys), t.AppendKeys(nil, after)
}

// beyondMySQL compares the first columns one by one, because MySQL makes no range of a comparison of rows.
func (t *Table) beyondMySQL(columns []string, operator string, after []schema.Value) (condition string, args []any) {
	alternatives := make([]string, len(columns))
	for i := range alternatives {
		alternatives[i] = strings.Join(columns[:i+1], " = ? AND ") + " " + operator + " ?"
		args = t.appendCells(args, first(i+1), after)
	}
	return strings.Join(alternatives, " OR "), args
}
