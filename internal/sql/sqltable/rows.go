package sqltable

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Load calls each with the rows that have these keys, in any order. It writes nothing. The slice is used
// again for the next row.
//
// Here and in the methods that write, keys and rows are cells in the order of the columns, and one call
// must not have a key twice.
func (t *Table) Load(ctx context.Context, c Conn, keys [][]schema.Value, each func(cells []schema.Value) error) error {
	read := func(s Scanner) error { return t.EachRow(s, schema.ParseValue, each) }
	switch t.Dialect {
	case sqldialect.PostgreSQL:
		return t.loadPostgreSQL(ctx, c, keys, read)
	case sqldialect.MySQL:
		return t.SelectMySQL(ctx, c, t.Texts(), "", keys, read)
	}
	return t.SelectSQLite(ctx, c, t.Texts(), "", keys, read)
}

// LoadForUpdate is like Load, and locks the rows until the end of the transaction.
func (t *Table) LoadForUpdate(ctx context.Context, c Conn, keys [][]schema.Value, each func(cells []schema.Value) error) error {
	read := func(s Scanner) error { return t.EachRow(s, schema.ParseValue, each) }
	switch t.Dialect {
	case sqldialect.PostgreSQL:
		selected, from, args := t.Unnest(first(t.Keys), keys)
		const form = "SELECT %s FROM %s WHERE (%s) IN (SELECT %s FROM %s) FOR NO KEY UPDATE"
		return c.Query(ctx, fmt.Sprintf(form, t.Texts(), t.Dialect.Quote(t.Name), t.Dialect.List(t.names()[:t.Keys]...), strings.Join(selected, ", "), from), args, read)
	case sqldialect.MySQL:
		return t.SelectMySQL(ctx, c, t.Texts(), " FOR UPDATE", keys, read)
	}
	return t.Load(ctx, c, keys, each)
}

// LoadEach is like Load, with one plain query for each key. For a single key, that saves PostgreSQL a round trip.
func (t *Table) LoadEach(ctx context.Context, c Conn, keys [][]schema.Value, each func(cells []schema.Value) error) error {
	query := t.Dialect.Placeholders(fmt.Sprintf("SELECT %s FROM %s WHERE %s", t.Texts(), t.Dialect.Quote(t.Name), t.Where()))
	for _, key := range keys {
		err := c.Query(ctx, query, t.AppendKeys(nil, key), func(s Scanner) error { return t.EachRow(s, schema.ParseValue, each) })
		if err != nil {
			return err
		}
	}
	return nil
}

// Insert writes new rows. It is an error if one of them exists.
func (t *Table) Insert(ctx context.Context, c Conn, rows [][]schema.Value) error {
	return t.insert(ctx, c, rows, "")
}

// UpdateEach overwrites rows that exist, with one UPDATE for each row. So it fires no trigger of an INSERT, and uses up no number of a sequence.
func (t *Table) UpdateEach(ctx context.Context, c Conn, rows [][]schema.Value) error {
	if t.Keys == len(t.Columns) {
		return nil
	}
	set := strings.Join(t.Dialect.QuoteAll(t.names()[t.Keys:]), " = ?, ")
	query := t.Dialect.Placeholders(fmt.Sprintf("UPDATE %s SET %s = ? WHERE %s", t.Dialect.Quote(t.Name), set, t.Where()))
	columns := first(len(t.Columns))
	return t.execEach(ctx, c, query, append(columns[t.Keys:], columns[:t.Keys]...), rows)
}

// Put inserts rows, or overwrites them if they exist. A conflict with another row in a unique index is an error.
func (t *Table) Put(ctx context.Context, c Conn, rows [][]schema.Value) error {
	return t.insert(ctx, c, rows, t.overwrite())
}

// Delete deletes the rows that have these keys, if they exist.
func (t *Table) Delete(ctx context.Context, c Conn, keys [][]schema.Value) error {
	switch t.Dialect {
	case sqldialect.PostgreSQL:
		return t.deletePostgreSQL(ctx, c, keys)
	case sqldialect.MySQL:
		return t.DeleteMySQL(ctx, c, "", keys)
	}
	return t.ExecSQLite(ctx, c, "DELETE FROM "+t.Dialect.Quote(t.Name), nil, "", keys)
}

