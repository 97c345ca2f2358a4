package capturer_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/waltz"
)

// reader folds the records of a capture into maps. It relies only on what package capture promises.
type reader struct {
	log  *waltz.Client
	next waltz.ID

	manifest *capture.Manifest
	position capture.LSN
	mirrors  map[int64]*mirror // by the table's ID

	ops    map[capture.Op]int
	merged int
	parts  int
	// check is called after each record at which all tables are exact.
	check func() error
}

// mirror has the rows of a table, by their keys.
type mirror struct {
	table    capture.Table
	columns  []int
	filledBy int64
	exact    bool
	rows     map[string]map[int]string
}

const (
	null    = "<null>"
	journal = "journal" // a table with this name gets only inserts
)

func newReader(log *waltz.Client) *reader {
	return &reader{log: log, mirrors: map[int64]*mirror{}, ops: map[capture.Op]int{}, check: func() error { return nil }}
}

// read applies the records that are new.
func (r *reader) read(ctx context.Context) error {
	mark, err := r.log.HighWaterMark(ctx, capture.Partition)
	if err != nil || mark < r.next {
		return err
	}
	for record, err := range r.log.Read(ctx, capture.Partition, r.next, mark) {
		if err == nil {
			err = r.apply(ctx, &record)
		}
		if err == nil && r.exact() {
			err = r.check()
		}
		if err != nil {
			return fmt.Errorf("record %d: %w", record.ID, err)
		}
		r.next = record.ID + 1
	}
	return nil
}

func (r *reader) apply(ctx context.Context, record *waltz.Committed) (err error) {
	switch record.Header {
	case name.Header(capture.KindPart):
		r.parts++
	case name.Header(capture.KindManifest):
		if r.manifest, err = capture.ParseManifest(record); err == nil {
			r.adopt()
		}
	case name.Header(capture.KindCommit):
		commit, err := capture.ParseCommit(record)
		if err != nil {
			return err
		}
		if commit.LSN < r.position || commit.Manifest != r.manifest.ID {
			return fmt.Errorf("a commit at %s with manifest %d follows %s and %d", commit.LSN, commit.Manifest, r.position, r.manifest.ID)
		}
		if commit.Merged {
			r.merged++
		}
		r.position = commit.LSN
		return capture.Reader{Log: r.log, Name: name}.Changes(ctx, record.ID, &commit, &capture.Decoder{}, r.change)
	}
	return err
}

// adopt begins a mirror for each new copy, so that each is tested.
func (r *reader) adopt() {
	r.position = r.manifest.Position.LSN
	mirrors := map[int64]*mirror{}
	for _, t := range r.manifest.Tables {
		if t.ID == 0 {
			continue
		}
		m := r.mirrors[t.ID]
		if old := r.mirrors[t.Rekeyed.Table]; old != nil && r.position == t.Rekeyed.LSN {
			m = &mirror{filledBy: old.filledBy, rows: map[string]map[int]string{}}
			for _, row := range old.rows {
				if key := join(row, t.Key); !strings.Contains(key, null) {
					m.rows[key] = row
				}
			}
		}
		if m == nil || m.filledBy != t.Copy.Number {
			m = &mirror{filledBy: t.Copy.Number, rows: map[string]map[int]string{}}
		}
		m.table = t
		m.exact = t.Copy.Ready
		m.columns = nil
		for _, c := range t.Columns {
			if c.Since > 0 {
				m.columns = append(m.columns, c.Number)
			}
		}
		mirrors[t.ID] = m
	}
	r.mirrors = mirrors
}

func (r *reader) change(c *capture.Change) error {
	r.ops[c.Op]++
	m := r.mirrors[c.Table]
	if m == nil {
		return nil
	}
	if c.Op == capture.Clear {
		region, err := c.Region(m.table.Key)
		maps.DeleteFunc(m.rows, func(_ string, row map[int]string) bool { return within(row, region) })
		return err
	}
	row := map[int]string{}
	for _, cell := range c.Cells {
		if !slices.Contains(m.columns, cell.Column) {
			return fmt.Errorf("column %d of %s is not captured", cell.Column, m.table.TableName)
		}
		row[cell.Column] = null
		if cell.Value != nil {
			row[cell.Column] = string(cell.Value)
		}
	}
	key := join(row, m.table.Key)
	switch c.Op {
	case capture.Put, capture.Copied:
		if len(row) != len(m.columns) || c.Op == capture.Copied && (m.exact || c.Copy != m.filledBy) {
			return fmt.Errorf("%s has got %c with %d cells from copy %d", m.table.TableName, c.Op, len(row), c.Copy)
		}
		if m.table.Name == journal && m.exact && m.rows[key] != nil {
			return fmt.Errorf("row %s was inserted twice", key)
		}
		m.rows[key] = row
	case capture.Patch:
		if old := m.rows[key]; old != nil {
			maps.Copy(old, row)
		}
	case capture.Delete:
		delete(m.rows, key)
	case capture.Truncate:
		clear(m.rows)
	}
	return nil
}

// exact reports whether the reader has all captured tables as the source had them at one position.
func (r *reader) exact() bool {
	for _, m := range r.mirrors {
		if !m.exact {
			return false
		}
	}
	return r.manifest != nil
}

// mirror returns the mirror of a table, or nil.
func (r *reader) mirror(table string) *mirror {
	for _, m := range r.mirrors {
		if m.table.Name == table {
			return m
		}
	}
	return nil
}

// lines returns the rows, sorted.
func (m *mirror) lines() []string {
	lines := []string{}
	for _, row := range m.rows {
		lines = append(lines, join(row, m.columns))
	}
	slices.SortFunc(lines, cmp.Compare)
	return lines
}

func join(row map[int]string, columns []int) string {
	values := make([]string, len(columns))
	for i, number := range columns {
		values[i] = row[number]
	}
	return strings.Join(values, "|")
}

// within evaluates a region whose ranges have natural numbers.
func within(row map[int]string, region capture.Region) bool {
	return !slices.ContainsFunc(region, func(b capture.Bound) bool {
		compare := func(values []string) int {
			return slices.CompareFunc(b.Columns[:len(values)], values, func(column int, value string) int {
				return cmp.Or(cmp.Compare(len(row[column]), len(value)), cmp.Compare(row[column], value))
			})
		}
		listed := b.In == nil || slices.Contains(b.In, row[b.Columns[0]])
		return b.Not == (listed && compare(b.From) >= 0 && (b.To == nil || compare(b.To) < 0))
	})
}
