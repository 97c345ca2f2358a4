package tables

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// writer writes folded changes to one kind of database, within one SQL transaction.
type writer interface {
	load(ctx context.Context, v *rules.View, keys []Row) ([]Row, error)
	delete(ctx context.Context, v *rules.View, rows []Row) error
	insert(ctx context.Context, v *rules.View, rows []Row) error
	upsert(ctx context.Context, v *rules.View, rows []Row) error
}

// apply folds changes and writes them.
func (l Layout) apply(ctx context.Context, w writer, changes []rules.Change) error {
	begin := time.Now()
	all, err := Fold(l, changes, func(v *rules.View, keys []Row) ([]Row, error) { return w.load(ctx, v, keys) })
	if l.Meter != nil {
		l.Meter.Fold.Add(int64(time.Since(begin)))
	}
	if err != nil {
		return err
	}
	for i := len(all) - 1; i >= 0; i-- { // in reverse order, for foreign keys
		if f := all[i]; len(f.Deletes) > 0 {
			if err := w.delete(ctx, f.View, f.Deletes); err != nil {
				return blame(f.View, changes, err)
			}
		}
	}
	for _, f := range all {
		if len(f.Inserts) > 0 {
			if err := w.insert(ctx, f.View, f.Inserts); err != nil {
				return blame(f.View, changes, err)
			}
		}
		for _, rows := range f.Upserts {
			if err := w.upsert(ctx, f.View, rows); err != nil {
				return blame(f.View, changes, err)
			}
		}
	}
	return nil
}

// Difference is a row that changes. A row that does not exist is nil.
type Difference struct {
	View          *rules.View
	Before, After []rules.Value
}

// try applies changes and returns the rows that they change. The caller rolls them back.
func (l Layout) try(ctx context.Context, w writer, changes []rules.Change) ([]Difference, error) {
	before, err := l.touched(ctx, w, changes)
	if err != nil {
		return nil, err
	}
	if err := l.apply(ctx, w, changes); err != nil {
		return nil, err
	}
	after, err := l.touched(ctx, w, changes)
	if err != nil {
		return nil, err
	}
	var all []Difference
	for i, v := range l.Sink.Views {
		f := &folder{view: v}
		for _, key := range before[i].keys {
			f.encode(key.Cells)
			d := Difference{v, before[i].rows[string(f.key)], after[i].rows[string(f.key)]}
			same := len(d.Before) == len(d.After)
			for c := range min(len(d.Before), len(d.After)) {
				same = same && d.Before[c] == d.After[c]
			}
			if !same {
				all = append(all, d)
			}
		}
	}
	return all, nil
}

// touched has the rows of a table that some changes are for.
type touched struct {
	keys []Row
	rows map[string][]rules.Value
}

func (l Layout) touched(ctx context.Context, w writer, changes []rules.Change) ([]touched, error) {
	all := make([]touched, len(l.Sink.Views))
	for i, v := range l.Sink.Views {
		f, seen := &folder{view: v}, map[string]bool{}
		for j := range changes {
			if changes[j].View != v {
				continue
			}
			if f.encode(changes[j].Cells); !seen[string(f.key)] {
				seen[string(f.key)] = true
				all[i].keys = append(all[i].keys, Row{Cells: changes[j].Cells})
			}
		}
		if all[i].rows = map[string][]rules.Value{}; len(all[i].keys) == 0 {
			continue
		}
		f.sort(all[i].keys)
		rows, err := w.load(ctx, v, all[i].keys)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			f.encode(r.Cells)
			all[i].rows[string(f.key)] = r.Cells
		}
	}
	return all, nil
}

// blame adds the table and the rule to an error of the database. The rule is only known if no
// other one has changed the table, as when a transaction is applied alone.
func blame(v *rules.View, changes []rules.Change, err error) error {
	var change *rules.Change
	for i := range changes {
		switch c := &changes[i]; {
		case c.View != v:
		case change != nil && change.Rule != c.Rule:
			return fmt.Errorf("table %s: %w", v.Table, err)
		default:
			change = c
		}
	}
	e := &rules.Error{Rule: v.Table + "/" + change.Rule.Name, Err: err}
	switch {
	case change.Op() == rules.Insert && is(err, duplicateKey):
		e.Code, e.Text = rules.CodeExists, "the row exists already"
	case is(err, nullValue) && strings.Contains(err.Error(), partitionColumn): // see changes
		e.Code = rules.CodePartition
		e.Text = "another partition of the log has already made this row: make tx.partition a part of the key, or use only add, count, min and max"
	}
	return e
}

