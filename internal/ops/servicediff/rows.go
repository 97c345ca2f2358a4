package servicediff

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowkey"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

const pageRows, examplesMax = 500, 10

// scan compares all rows. Databases sort keys in different ways, so it looks each key up instead of merging.
func (c *comparison) scan(ctx context.Context, t *Table) error {
	t.unscanned = t.followed && slices.ContainsFunc(t.kinds, func(h waltz.Header) bool { return c.between[h] })
	if t.unscanned {
		t.Unsettled = 1 // at least the row that has changed
		return nil
	}

	for side, s := range c.sides {
		index := sqltable.Table{Dialect: s.db.Dialect, Name: t.in[side].Name, Keys: t.in[side].Keys}
		index.Columns = t.in[side].Columns[:index.Keys]
		page := sqltable.Page{Limit: pageRows}

		for read := 0; ; read += pageRows {
			c.Progress(fmt.Sprintf("%+q of %+q: %d rows read", t.Name, s.service, read))
			var keys [][]schema.Value
			err := index.LoadPage(ctx, sqltable.Standard(s.tx), page, func(key []schema.Value) error {
				keys = append(keys, slices.Clone(key))
				return nil
			})
			if err == nil {
				err = c.compare(ctx, t, keys, side == 1)
			}
			if err != nil {
				return fmt.Errorf("compare %s: %w", t.Name, err)
			}

			if len(keys) < pageRows {
				break
			}
			page.After = keys[pageRows-1]
		}
	}
	return nil
}

func (c *comparison) recheck(ctx context.Context, t *Table) error {
	if t.unscanned {
		return c.scan(ctx, t)
	}

	keys := t.postponed
	t.postponed = nil
	return c.compare(ctx, t, keys, false)
}

// compare judges or postpones some rows. In the second pass of a scan, it skips those that the first has seen.
func (c *comparison) compare(ctx context.Context, t *Table, keys [][]schema.Value, secondPass bool) error {
	keyColumns := t.in[0].Columns[:t.in[0].Keys]
	for page := range slices.Chunk(keys, pageRows) {
		rows := [2]map[string][]schema.Value{{}, {}}
		for side, table := range t.in {
			table.Dialect = c.sides[side].db.Dialect
			err := table.Load(ctx, sqltable.Standard(c.sides[side].tx), page, func(row []schema.Value) error {
				rows[side][rowkey.Text(keyColumns, row)] = slices.Clone(row)
				return nil
			})
			if err != nil {
				return err
			}
		}

		for _, key := range page {
			text := rowkey.Text(keyColumns, key)
			switch lock := waltz.LockName(t.Name); {
			case secondPass && rows[0][text] != nil:
			case t.followed: // scan has found it unchanged
				c.judge(t, text, rows[0][text], rows[1][text])
			case c.changed[lock.Text(text).Hash()], c.changed[lock.Int(key[0].Int).Hash()]: // the key's Go type chooses one
				t.postponed = append(t.postponed, key)
			default:
				c.judge(t, text, rows[0][text], rows[1][text])
			}
		}
	}
	t.Unsettled = len(t.postponed)
	return nil
}

// judge counts a row, which is nil where it is missing.
func (c *comparison) judge(t *Table, key string, a, b []schema.Value) {
	var found []string
	if lacking := slices.Index([]int{len(a), len(b)}, 0); len(a) != len(b) {
		found = append(found, "missing in "+c.sides[lacking].name)
		t.differing = slices.Clone(t.Columns)
	}
	for i := range min(len(a), len(b)) {
		isJSON := t.in[0].Columns[i].Type.Kind == schema.JSON
		if a[i] != b[i] && (!isJSON || !reflect.DeepEqual(decoded(a[i]), decoded(b[i]))) {
			found = append(found, t.Columns[i])
			t.differing = xslices.AppendNew(t.differing, t.Columns[i])
		}
	}

	t.Rows++
	if len(found) > 0 {
		t.Different++
		if t.Different <= examplesMax {
			t.Examples[key] = strings.Join(found, ", ")
		}
	}
}

// decoded returns JSON in a form in which the order of fields does not count.
func decoded(v schema.Value) (tree any) {
	d := json.NewDecoder(strings.NewReader(v.Text))
	d.UseNumber()
	if d.Decode(&tree) != nil {
		return v
	}
	return tree
}
