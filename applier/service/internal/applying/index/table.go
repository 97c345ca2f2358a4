package index

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// TableName is the name of the table with the entries.
const TableName = viewstate.EntriesTable

// entryMax is the size of the largest key of that table: a hash, an order and a row's key.
const entryMax = 2700

var columns = []sqltable.Column{
	{Name: "entry", Type: schema.Type{Kind: schema.Bytes, Length: entryMax}},
	{Name: "index_id", Type: schema.Type{Kind: schema.Int32}},
	{Name: "row_key", Type: schema.Type{Kind: schema.Text}},
}

// Table returns the table with the entries, as a database has it.
func Table(d sqldialect.Dialect) *sqltable.Table {
	return &sqltable.Table{Dialect: d, Name: TableName, Columns: columns, Keys: 1}
}

// Stored is an entry as the table has it.
type Stored struct {
	Hash     uint64 // of the value's lock
	Position string
	Index    int32
	Key      string // of the row
}

// Of returns how the entry of a member is stored.
func Of(e *model.Entry, key string) Stored {
	return Stored{Hash: e.Lock.Hash(), Position: e.Position, Index: e.Of.Index.ID, Key: key}
}

// Cells returns the entry as a row of the table.
func (s Stored) Cells() []schema.Value {
	return []schema.Value{entryKey(s.Hash, s.Position), {Int: int64(s.Index)}, {Text: s.Key}}
}

// OfCells is the reverse of [Stored.Cells].
func OfCells(cells []schema.Value) (Stored, error) {
	key := cells[0].Text
	if len(key) < 8 {
		return Stored{}, fmt.Errorf("the table %s has an entry that Waltz has not written: %x", TableName, key)
	}
	hash := binary.BigEndian.Uint64([]byte(key[:8]))
	return Stored{Hash: hash, Position: key[8:], Index: int32(cells[1].Int), Key: cells[2].Text}, nil
}

func entryKey(hash uint64, position string) schema.Value {
	key := binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(position)), hash)
	return schema.Value{Text: string(append(key, position...))}
}

// Changes collects the entries that a batch removes and adds. The zero value has none.
type Changes struct{ removed, added [][]schema.Value }

// Add adds what happens to a row in one index. Each row may be added only once for each index. With
// unread, nobody knows whether the row existed before.
func (c *Changes) Add(m *model.Move, unread bool) {
	same := m.From == m.To
	if m.From.Member() && !same {
		c.removed = append(c.removed, Of(&m.From, m.Key).Cells())
	}
	if m.To.Member() && (!same || unread) {
		c.added = append(c.added, Of(&m.To, m.Key).Cells())
	}
}

// Write makes the changes. An entry that is removed may be missing, and one that is added may exist.
func (c *Changes) Write(ctx context.Context, tx model.View) (err error) {
	table := Table(tx.Dialect)
	byKey := func(a, b []schema.Value) int { return strings.Compare(a[0].Text, b[0].Text) }
	slices.SortFunc(c.removed, byKey) // neighbours share their pages
	slices.SortFunc(c.added, byKey)
	if len(c.removed) > 0 {
		err = table.Delete(ctx, tx.Conn(), c.removed)
	}
	if err == nil && len(c.added) > 0 {
		err = table.Put(ctx, tx.Conn(), c.added)
	}
	if err != nil {
		return fmt.Errorf("write the entries of indexes: %w", err)
	}
	return nil
}

// Load returns the first entries of each span, in their order. The spans have different hashes, and
// the same direction.
func Load(ctx context.Context, v model.View, spans []Span, limit int) (map[uint64][]Stored, error) {
	ranges := make([]sqltable.Range, len(spans))
	for i, s := range spans {
		ranges[i] = sqltable.Range{From: entryKey(s.Hash, s.From), Before: entryKey(s.Hash, s.Before)}
		if s.Before == end && s.Hash < math.MaxUint64 { // the same, and shorter
			ranges[i].Before = entryKey(s.Hash+1, "")
		}
	}
	found := make(map[uint64][]Stored, len(spans))
	err := Table(v.Dialect).LoadRanges(ctx, v.Conn(), ranges, spans[0].Descending, limit, func(cells []schema.Value) error {
		s, err := OfCells(cells)
		found[s.Hash] = append(found[s.Hash], s)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the entries of indexes: %w", err)
	}
	for _, entries := range found {
		spans[0].sort(entries)
	}
	return found, nil
}
