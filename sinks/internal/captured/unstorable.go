package captured

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

func (s *Store) list(version int, mirrors ...mirror) unstorable.List {
	kept := map[int64]int{}
	for _, m := range mirrors {
		if m.KeptFrom != 0 {
			kept[m.Table] = m.KeptFrom
		}
	}
	return unstorable.List{Dialect: s.dialect, Sink: s.sink, Version: version, Kept: kept}
}

// forgetList returns the statements that remove the entries which only a dropped version has used.
func (s *Store) forgetList(ctx context.Context, version int) ([]string, error) {
	if exists, err := s.hasList(ctx); !exists || err != nil {
		return nil, err
	}
	all, err := s.readPositions(ctx, s.pool())
	var others []unstorable.List
	for _, p := range all {
		switch v, err := s.load(ctx, &p); {
		case errors.Is(err, errStored): // it may use any entry
			return nil, nil
		case errors.Is(err, errChanged): // it is gone
		case err != nil:
			return nil, err
		case v.Version != version:
			others = append(others, s.list(v.Version, v.Mirrors...))
		}
	}
	return []string{s.list(version).Forget(others)}, err
}

func (s *Store) hasList(ctx context.Context) (bool, error) {
	return s.registry.Catalog().Exists(ctx, s.list(0).Table())
}

// prepareList creates the list of unstorable values if the views need it. It returns the statements that seed it.
func (s *Store) prepareList(ctx context.Context, v *version, needed bool) (seeding []string, _ error) {
	list := s.list(v.Version, v.Mirrors...)
	exists, err := s.hasList(ctx)
	if err != nil || !exists && !needed {
		return nil, err
	}
	if !exists {
		return nil, s.registry.Prepare(ctx, []string{upkeep.Store{Dialect: s.dialect}.Create(list.Table(), unstorable.Definition)})
	}
	from := list
	if !v.Seeded && v.Parent != 0 {
		parent, err := s.load(ctx, &position{Version: v.Parent})
		if err != nil {
			return nil, err
		}
		from = s.list(v.Parent, parent.Mirrors...)
	}
	listed, err := from.Columns(ctx, s.pool())
	var own []string
	for _, m := range v.Mirrors {
		for _, c := range m.Columns {
			if name := unstorable.Column(m.Table, c.Number); (v.Seeded || m.Inherited) && slices.Contains(listed, name) {
				own = append(own, name)
			}
		}
	}
	if own == nil {
		return nil, err
	}
	if !needed {
		return nil, errors.New("the mirrors lack values that the target can't store: correct them, and run waltz sink rebuild")
	}
	return append(list.Inherit(from, own), s.raiseFormat(v.Version)), err
}

// raiseFormat returns the statement that makes release 0.4.0 refuse a version. It would take the nulls for values.
func (s *Store) raiseFormat(version int) string {
	return fmt.Sprintf(`UPDATE %s SET definition = replace(definition, '{"format":%d,', '{"format":%d,') WHERE version = %d`, s.versions, format, formatKept, version)
}

// listEdits has what a batch has yet to write to the list. It grows with the piece.
// Each column with entries is in it, by the ID of its table and its number.
type listEdits map[int64]map[int]rowEdits

// rowEdits has new entries, and nil for removed ones, by the hashes of their keys.
type rowEdits = map[string]*unstorable.Entry

func (e listEdits) addColumn(table int64, number int) {
	if e[table] == nil {
		e[table] = map[int]rowEdits{}
	}
	e[table][number] = rowEdits{}
}

