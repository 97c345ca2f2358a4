package mysql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Insert inserts new rows. If a row exists already, [Set.Exec] fails (1062). Rows are
// inserted in the order in which they are added. The order of the primary key is the
// fastest.
//
// Declare one Insert for a table and use it everywhere. It may be used concurrently.
type Insert struct {
	Table   string
	Columns []string
}

// For returns an empty set of rows to insert.
func (i Insert) For(tx *Tx) *Set {
	return tx.set(shape{
		statement: statement{head: insertHead(i.Table, i.Columns)},
		table:     i.Table, puts: len(i.Columns),
	})
}

// Upsert inserts rows, or changes them if they exist. Several rows with the same key
// may be added, and are merged. If a row conflicts with another row in a unique index,
// [Set.Exec] fails with a data error.
//
// A row has its values in the order Key, Put, Add, Keep, Sum, Least, Greatest, Same. With one of
// the last four, rows are not merged, but written in the order in which they are added.
//
// An amount to add need not be a valid value itself, such as -3 for an unsigned column. But then
// each row takes a statement, so [Update] is faster for such changes.
type Upsert struct {
	Table string
	Key   []string // columns of the primary key
	Put   []string // columns that are set to the value of the last row added
	Add   []string // columns of integers, to which the values of all rows are added
	Keep  []string // columns that are set only if the row is new, to the value of the first row added

	Sum      []string // columns of any number, to which the value is added
	Least    []string // columns that keep the smallest value; NULL counts as none
	Greatest []string // columns that keep the largest value; NULL counts as none
	Same     []string // columns NOT NULL that never change: another value is an error (1048)
}

// For returns an empty set of rows to insert or change.
func (u Upsert) For(tx *Tx) *Set { return tx.set(u.shape(tx.server)) }

// rows returns a set for the rows of Waltz's own tables.
func (u Upsert) rows(s server, max int) *Set { return &Set{shape: u.shape(s), max: max} }

func (u Upsert) shape(s server) shape {
	columns := u.columns()
	given := func(column string) string { return s.inserted(quote(column)) }
	return shape{
		statement: statement{
			head: insertHead(u.Table, columns),
			tail: s.upsertAlias() + " ON DUPLICATE KEY UPDATE " + u.changes(given, s.inserted),
		},
		table: u.Table, keys: len(u.Key), puts: len(u.Put), adds: len(u.Add), keeps: len(columns) - len(u.Key) - len(u.Put) - len(u.Add),
		ordered: len(u.Sum)+len(u.Least)+len(u.Greatest)+len(u.Same) == 0,
		upsert:  &u,
	}
}

func (u *Upsert) columns() []string {
	return slices.Concat(u.Key, u.Put, u.Add, u.Keep, u.Sum, u.Least, u.Greatest, u.Same)
}

// changes returns the assignments for a row that exists. given returns the expression for the value
// that was added to the set. inserted is for [sqldialect.GuardUpsert], and nil in an UPDATE.
func (u *Upsert) changes(given, inserted func(column string) string) string {
	var changes []string
	choose := func(columns []string, expression string) {
		for _, c := range columns {
			value := strings.NewReplacer("old", quote(u.Table)+"."+quote(c), "new", given(c)).Replace(expression)
			if len(changes) == 0 && inserted != nil && len(u.Key) > 0 {
				value = sqldialect.GuardUpsert(value, quote(u.Table), xslices.Map(u.Key, quote), inserted)
			}
			changes = append(changes, quote(c)+" = "+value)
		}
	}
	choose(u.Put, "new")
	choose(u.Add, "old + new")
	choose(u.Sum, "old + new")
	choose(u.Least, "IF(old IS NULL OR new < old, new, old)")
	choose(u.Greatest, "IF(old IS NULL OR new > old, new, old)")
	choose(u.Same, "IF(old = new, old, NULL)")
	if len(changes) == 0 { // a row that exists is not changed, and is not an error
		choose(u.Key[:1], "old")
	}
	return strings.Join(changes, ", ")
}

func insertHead(table string, columns []string) string {
	return "INSERT INTO " + quote(table) + " (" + xslices.Join(columns, ", ", quote) + ") VALUES "
}

// Update changes existing rows. If a row does not exist, [Set.Exec] fails with a
// [*MissingRowsError]. Several changes of the same row may be added, and are merged. Keys
// must be integers.
//
// A change has its values in the order Key, Put, Add. If the values of a column mix
// integers, floats, strings or bytes, each row takes a statement, which is slower.
type Update struct {
	Table string
	Key   []string // columns of the primary key, or a part of it that is unique
	Put   []string // columns that are set to the value of the last change added
	Add   []string // columns of integers, to which the values of all changes are added
}

// For returns an empty set of changes.
func (u Update) For(tx *Tx) *Set { return tx.set(u.shape(tx.server)) }

func (u Update) shape(s server) shape {
	var changes []string
	for i, c := range u.Put {
		changes = append(changes, fmt.Sprintf("t.%s = n.p%d", quote(c), i))
	}
	for i, c := range u.Add {
		changes = append(changes, fmt.Sprintf("t.%s = t.%[1]s + n.a%d", quote(c), i))
	}
	return shape{
		statement: statement{
			head:     "UPDATE " + s.tableHead(len(u.Key), len(u.Put), len(u.Add)),
			tail:     joined(u.Table, u.Key) + " SET " + strings.Join(changes, ", "),
			before:   s.tableRow(),
			complete: true,
			asTable:  true,
		},
		table: u.Table, keys: len(u.Key), puts: len(u.Put), adds: len(u.Add), ordered: true, numberKeys: true,
	}
}

// Delete deletes rows, if they exist. Keys must be integers.
type Delete struct {
	Table string
	Key   []string // columns of the primary key, or of any part of it
}

// For returns an empty set of keys whose rows are deleted.
func (d Delete) For(tx *Tx) *Set { return tx.set(d.shape(tx.server)) }

func (d Delete) shape(s server) shape {
	return shape{
		statement: statement{
			head:   "DELETE t FROM " + s.tableHead(len(d.Key), 0, 0),
			tail:   joined(d.Table, d.Key),
			before: s.tableRow(),
		},
		table: d.Table, keys: len(d.Key), ordered: true, numberKeys: true,
	}
}

// tableHead returns the text before rows that are used as a table. The table has the
// columns k0, k1 and so on, then p0 and a0 in the same way. The first SELECT finds no row,
// but gives the columns their names. MariaDB's VALUES can't do that.
func (s server) tableHead(keys, puts, adds int) string {
	var columns []string
	for i := range keys {
		columns = append(columns, fmt.Sprintf("0 AS k%d", i))
	}
	for i := range puts {
		columns = append(columns, fmt.Sprintf("NULL AS p%d", i))
	}
	for i := range adds {
		columns = append(columns, fmt.Sprintf("0 AS a%d", i))
	}
	return "(SELECT " + strings.Join(columns, ", ") + " FROM DUAL WHERE false UNION ALL VALUES "
}

// joined returns the text after these rows. It names their table n, and joins it with the
// real one. With STRAIGHT_JOIN, the server looks up the rows in their order.
func joined(table string, key []string) string {
	var on []string
	for i, c := range key {
		on = append(on, fmt.Sprintf("t.%s = n.k%d", quote(c), i))
	}
	return ") AS n STRAIGHT_JOIN " + quote(table) + " AS t ON " + strings.Join(on, " AND ")
}
