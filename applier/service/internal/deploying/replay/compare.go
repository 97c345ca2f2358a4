package replay

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

const (
	pageRows   = 2000    // that one query reads
	unnamedMax = 100_000 // surplus rows whose locks are searched in the log
)

// compareAll compares the tables that the database has with the program's columns.
func (p *pass) compareAll(ctx context.Context, v model.View) error {
	progress := &Progress{Logger: p.Scan.Logger, Doing: "comparing the tables with the replay", Total: p.existing}
	compared := map[*model.Table]*Table{}
	for _, table := range p.Program.Tables {
		was := p.state.record.Tables[table.Name]
		if was == nil || !was.Made {
			continue
		}
		unused, fits := columnlist.Added(was.Columns, table.Rows.String())
		if p.Rewrite != nil {
			unused, fits = otherColumns(was.Columns, table.Rows.String())
		}
		if !fits {
			continue
		}
		t := xslices.Find(p.Tables, func(t *Table) bool { return t.Table == table })
		var indexes []*Entries // they need no replay, so one pass checks all rows
		if t == nil {
			if p.Rewrite == nil {
				indexes = completeIndexes(table, p.state.record)
			}
			t = &Table{Table: table, Excused: map[Excuse]int64{}, Shares: map[Function]*Share{}, Entries: indexes}
			p.Tables = append(p.Tables, t)
		}
		t.excuse = p.excuses[table]
		t.unused = unused
		compared[table] = t
		if err := p.compare(ctx, v, t, indexes, progress); err != nil {
			return fmt.Errorf("compare the table %s: %w", t.Name, err)
		}
	}

	p.rows.takeRest(func(id model.RowID, e entry) {
		if t := compared[id.Of.Table]; t != nil {
			p.judge(t, id, e, rowtype.Missing)
		}
	})
	return p.rows.Err()
}

// otherColumns returns the columns that are new or have another type, and whether the key is the same.
func otherColumns(was, now string) (names []string, sameKey bool) {
	for _, c := range columnlist.Parse(now) {
		if !slices.Contains(columnlist.Parse(was), c) {
			names = append(names, c.Name)
		}
	}
	return names, slices.Equal(columnlist.Key(was), columnlist.Key(now))
}

// compare reads a table, and removes its rows from the replay.
func (p *pass) compare(ctx context.Context, v model.View, t *Table, indexes []*Entries, progress *Progress) error {
	each := func(cells []schema.Value) {
		key, stored := t.RowWithout(t.unused, cells)
		for _, entries := range indexes {
			entries.expect(key, stored)
		}
		if id := (model.RowID{Of: &t.Subject, Key: key}); p.rows.inRange(id) {
			t.Stored++
			p.judge(t, id, p.rows.take(id), stored)
		}
	}
	if err := scanTable(ctx, v, t.Without(v.Dialect, t.unused), each, indexes, progress); err != nil {
		return err
	}
	return p.countSurplus(ctx, v, indexes)
}

// scanTable calls each with all rows of a table. After each page, it looks up the entries that the indexes expect.
func scanTable(ctx context.Context, v model.View, t *sqltable.Table, each func([]schema.Value), indexes []*Entries, progress *Progress) error {
	var last []schema.Value
	for rows := 0; ; {
		before := rows
		err := t.LoadPage(ctx, v.Conn(), sqltable.Page{After: slices.Clone(last), Limit: pageRows}, func(cells []schema.Value) error {
			rows++
			last = append(last[:0], cells[:t.Keys]...)
			each(cells)
			return nil
		})
		for i := 0; err == nil && i < len(indexes); i++ {
			err = indexes[i].lookUp(ctx, v)
		}
		if err != nil || rows-before < pageRows {
			return err
		}
		progress.Add(pageRows)
	}
}