// insert inserts rows in their order. conflict ends each statement.
func (t *Table) insert(ctx context.Context, c Conn, rows [][]schema.Value, conflict string) error {
	head := fmt.Sprintf("INSERT INTO %s (%s) ", t.Dialect.Quote(t.Name), t.Dialect.List(t.names()...))
	switch t.Dialect {
	case sqldialect.PostgreSQL:
		return t.insertPostgreSQL(ctx, c, head, conflict, rows)
	case sqldialect.MySQL:
		return t.insertMySQL(ctx, c, head, conflict, rows)
	}
	return t.execEach(ctx, c, head+"VALUES "+places(len(t.Columns))+conflict, first(len(t.Columns)), rows)
}

// overwrite returns the end of an INSERT that overwrites the rows that exist.
func (t *Table) overwrite() string {
	names := t.Dialect.QuoteAll(t.names())
	key, others := names[:t.Keys], names[t.Keys:]
	if t.Dialect == sqldialect.MySQL {
		if len(others) == 0 {
			others = key[:1]
		}
		return " ON DUPLICATE KEY UPDATE " + joined(others, ", ", func(i int, name string) string {
			value := sqldialect.Inserted(name)
			if i == 0 {
				value = sqldialect.GuardUpsert(value, t.Dialect.Quote(t.Name), key, sqldialect.Inserted)
			}
			return name + " = " + value
		})
	}
	conflict := " ON CONFLICT (" + strings.Join(key, ", ") + ") "
	if len(others) == 0 {
		return conflict + "DO NOTHING"
	}
	return conflict + "DO UPDATE SET " + joined(others, ", ", func(_ int, name string) string { return name + " = excluded." + name })
}

// Where returns a condition for the key of one row, on SQLite and MySQL.
func (t *Table) Where() string {
	return "(" + strings.Join(t.Dialect.QuoteAll(t.names()[:t.Keys]), " = ? AND ") + " = ?)"
}

// AppendKeys appends the keys of rows to the arguments of a statement, on SQLite and MySQL.
func (t *Table) AppendKeys(args []any, rows ...[]schema.Value) []any {
	for _, r := range rows {
		for i := range t.Keys {
			args = append(args, t.Dialect.Argument(r[i], &t.Columns[i].Type))
		}
	}
	return args
}

// appendCells appends some cells of a row to the arguments of a statement.
func (t *Table) appendCells(args []any, columns []int, row []schema.Value) []any {
	for _, i := range columns {
		args = append(args, t.Dialect.Argument(row[i], &t.Columns[i].Type))
	}
	return args
}

// chunks divides rows into the parts that one statement takes. A part has at most rowsMax rows, and at most
// bytesMax in the texts of the columns. A row that is larger stands alone.
func chunks(rows [][]schema.Value, columns []int, rowsMax, bytesMax int) iter.Seq[[][]schema.Value] {
	return func(yield func([][]schema.Value) bool) {
		from, size := 0, 0
		for i, r := range rows {
			own := 0
			for _, c := range columns {
				own += len(r[c].Text)
			}
			if i > from && (i-from >= rowsMax || size+own > bytesMax) {
				if !yield(rows[from:i]) {
					return
				}
				from, size = i, 0
			}
			size += own
		}
		if from < len(rows) {
			yield(rows[from:])
		}
	}
}

// first returns the indexes of the first n columns.
func first(n int) []int {
	columns := make([]int, n)
	for i := range columns {
		columns[i] = i
	}
	return columns
}

// places returns a row of n arguments.
func places(n int) string { return "(?" + strings.Repeat(", ?", n-1) + ")" }

// joined makes a text of each name, and joins the texts.
func joined(names []string, between string, text func(i int, name string) string) string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = text(i, name)
	}
	return strings.Join(all, between)
}

// TryWrites runs an INSERT, an UPDATE and a DELETE that match no row. It fails if the user lacks a privilege for the table.
func (t *Table) TryWrites(ctx context.Context, c Conn) error {
	name := t.Dialect.Quote(t.Name)
	columns := t.Dialect.List(t.names()...)
	last := t.Dialect.Quote(t.Columns[len(t.Columns)-1].Name)
	const none = " WHERE 1 = 0"
	err := ExecAll(ctx, c,
		"INSERT INTO "+name+" ("+columns+") SELECT "+columns+" FROM "+name+none,
		"UPDATE "+name+" SET "+last+" = "+last+none,
		"DELETE FROM "+name+none)
	if err != nil {
		return err
	}
	return First(ctx, c, "SELECT 1", new(int)) // a driver may queue statements until the next query
}
