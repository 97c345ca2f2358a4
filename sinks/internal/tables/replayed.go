package tables

import (
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/base/extsort"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/rowpack"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// replayed is a table of a [Replay].
type replayed struct {
	layout Layout
	view   *rules.View
	sums   []int       // the columns that are sums of floats
	rows   extsort.Map // has the packed histories of each key
	epoch  int64       // each truncate begins the next one

	key, value []byte // buffers
	cells      []rules.Value
}

// history is what the changes have made of a row. In an exclusive table, each partition has its own: a change that was
// applied has found either a row of its partition, or none.
//
// It has the values that are named below, then the row's columns, and then a mass for each sum of floats. A mass is
// the sum of the absolute values.
type history []rules.Value

// The first values of a history.
const (
	existsIn      = iota // the epoch in which the row exists, or 0
	since                // the time of the transaction that has made the row
	lastPartition        // these three are of the last transaction that was for the row
	lastID
	lastTime
	firstColumn
)

func newReplayed(l Layout, v *rules.View, filterBytes int) *replayed {
	t := &replayed{layout: l, view: v, rows: extsort.Map{FilterBytes: filterBytes}, epoch: 1}
	for i, c := range v.Columns {
		if c.Role == rules.RoleAdd && c.Type.Kind == schema.Float64 {
			t.sums = append(t.sums, i)
		}
	}
	return t
}

// width returns the number of values in a history.
func (t *replayed) width() int { return firstColumn + len(t.view.Columns) + len(t.sums) }

// keyOf returns the key of a row. It is valid until the next call.
func (t *replayed) keyOf(cells []rules.Value) []byte {
	t.key = appendKey(t.layout.Dialect, t.key[:0], t.view, cells)
	return t.key
}

// apply changes a row.
func (t *replayed) apply(from Origin, c *rules.Change) error {
	key := t.keyOf(c.Cells)
	t.cells = rowpack.Unpack(t.cells[:0], t.rows.Get(key))
	last := len(t.cells) - t.width()
	if last < 0 || t.layout.Spread(t.view) == rules.Exclusive && t.cells[last+lastPartition].Int != int64(from.Partition) {
		last = len(t.cells)
		t.cells = append(t.cells, make(history, t.width())...)
	}

	if err := t.extend(t.cells[last:], from, c); err != nil {
		return err
	}
	t.value = rowpack.Append(t.value[:0], t.cells)
	t.rows.Put(key, t.value)
	return nil
}

// extend adds a change to a history.
func (t *replayed) extend(h history, from Origin, c *rules.Change) error {
	columns := len(t.view.Columns)
	cells, masses := h[firstColumn:][:columns], h[firstColumn+columns:]

	// A batch may have merged away an overflow. The last sum is exact if it fits.
	e := entry{Row: Row{cells, rules.FirstColumns(columns)}, state: made, own: true, wraps: true}
	if h[existsIn].Int != t.epoch {
		e.state = absent
		h[since].Int = from.Time
		clear(masses)
	}
	if err := e.add(c, t.layout.Dialect); err != nil {
		return err
	}

	copy(cells, e.Cells)
	for i, column := range t.sums {
		if c.Has.Contains(column) {
			masses[i].Int = int64(math.Float64bits(masses[i].Float() + math.Abs(c.Cells[column].Float())))
		}
	}
	h[lastPartition].Int, h[lastID].Int, h[lastTime].Int = int64(from.Partition), from.ID, from.Time
	h[existsIn].Int = 0
	if e.exists() {
		h[existsIn].Int = t.epoch
	}
	return nil
}

// rowOf returns the row that the packed histories of a key have left, with its masses, or nil. The row is valid until
// the next call. conflict says how another partition has reached it.
func (t *replayed) rowOf(packed string) (row rowdiff.Row, conflict string) {
	t.cells = rowpack.Unpack(t.cells[:0], packed)
	all := slices.Collect(slices.Chunk(t.cells, t.width()))
	at := slices.IndexFunc(all, func(h []rules.Value) bool { return h[existsIn].Int == t.epoch })
	if at < 0 {
		return nil, ""
	}

	h := all[at]
	for i, other := range all {
		if i != at && (other[existsIn].Int == t.epoch || other[lastTime].Int > h[since].Int) {
			conflict = fmt.Sprintf("in partition %d, but transaction %d of partition %d is for it, too (%s)",
				h[lastPartition].Int, other[lastID].Int, other[lastPartition].Int, rules.CodePartition)
		}
	}
	return h[firstColumn:], conflict
}

// current returns the row with a key, as the changes so far have left it, or nil. It is valid until the next call.
func (t *replayed) current(key []rules.Value) []rules.Value {
	row, _ := t.rowOf(t.rows.Get(t.keyOf(key)))
	return row
}

// each calls do with the results of rowOf for all rows that exist. Call it once, after the last change.
func (t *replayed) each(do func(row rowdiff.Row, conflict string) error) error {
	for _, packed := range t.rows.Rest() {
		if row, conflict := t.rowOf(packed); row != nil {
			if err := do(row, conflict); err != nil {
				return err
			}
		}
	}
	return t.rows.Err()
}

// withNormalKey changes a row, so that keys which are the same to the database are identical.
func (t *replayed) withNormalKey(row rowdiff.Row) rowdiff.Row {
	for i := range t.view.Keys {
		row[i] = normalKey(t.layout.Dialect, t.view.Columns[i].Type.Kind, row[i])
	}
	return row
}

// rounding is by how much two sums of the same floats may differ, as a part of their mass.
// Their order depends on where batches end.
const rounding = 1e-9

// equal reports whether a column of the table has the value that the replay has.
func (t *replayed) equal(column int, got, want rowdiff.Row) bool {
	a, b := got[column], want[column]
	if i := slices.Index(t.sums, column); i >= 0 && a.Null == b.Null {
		if mass := want[len(t.view.Columns)+i].Float(); math.Abs(a.Float()-b.Float()) <= rounding*mass {
			return true
		}
	}
	return equal(t.layout.Dialect, &t.view.Columns[column].Type, a, b)
}