// judge compares one row.
func (p *pass) judge(t *Table, id model.RowID, e entry, stored rowtype.Row) {
	for _, w := range e.writers {
		valueOf(t.Shares, w.Function).Rows++
	}
	d := t.difference(id.Key, e.row, stored)
	if d.Problem == "" {
		return
	}
	if p.Rewrite != nil {
		for _, name := range t.Rows.Changed(nil, e.row, stored) {
			if !slices.Contains(t.unused, name) {
				p.Rewritten = xslices.AppendNew(p.Rewritten, string(t.Subject.LockName)+"."+name)
			}
		}
		return
	}
	if excuse := cmp.Or(e.excuse, t.excuse); excuse != "" {
		t.Excused[excuse]++
		return
	}
	t.Result.Add(d)
	switch {
	case len(e.writers) == 0:
		if len(p.unnamed) < unnamedMax {
			p.unnamed[t.lockOf(id.Key).Hash()] = unnamed{t, id.Key}
		}
	case e.unsampled:
		for _, w := range e.writers {
			t.Shares[w.Function].Wrong.Add(Count{1, w.at})
		}
	default:
		t.ByHand++
	}
}

// difference compares the two rows of a key. The result has no values, because they may be personal data.
func (t *Table) difference(key string, replayed, stored rowtype.Row) rowdiff.Difference {
	if replayed == stored {
		return rowdiff.Difference{}
	}

	cells := func(row rowtype.Row) rowdiff.Row {
		if row == rowtype.Missing {
			return nil
		}
		return t.Rows.Cells(nil, key, row)
	}
	unused := func(column int, _, _ rowdiff.Row) bool { return slices.Contains(t.unused, t.Rows.Columns[column].Name) }
	c := rowdiff.Comparison{Columns: t.Rows.Columns, Keys: t.Rows.Keys, Equal: unused}
	return c.Judge(cells(stored), cells(replayed))
}

func (t *Table) lockOf(key string) waltz.LockID {
	if zero := reflect.Zero(t.KeyType); zero.CanInt() || zero.CanUint() {
		return t.Subject.LockName.Int(t.Rows.Cells(nil, key, rowtype.Missing)[0].Int)
	}
	return t.Subject.LockName.Text(key)
}

// unnamed is a surplus row that no function of the program names.
type unnamed struct {
	table *Table
	key   string
}

// traceUnnamed reads the log again, to find the transactions that have locked the unnamed rows. A row
// without such a transaction was inserted by hand, unless a kind changes its table without locks.
func (p *pass) traceUnnamed(ctx context.Context) error {
	if len(p.unnamed) == 0 {
		return nil
	}
	p.join(func(c *waltz.Committed, terms *fence.Terms) {
		k := p.Program.ByHeader[c.Header]
		for _, hash := range c.LockHashes() {
			if row, has := p.unnamed[hash]; has && k != nil {
				delete(p.unnamed, hash)
				p.explain(row, c, terms, Function{k, terms.Number})
			}
		}
	})
	defer p.reader.Leave()
	err := p.advance(ctx)

	for _, row := range p.unnamed {
		unlocked := func(k *model.Kind) bool { return k.Unlocked && slices.Contains(k.Subjects, &row.table.Subject) }
		if !slices.ContainsFunc(p.Program.Kinds, unlocked) {
			row.table.ByHand++
		}
	}
	return err
}

// explain notes that a transaction has written an unnamed row.
func (p *pass) explain(row unnamed, c *waltz.Committed, terms *fence.Terms, f Function) {
	t := row.table
	parsed, _ := Parse(f, c) // the pass has counted the error
	if excuse := p.excuse(c, terms, parsed, f.Kind.FromNowOn); excuse != "" {
		t.Excused[excuse]++
		t.Result.Surplus--
		t.Result.Examples = slices.DeleteFunc(t.Result.Examples, func(d rowdiff.Difference) bool { return d.Key == row.key })
		return
	}
	share := valueOf(t.Shares, f)
	share.Rows++
	share.Wrong.Add(Count{1, Position{c.Partition, c.ID}})
}