// code is the code of an error in each kind of database.
type code struct {
	sqlite   int
	postgres string
	mysql    uint16
}

var (
	duplicateKey = code{1555, "23505", 1062}
	nullValue    = code{1299, "23502", 1048}
)

func is(err error, c code) bool {
	if e, is := errors.AsType[*mysqldriver.MySQLError](err); is {
		return e.Number == c.mysql
	}
	var postgres interface{ SQLState() string }
	var sqlite interface{ Code() int }
	return errors.As(err, &postgres) && postgres.SQLState() == c.postgres || errors.As(err, &sqlite) && sqlite.Code() == c.sqlite
}

// columnsOf returns the indexes of the columns for which a row has values. Those of the key are
// always there.
func columnsOf(v *rules.View, row Row) []int {
	var columns []int
	for i := range v.Columns {
		if i < v.Keys || row.has(i) {
			columns = append(columns, i)
		}
	}
	return columns
}

// changes returns the SET part of an upsert in SQLite and PostgreSQL, where the new row has the
// name excluded.
func (l Layout) changes(v *rules.View, columns []int) string {
	table := l.Dialect.Quote(l.Table(v))
	least, greatest := "least", "greatest"
	if l.Dialect == SQLite { // min and max of two values are null there if one of them is
		least, greatest = "min", "max"
	}
	var all []string
	for _, i := range columns[v.Keys:] {
		c := &v.Columns[i]
		name := l.Dialect.Quote(c.Name)
		old, added := table+"."+name, "excluded."+name
		switch c.Role {
		case rules.RoleOnce:
			continue
		case rules.RoleAdd:
			added = old + " + " + added
		case rules.RoleMin:
			added = fmt.Sprintf("%s(coalesce(%s, %s), coalesce(%[3]s, %[2]s))", least, old, added)
		case rules.RoleMax:
			added = fmt.Sprintf("%s(coalesce(%s, %s), coalesce(%[3]s, %[2]s))", greatest, old, added)
		}
		all = append(all, name+" = "+added)
	}
	if l.Spread(v) == rules.Exclusive { // null is an error in this column
		name := l.Dialect.Quote(partitionColumn)
		all = append(all, fmt.Sprintf("%s = CASE WHEN %s.%[1]s = excluded.%[1]s THEN excluded.%[1]s END", name, table))
	}
	if len(all) == 0 {
		return "DO NOTHING"
	}
	return "DO UPDATE SET " + strings.Join(all, ", ")
}

// conflict returns the columns of the primary key.
func (l Layout) conflict(v *rules.View) string {
	key := v.KeyNames()
	if l.Spread(v) == rules.Split {
		key = append(key, partitionColumn)
	}
	return l.Dialect.quoted(key...)
}

// names returns the names of columns, with the one of the partition if the table has it.
func (l Layout) names(v *rules.View, columns []int) []string {
	names := make([]string, 0, len(columns)+1)
	for _, i := range columns {
		names = append(names, v.Columns[i].Name)
	}
	if l.Spread(v) != rules.Shared {
		names = append(names, partitionColumn)
	}
	return names
}

// own returns a condition for the rows that a partition has written, if the table has a column for
// that. So a partition never reads or deletes the rows of another one.
func (l Layout) own(v *rules.View, partition int32) string {
	if l.Spread(v) == rules.Shared {
		return ""
	}
	return fmt.Sprintf(" AND %s = %d", l.Dialect.Quote(partitionColumn), partition)
}

// where returns a condition for the keys of rows, with its arguments.
func (l Layout) where(v *rules.View, rows []Row) (string, []any) {
	one := make([]string, v.Keys)
	for i := range one {
		one[i] = l.Dialect.Quote(v.Columns[i].Name) + " = ?"
	}
	condition := "(" + strings.Join(one, " AND ") + ")"
	args := make([]any, 0, len(rows)*v.Keys)
	for _, r := range rows {
		for i := range v.Keys {
			args = append(args, l.Dialect.argument(r.Cells[i], &v.Columns[i].Type))
		}
	}
	return strings.Repeat(condition+" OR ", len(rows)-1) + condition, args
}
