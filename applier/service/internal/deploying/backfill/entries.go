package backfill

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

type row = rowtype.Row

// eachRow calls found for the rows of a page. It returns their number, and the last key.
func eachRow(ctx context.Context, v model.View, ix *lookup, p sqltable.Page, found func(string, row)) (n int, last string, _ error) {
	t := ix.Table.Without(v.Dialect, ix.absent)
	err := t.LoadPage(ctx, v.Conn(), p, func(cells []schema.Value) error {
		key, row := ix.Table.RowWithout(ix.absent, cells)
		found(key, row)
		n++
		last = key
		return nil
	})
	if err != nil {
		return 0, "", fmt.Errorf("read the table %s: %w", t.Name, err)
	}
	return n, last, nil
}

// eachRowOf calls found for the rows with some keys that exist. No key may come twice.
func eachRowOf(ctx context.Context, v model.View, ix *lookup, keys []string, found func(string, row)) error {
	wanted := xslices.Map(keys, func(key string) []schema.Value { return ix.Table.Rows.Cells(nil, key, rowtype.Missing) })
	t := ix.Table.Without(v.Dialect, ix.absent)
	err := t.Load(ctx, v.Conn(), wanted, func(cells []schema.Value) error {
		found(ix.Table.RowWithout(ix.absent, cells))
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the table %s: %w", t.Name, err)
	}
	return nil
}

// lostEntries reports whether the table of the entries is known not to exist. Only a start creates it.
func (k *Keeper) lostEntries(ctx context.Context) bool {
	var exists bool
	err := k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) (err error) {
		exists, err = sqlcatalog.On(v.Conn(), v.Dialect).Exists(ctx, index.TableName)
		return err
	})
	return err == nil && !exists
}

// loadEntries returns the entries of all indexes that follow one, or the first ones.
func loadEntries(ctx context.Context, v model.View, after *index.Stored, limit int) (all []index.Stored, _ error) {
	page := sqltable.Page{Limit: limit}
	if after != nil {
		page.After = after.Cells()
	}
	err := index.Table(v.Dialect).LoadPage(ctx, v.Conn(), page, func(cells []schema.Value) error {
		e, err := index.OfCells(cells)
		all = append(all, e)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the entries of indexes: %w", err)
	}
	return all, nil
}

// missingEntries returns the row keys of the wanted entries that the database lacks. It changes
// wanted.
func missingEntries(ctx context.Context, v model.View, wanted map[index.Stored]bool) (keys []string, _ error) {
	err := index.Table(v.Dialect).Load(ctx, v.Conn(), cellsOf(slices.Collect(maps.Keys(wanted))), func(cells []schema.Value) error {
		e, err := index.OfCells(cells)
		delete(wanted, e)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the entries of indexes: %w", err)
	}
	for e := range wanted {
		keys = append(keys, e.Key)
	}
	return keys, nil
}

// cellsOf returns entries as rows of their table, in its order.
func cellsOf(entries []index.Stored) [][]schema.Value {
	rows := xslices.Map(entries, index.Stored.Cells)
	slices.SortFunc(rows, func(a, b []schema.Value) int { return strings.Compare(a[0].Text, b[0].Text) })
	return rows
}

// member is a row that is in an index.
type member struct {
	key   string
	value string
}

// verify compares entries with their rows, and returns the members and the superfluous entries. It
// skips the entries of other indexes.
func (ix *lookup) verify(ctx context.Context, v model.View, entries []index.Stored) (members []member, wrong []index.Stored, _ error) {
	entries = slices.DeleteFunc(slices.Clone(entries), func(e index.Stored) bool { return e.Index != ix.ID })
	keys := xslices.Map(entries, func(e index.Stored) string { return e.Key })
	slices.Sort(keys)
	values := map[index.Stored]string{}
	err := eachRowOf(ctx, v, ix, slices.Compact(keys), func(key string, row row) {
		if e, _ := ix.Entry(key, row); e.Member() { // a row that fails is no member
			values[index.Of(&e, key)] = e.Key
		}
	})
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		if value, right := values[e]; right {
			members = append(members, member{e.Key, value})
		} else {
			wrong = append(wrong, e)
		}
	}
	return members, wrong, nil
}

// walkPage is how many entries are read in one snapshot.
const walkPage = 2000

// walk calls visit with the entries of all indexes, page by page.
func (k *Keeper) walk(ctx context.Context, read reader, doing string, visit func(page []index.Stored) (more bool, _ error)) error {
	progress := k.newProgress()
	var after *index.Stored
	for {
		var page []index.Stored
		err := read(ctx, func(ctx context.Context, v model.View) (err error) {
			page, err = loadEntries(ctx, v, after, walkPage)
			return err
		})
		if err != nil || len(page) == 0 {
			return err
		}
		last := page[len(page)-1]
		after = &last
		if more, err := visit(page); err != nil || !more || len(page) < walkPage {
			return err
		}
		progress.log(doing, "percent", (last.Hash>>32)*100>>32) // hashes are spread evenly
	}
}
