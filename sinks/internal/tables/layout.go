// Package tables writes the rows of a sink. A [Layout] describes the tables of one version. A [Batch] folds
// changes into one for each row, and writes them with few statements, also to the materialized views.
//
// A table t of version 3 has the name t__v3. Readers use the SQL view t, which shows one
// version. So a new version can be built beside the old one, and readers never see an empty or
// mixed table.
package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// partitionColumn is the column with the partition that has written a row. Tables have it if
// several partitions write them, unless the rows are shared.
const partitionColumn = viewstate.PartitionColumn

// Layout says how the tables of a sink look in a database.
type Layout struct {
	Sink       *rules.Sink
	Dialect    sqldialect.Dialect
	Partitions int          // of the log
	External   bool         // the user creates the tables
	Untried    bool         // the SQL views need not be readable, because they may be for another kind of database
	Bulk       bool         // a rebuild writes the tables
	Meter      *rules.Meter // nil: nothing is measured
	Folds      *Folds       // nil: nothing is counted

	// Automatic says that the sink promotes its versions by itself, when they are complete. A refresh
	// then leaves a version alone that readers don't see.
	Automatic bool

	Plans  *Plans // nil: materialized views are ordinary ones
	Keeper *upkeep.Keeper
	// Reached is called between the parts of an online fill, for tests. It may be nil.
	Reached func(stage string)
}

// Spread returns how a table is spread over the partitions. With only one partition, there is
// nothing to spread.
func (l Layout) Spread(v *rules.View) rules.Spread {
	if l.Partitions == 1 || v.Spread == rules.Single || l.Dialect == sqldialect.SQLite && v.Spread == rules.Split { // SQLite has one writer at a time anyway
		return rules.Shared
	}
	return v.Spread
}

// Table returns the name of a table in the database.
func (l Layout) Table(v *rules.View) string { return l.Sink.Kept.Table(v.Table, l.Sink.Version) }

// Keep makes the version use tables of earlier ones. It changes all copies of the layout, so call it before they are used.
func (l Layout) Keep(k viewstate.Kept) {
	if k.Steps != 0 {
		l.Sink.Kept = k
		*l.Plans = Plans{}
	}
}

// NewTables returns the tables that the version creates itself.
func (l Layout) NewTables() []*rules.View {
	return slices.DeleteFunc(slices.Clone(l.Sink.Views), func(v *rules.View) bool { return l.Sink.Kept.Tables[v.Table] != 0 })
}

// Create returns the statements that create the tables, one after the other. With Bulk, it leaves out most indexes.
func (l Layout) Create() []string {
	all := typeStatements(l.Sink.Views, func(n *schema.NativeType) []string { return n.Create })
	all = append(all, l.Sink.CreateTypes...)
	for _, v := range l.NewTables() {
		all = append(all, l.createTable(v))
		if slices.Contains(l.Sink.Private, v.Table) {
			all = append(all, sqlviews.Restrict(l.Dialect, l.Table(v))...)
		}
		for i, columns := range v.Indexes {
			if !l.Bulk || l.mayRefuse(v, columns) {
				all = append(all, l.described(v).CreateIndex(l.indexName(v, i), columns))
			}
		}
		for _, c := range v.Columns {
			if c.Comment != "" && l.Dialect == sqldialect.PostgreSQL { // MySQL has it in the definition of the column
				all = append(all, fmt.Sprintf("COMMENT ON COLUMN %s.%s IS %s", l.Dialect.Quote(l.Table(v)), l.Dialect.Quote(c.Name), l.Dialect.QuoteText(c.Comment)))
			}
		}
	}
	return all
}

// mayRefuse reports whether a row can be too large for an index. That must fail its transaction, and not the whole index.
func (l Layout) mayRefuse(v *rules.View, columns []string) bool {
	const charactersMax = 600 // an entry of PostgreSQL has about 2,700 bytes
	return l.Dialect == sqldialect.PostgreSQL && slices.ContainsFunc(columns, func(name string) bool {
		t := v.Columns[v.Column(name)].Type
		short := t.Length > 0 && t.Length*len(columns) <= charactersMax
		return !short && slices.Contains([]schema.Kind{schema.Text, schema.Bytes, schema.JSON, schema.Native}, t.Kind)
	})
}

func (l Layout) indexName(v *rules.View, i int) string { return fmt.Sprintf("%s_%d", l.Table(v), i+1) }

// LacksIndexes reports whether an index is missing that a rebuild leaves for its end.
func (l Layout) LacksIndexes(ctx context.Context, conn sqltable.Conn) (bool, error) {
	for _, v := range l.NewTables() {
		for i, columns := range v.Indexes {
			state, err := sqlcatalog.On(conn, l.Dialect).Index(ctx, l.Table(v), l.indexName(v, i))
			if err != nil {
				return false, err
			}
			if state != sqlcatalog.IndexValid && !l.mayRefuse(v, columns) {
				return true, nil
			}
		}
	}
	return false, nil
}

// DroppedIndexes returns the indexes of the file's tables that the database lacks.
func (l Layout) DroppedIndexes(ctx context.Context, catalog sqlcatalog.Catalog) (dropped []*ivm.Index, _ error) {
	for _, v := range l.NewTables() {
		for i, columns := range v.Indexes {
			name := l.indexName(v, i)
			state, err := catalog.Index(ctx, l.Table(v), name)
			if err != nil {
				return nil, err
			}
			if state != sqlcatalog.IndexValid {
				dropped = append(dropped, &ivm.Index{Name: name, Table: l.Table(v), Create: []string{l.described(v).CreateIndex(name, columns)}})
			}
		}
	}
	return dropped, nil
}

