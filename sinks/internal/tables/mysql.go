package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/internal/schema"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// mysqlWriter writes many rows with each statement.
type mysqlWriter struct {
	Layout
	inTx
	tx        *mysql.Tx
	partition int32
}

// ApplyMySQL writes the changes of one partition.
func (l Layout) ApplyMySQL(ctx context.Context, tx *mysql.Tx, partition int32, changes []rules.Change) error {
	return l.apply(ctx, &mysqlWriter{l, inTx{tx}, tx, partition}, changes, nil)
}

// TryMySQL is like ApplyMySQL, and returns the rows that change. The caller rolls them back.
func (l Layout) TryMySQL(ctx context.Context, tx *mysql.Tx, partition int32, changes []rules.Change) ([]Difference, error) {
	return l.try(ctx, &mysqlWriter{l, inTx{tx}, tx, partition}, changes)
}

// Limits of a statement that names its rows by their keys.
const (
	namedRowsMax  = 100
	namedBytesMax = 256 << 10 // of the texts that it sets
)

// anyOf returns a condition for the keys of n rows.
func (w *mysqlWriter) anyOf(v *rules.View, n int) string {
	one := w.where(v)
	return "(" + one + strings.Repeat(" OR "+one, n-1) + ")"
}

func (w *mysqlWriter) load(ctx context.Context, v *rules.View, keys []Row, read func(scanner) error) error {
	selected, end := w.loaded(v, w.partition)
	if w.contended(v) {
		end += " FOR UPDATE"
	}
	for some := range slices.Chunk(keys, namedRowsMax) {
		query := fmt.Sprintf("SELECT %s FROM %s WHERE %s%s", selected, w.Dialect.Quote(w.Table(v)), w.anyOf(v, len(some)), end)
		if err := w.query(ctx, query, w.Dialect.keyArguments(nil, v, some...), read); err != nil {
			return err
		}
	}
	return nil
}

func (w *mysqlWriter) delete(ctx context.Context, v *rules.View, rows []Row) error {
	for some := range slices.Chunk(rows, namedRowsMax) {
		if err := w.byKey(ctx, v, "DELETE FROM "+w.Dialect.Quote(w.Table(v)), nil, some); err != nil {
			return err
		}
	}
	return nil
}

func (w *mysqlWriter) write(ctx context.Context, f *Folded) error {
	return f.each(ctx, w.update, w.insert, w.upsert)
}

// update chooses the value of each row with CASE. A join with a table of values would compare texts in
// the collation of the connection.
func (w *mysqlWriter) update(ctx context.Context, v *rules.View, rows []Row) error {
	columns := columnsOf(v, rows[0])[v.Keys:]
	when := " WHEN " + w.where(v) + " THEN ?"
	for len(rows) > 0 {
		some := rows[:fitting(rows, columns)]
		var args []any
		set := make([]string, len(columns))
		for i, c := range columns {
			set[i] = w.Dialect.Quote(v.Columns[c].Name) + " = CASE" + strings.Repeat(when, len(some)) + " END"
			for _, r := range some {
				args = append(w.Dialect.keyArguments(args, v, r), w.Dialect.argument(r.Cells[c], &v.Columns[c].Type))
			}
		}
		if err := w.byKey(ctx, v, fmt.Sprintf("UPDATE %s SET %s", w.Dialect.Quote(w.Table(v)), strings.Join(set, ", ")), args, some); err != nil {
			return err
		}
		rows = rows[len(some):]
	}
	return nil
}

// fitting returns how many rows the next statement takes. It is at least one.
func fitting(rows []Row, columns []int) int {
	size := 0
	for n, r := range rows[:min(len(rows), namedRowsMax)] {
		for _, c := range columns {
			size += len(r.Cells[c].Text)
		}
		if size > namedBytesMax {
			return max(1, n)
		}
	}
	return min(len(rows), namedRowsMax)
}

// byKey executes one statement for some rows. head takes args.
func (w *mysqlWriter) byKey(ctx context.Context, v *rules.View, head string, args []any, rows []Row) error {
	_, err := w.tx.ExecContext(ctx, head+" WHERE "+w.anyOf(v, len(rows))+w.own(v, w.partition), w.Dialect.keyArguments(args, v, rows...)...)
	return err
}

func (w *mysqlWriter) insert(ctx context.Context, v *rules.View, rows []Row) error {
	columns := columnsOf(v, rows[0])
	set := mysql.Insert{Table: w.Table(v), Columns: w.names(v, columns)}.For(w.tx)
	if w.Spread(v) != rules.Shared {
		columns = append(columns, partitionIndex)
	}
	return w.put(ctx, v, set, columns, rows)
}

func (w *mysqlWriter) upsert(ctx context.Context, v *rules.View, rows []Row) error {
	u := mysql.Upsert{Table: w.Table(v), Key: v.KeyNames()}
	byRole := map[rules.Role]*[]string{
		rules.RoleSet: &u.Put, rules.RoleAdd: &u.Add, rules.RoleOnce: &u.Keep, rules.RoleMin: &u.Least, rules.RoleMax: &u.Greatest,
	}
	columns := columnsOf(v, rows[0])[:v.Keys]
	switch w.Spread(v) {
	case rules.Split:
		u.Key = append(u.Key, partitionColumn)
		columns = append(columns, partitionIndex)
	case rules.Exclusive:
		u.Same = []string{partitionColumn}
	}
	// A set takes the values of its columns in this order.
	for _, group := range []*[]string{&u.Put, &u.Add, &u.Keep, &u.Sum, &u.Least, &u.Greatest} {
		for _, i := range columnsOf(v, rows[0])[v.Keys:] {
			c := &v.Columns[i]
			to := byRole[c.Role]
			if c.Role == rules.RoleAdd && (c.Type.Kind == schema.Decimal || c.Type.Kind == schema.Float64) {
				to = &u.Sum
			}
			if to == group {
				*group = append(*group, c.Name)
				columns = append(columns, i)
			}
		}
	}
	if u.Same != nil {
		columns = append(columns, partitionIndex)
	}
	return w.put(ctx, v, u.For(w.tx), columns, rows)
}

// partitionIndex stands for the column with the partition.
const partitionIndex = -1

func (w *mysqlWriter) put(ctx context.Context, v *rules.View, set *mysql.Set, columns []int, rows []Row) error {
	args := make([]any, len(columns))
	for _, r := range rows {
		for i, c := range columns {
			if c == partitionIndex {
				args[i] = w.partition
				continue
			}
			args[i] = w.Dialect.argument(r.Cells[c], &v.Columns[c].Type)
		}
		set.Add(args...)
	}
	return set.Exec(ctx)
}