// storable notes what a change does to the list, and returns the change with nulls for the values that the target
// can't store. If its key has one, the result is nil.
func (b *batch) storable(ctx context.Context, m *decoder, c *capture.Change) (*capture.Change, error) {
	out := *c
	out.Cells = slices.Clone(c.Cells)
	key := make([]rules.Value, m.changes.View.Keys)
	texts := make([]string, len(key))
	entries := map[int]*unstorable.Entry{}
	result := &out
	for n, cell := range c.Cells {
		if cell.Column >= len(m.index) || m.index[cell.Column] < 0 {
			continue
		}
		i := m.index[cell.Column]
		value, reason := m.columns[i].Try(cell.Value)
		entries[cell.Column] = nil
		if reason != "" {
			entries[cell.Column] = &unstorable.Entry{Reason: reason, Since: time.Now()}
			out.Cells[n].Value = nil
		}
		if i >= len(key) {
			continue
		}
		key[i] = value
		texts[i] = fmt.Sprintf("%.100q", cell.Value)
		if reason != "" {
			key[i] = rules.Value{Null: true, Text: string(cell.Value)}
			result = nil
		}
	}
	if c.Op == capture.Delete {
		b.unlist(m, key)
		return result, nil
	}
	for column, e := range entries {
		if e != nil {
			e.Key = strings.Join(texts, ", ")
			if err := b.beginColumn(ctx, m.Table, column); err != nil {
				return nil, err
			}
			b.bytes += cellBytes + len(e.Reason) + len(e.Key)
		}
		if rows := b.edits[m.Table][column]; rows != nil {
			rows[hashOf(key)] = e
		}
	}
	return result, nil
}

func hashOf(key []rules.Value) string {
	h := sha256.New()
	for _, v := range key {
		fmt.Fprintf(h, "%d %q %t ", v.Int, v.Text, v.Null)
	}
	return fmt.Sprintf("%.16x", h.Sum(nil))
}

// unlist removes the entries of a row.
func (b *batch) unlist(m *decoder, key []rules.Value) {
	for _, rows := range b.edits[m.Table] {
		rows[hashOf(key)] = nil
		b.bytes += cellBytes
	}
}

// beginColumn prepares the first entry of a column. Readers may still have the views of an earlier release, which would show the null.
func (b *batch) beginColumn(ctx context.Context, table int64, column int) error {
	if b.edits[table][column] != nil {
		return nil
	}
	b.edits.addColumn(table, column)
	guarded, err := b.tx.ShowsGuards(ctx, b.tx.Conn())
	if err != nil {
		return err
	}
	if !guarded {
		return dataError{errors.New("the target can't store a value, and the views that guard against it are not published yet")}
	}
	return sqltable.ExecAll(ctx, b.tx.Conn(), b.store.raiseFormat(b.version.Version))
}

// decode is [decoder.decode], and keeps the list if the views have guards. A change without a view must be skipped.
func (b *batch) decode(ctx context.Context, m *decoder, c *capture.Change) (rules.Change, int, error) {
	change, bytes, wrong := m.decode(c, &b.cells)
	if err := b.readList(ctx); err != nil {
		return change, 0, err
	}
	switch {
	case b.edits == nil, wrong == nil && b.edits[m.Table] == nil:
	case c.Op == capture.Truncate:
		return change, bytes, b.writeList(ctx, b.tx.Unstorable().ForgetTable(m.Table))
	default:
		c, err := b.storable(ctx, m, c)
		if c == nil {
			return rules.Change{}, 0, err
		}
		change, bytes, wrong = m.decode(c, &b.cells)
	}
	if wrong != nil {
		return change, 0, dataError{wrong}
	}
	return change, bytes, nil
}

// readList reads which columns have entries, once in a batch. Without guards, the edits stay nil.
func (b *batch) readList(ctx context.Context) error {
	if b.edits != nil || b.tx.Sink.Guarded == nil {
		return nil
	}
	listed, err := b.tx.Unstorable().Columns(ctx, b.tx.Conn())
	b.edits = listEdits{}
	for _, column := range listed {
		b.edits.addColumn(unstorable.ParseColumn(column))
	}
	return err
}

// writeList writes the edits, and then executes some statements.
func (b *batch) writeList(ctx context.Context, then ...string) error {
	for table, columns := range b.edits {
		for number, rows := range columns {
			if err := b.tx.Unstorable().Write(ctx, b.tx.Conn(), unstorable.Column(table, number), rows); err != nil {
				return err
			}
			clear(rows)
		}
	}
	return sqltable.ExecAll(ctx, b.tx.Conn(), then...)
}