// EnsureIndexes builds the indexes that a rebuild has left out.
func (l Layout) EnsureIndexes(ctx context.Context, tx sqltable.Conn) error {
	for _, v := range l.NewTables() {
		for i, columns := range v.Indexes {
			name := l.indexName(v, i)
			if err := sqlviews.EnsureIndex(ctx, tx, l.Dialect, l.Table(v), name, l.described(v).CreateIndex(name, columns)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l Layout) createTable(v *rules.View) string {
	t := l.described(v)
	if l.Spread(v) != rules.Shared {
		t.Columns = append(t.Columns, sqltable.Column{Name: partitionColumn, Type: schema.Type{Kind: schema.Int32}})
	}
	return t.CreateWithKey(l.primaryKey(v))
}

func (l Layout) primaryKey(v *rules.View) []string {
	if l.Spread(v) == rules.Split {
		return append(v.KeyNames(), partitionColumn)
	}
	return v.KeyNames()
}

// Drop returns the statements that remove the tables of this version.
func (l Layout) Drop() []string {
	var all []string
	for _, v := range slices.Backward(l.NewTables()) {
		all = append(all, "DROP TABLE IF EXISTS "+l.Dialect.Quote(l.Table(v)))
	}
	return append(all, typeStatements(l.NewTables(), func(n *schema.NativeType) []string { return n.Drop })...)
}

// Show returns the statements that make the SQL views show this version. The registry stores them, and
// earlier releases run them as they are.
func (l Layout) Show() []string {
	all := l.DropViews()
	for _, v := range l.SQLViews() {
		all = append(all, l.Guarded(v).Create(l.Dialect))
	}
	return all
}

// DropViews returns the statements that drop the SQL views, each before the views that it reads.
func (l Layout) DropViews() []string {
	var all []string
	for i := len(l.Sink.Derived) - 1; i >= 0; i-- {
		all = append(all, "DROP VIEW IF EXISTS "+l.Dialect.Quote(l.Sink.Derived[i].Name))
	}
	if l.ViewPlan().Clock() != "" {
		all = append(all, "DROP VIEW IF EXISTS "+l.Dialect.Quote(l.ClockView()))
	}
	for _, v := range l.Sink.Views {
		all = append(all, "DROP VIEW IF EXISTS "+l.Dialect.Quote(v.Table))
	}
	return all
}

// SQLViews returns the SQL views of this version, each after the views that it reads.
func (l Layout) SQLViews() (all []plain.View) {
	for _, v := range l.Sink.Views {
		all = append(all, plain.View{Name: v.Table, SQL: l.read(v)})
	}
	if l.ViewPlan().Clock() != "" {
		all = append(all, plain.View{Name: l.ClockView(), SQL: l.Store().SelectClock(l.ViewPlan())})
	}
	for _, d := range l.Sink.Derived {
		if v := l.ViewPlan().View(d.Name); v != nil {
			d.SQL = l.Store().Select(v)
		} else if d.Materialized { // this SELECT is only tried and compared
			d.SQL = plain.WrapDocuments(l.Dialect, d.SQL)
		}
		all = append(all, plain.View{Name: d.Name, SQL: d.SQL})
	}
	return all
}

// Explain says how the rows of a batch are written.
func (l Layout) Explain() string {
	if l.External {
		return "the rows of a batch are read, and then written with UPDATE and INSERT"
	}
	switch l.Dialect {
	case sqldialect.PostgreSQL:
		return "one INSERT ... SELECT FROM unnest(...) ON CONFLICT for all rows of a batch"
	case sqldialect.MySQL:
		return "few INSERT ... ON DUPLICATE KEY UPDATE with many rows each, as large as the server accepts"
	}
	return "one prepared INSERT ... ON CONFLICT for each row of a batch"
}

// CopyFrom returns the statement that fills a table from some columns of another one.
func (l Layout) CopyFrom(v *rules.View, table string, columns []string) string {
	d := l.Dialect
	return fmt.Sprintf("INSERT INTO %s (%s) SELECT %s FROM %s", d.Quote(l.Table(v)), d.List(v.Names()...), d.List(columns...), d.Quote(table))
}

// CopyDistinctFrom is like [Layout.CopyFrom], but skips the rows whose key has a null or is a duplicate.
func (l Layout) CopyDistinctFrom(v *rules.View, table string, columns []string) string {
	d := l.Dialect
	conditions := xslices.Map(columns[:v.Keys], func(name string) string { return d.Quote(name) + " IS NOT NULL" })
	statement := l.CopyFrom(v, table, columns) + " WHERE " + strings.Join(conditions, " AND ")
	if d == sqldialect.MySQL {
		target, key := d.Quote(l.Table(v)), d.QuoteAll(v.KeyNames())
		first := target + "." + key[0]
		return statement + " ON DUPLICATE KEY UPDATE " + first + " = " + sqldialect.GuardUpsert(first, target, key, sqldialect.Inserted)
	}
	return statement + " ON CONFLICT (" + d.List(v.KeyNames()...) + ") DO NOTHING"
}
