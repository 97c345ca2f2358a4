package tables

import (
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// changedRows has the rows that a batch changes in a table, each once.
type changedRows struct {
	view  *rules.View
	rows  []*changedRow // in the order of their keys
	byKey map[string]*changedRow
}

type changedRow struct {
	Row
	first, last rules.Op
}

// changedRows leaves out updates that touch none of some columns.
func (l Layout) changedRows(v *rules.View, columns []string, changes []rules.Change) *changedRows {
	var read uint64
	for _, name := range columns {
		if i := v.Column(name); i >= v.Keys {
			read |= 1 << i
		}
	}
	all := &changedRows{view: v, byKey: map[string]*changedRow{}}
	var key []byte
	for i := range changes {
		c := &changes[i]
		if c.View != v || c.Op() == rules.Update && c.Has&read == 0 {
			continue
		}
		key = appendKey(l.Dialect, key[:0], v, c.Cells)
		r := all.byKey[string(key)]
		if r == nil {
			r = &changedRow{Row: Row{Cells: c.Cells}, first: c.Op()}
			all.byKey[string(key)], all.rows = r, append(all.rows, r)
		}
		r.last = c.Op()
	}
	slices.SortFunc(all.rows, func(a, b *changedRow) int { return compareKeys(v, a.Cells, b.Cells) })
	return all
}

// keysOf returns the keys for a hole, which may name references: see ivm.Keys. It leaves out the rows that are known
// not to exist at this moment. If an insert finds one all the same, the batch fails.
func (u *upkeep) keysOf(name string) *keySet {
	at := turn{name, u.written}
	if u.keys[at] != nil {
		return u.keys[at]
	}
	references := strings.Fields(name)
	all := u.rows[references[0]]
	k := &keySet{view: all.view}
	for _, r := range all.rows {
		if u.written && r.last != rules.Delete || !u.written && r.first != rules.Insert {
			k.rows = append(k.rows, r.Row)
		}
	}
	var key []byte
	for _, reference := range references[1:] {
		parts := strings.Split(reference, ":")
		parent, columns := u.rows[parts[0]], make([]int, len(parts)-1)
		for i := range columns {
			columns[i], _ = strconv.Atoi(parts[i+1]) // the compiler has written it
		}
		cells := make([]rules.Value, len(columns))
		k.rows = slices.DeleteFunc(k.rows, func(r Row) bool {
			for i, c := range columns {
				cells[i] = r.Cells[c]
			}
			key = appendKey(u.Dialect, key[:0], parent.view, cells)
			return parent.byKey[string(key)] != nil
		})
	}
	u.keys[at] = k
	return k
}
