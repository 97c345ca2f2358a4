package tables

import (
	"context"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// mysqlWriter writes many rows with each statement.
type mysqlWriter struct {
	writerBase
	tx *mysql.Tx
}

func (w *mysqlWriter) load(ctx context.Context, v *rules.View, keys []Row, read func(scanner) error) error {
	selected, end := w.loaded(v)
	if w.contended(v) {
		end += " FOR UPDATE"
	}
	return w.described(v).SelectMySQL(ctx, w.Conn, selected, end, cellsOf(keys), read)
}

func (w *mysqlWriter) delete(ctx context.Context, v *rules.View, rows []Row) error {
	return w.described(v).DeleteMySQL(ctx, w.Conn, w.own(v), cellsOf(rows))
}

func (w *mysqlWriter) write(ctx context.Context, f *Folded) error {
	return f.each(ctx, w.update, w.insert, w.upsert)
}

func (w *mysqlWriter) update(ctx context.Context, v *rules.View, rows []Row) error {
	return w.described(v).UpdateMySQL(ctx, w.Conn, columnsOf(v, rows[0])[v.Keys:], w.own(v), cellsOf(rows))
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
	u := mysql.Upsert{Table: w.Table(v), Key: w.primaryKey(v)}
	byRole := map[rules.Role]*[]string{
		rules.RoleSet: &u.Put, rules.RoleAdd: &u.Add, rules.RoleOnce: &u.Keep, rules.RoleMin: &u.Least, rules.RoleMax: &u.Greatest,
	}
	columns := columnsOf(v, rows[0])[:v.Keys]
	switch w.Spread(v) {
	case rules.Split:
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
			args[i] = w.Dialect.Argument(r.Cells[c], &v.Columns[c].Type)
		}
		set.Add(args...)
	}
	return set.Exec(ctx)
}

// mysqlMirrorWriter writes mirrors, whose new rows have all columns. It needs no transaction of an applier.
type mysqlMirrorWriter struct{ *mysqlWriter }

func (w mysqlMirrorWriter) write(ctx context.Context, f *Folded) error {
	put := func(ctx context.Context, v *rules.View, rows []Row) error {
		return w.described(v).Put(ctx, w.Conn, cellsOf(rows))
	}
	return f.each(ctx, w.update, put, put)
}
