package capturer

import (
	"bytes"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgcopy"
	"github.com/waltz-log/waltz/internal/capture/pgstream"
)

// routes finds the captured tables and columns for the relations that the stream names.
type routes struct {
	described   map[uint32]description
	tables      map[uint32][]*capture.Table // of each leaf; empty for a relation that is known, but not captured
	partitioned []*capture.Table
	cache       map[uint32][]*route
}

// description is what the stream has said about a relation.
type description struct {
	columns []pgstream.Column
	covered bool // the manifest comes from a later look at the catalog
}

func newRoutes() *routes { return &routes{described: map[uint32]description{}} }

// use makes the routes lead to the tables of a manifest.
func (r *routes) use(m *capture.Manifest) {
	r.tables = map[uint32][]*capture.Table{}
	r.cache = map[uint32][]*route{}
	r.partitioned = nil
	for i := range m.Tables {
		t := &m.Tables[i]
		for _, oid := range t.Identity.Leaves() {
			r.ignore(oid)
			if t.ID != 0 {
				r.tables[oid] = append(r.tables[oid], t)
			}
		}
		for _, repair := range t.Repairs {
			for _, oid := range repair.Relations {
				r.ignore(oid)
			}
		}
		if t.ID != 0 && t.Identity.Partitioned() {
			r.partitioned = append(r.partitioned, t)
		}
	}
}

// ignore makes a relation known.
func (r *routes) ignore(oid uint32) {
	if _, known := r.tables[oid]; !known {
		r.tables[oid] = nil
	}
}

func (r *routes) describe(oid uint32, columns []pgstream.Column) {
	r.described[oid] = description{columns: columns}
	delete(r.cache, oid)
}

// cover notes that the manifest is newer than the description of a relation.
func (r *routes) cover(oid uint32) {
	r.described[oid] = description{columns: r.described[oid].columns, covered: true}
	delete(r.cache, oid)
}

// of returns the routes of a relation.
func (r *routes) of(oid uint32) []*route {
	found, cached := r.cache[oid]
	if !cached {
		for _, t := range r.tables[oid] {
			found = append(found, newRoute(t, r.described[oid]))
		}
		r.cache[oid] = found
	}
	return found
}

// doubts returns the tables that may be wrong after a change of a relation, in a transaction at a position.
// If the relation is not known, those are all that could have had it as a partition.
func (r *routes) doubts(oid uint32, at capture.LSN) (tables []*capture.Table, known bool) {
	routes := r.of(oid)
	for _, route := range routes {
		if !route.fits(at) && !rereads(route.table, oid, at) {
			tables = append(tables, route.table)
		}
	}
	if _, known := r.tables[oid]; known {
		return tables, true
	}
	for _, t := range r.partitioned {
		if !skips(t, at) {
			tables = append(tables, t)
		}
	}
	return tables, false
}

// truncated returns the tables that have lost all their rows with some relations, and the partitions of other
// tables that need a repair.
func (r *routes) truncated(oids []uint32, at capture.LSN) (whole []*capture.Table, partitions []uint32) {
	leaves := map[*capture.Table][]uint32{}
	var tables []*capture.Table
	for _, oid := range oids {
		for _, t := range r.tables[oid] {
			if leaves[t] = append(leaves[t], oid); len(leaves[t]) == 1 && !skips(t, at) {
				tables = append(tables, t)
			}
		}
	}
	for _, t := range tables {
		if len(leaves[t]) == len(t.Identity.Leaves()) {
			whole = append(whole, t)
		} else {
			partitions = append(partitions, slices.DeleteFunc(leaves[t], func(oid uint32) bool { return rereads(t, oid, at) })...)
		}
	}
	return whole, partitions
}

// skips reports whether a table's first copy stands in for a transaction whose commit starts at a position.
func skips(t *capture.Table, at capture.LSN) bool { return at < t.Copy.From && firstCopy(t) }

// rereads reports whether a repair stands in for the changes of a partition in a transaction at a position.
func rereads(t *capture.Table, oid uint32, at capture.LSN) bool {
	return slices.ContainsFunc(t.Repairs, func(r capture.Repair) bool { return at < r.From && slices.Contains(r.Relations, oid) })
}

// mayLackKey reports whether a table's key may have had duplicates or nulls in a transaction at a position.
func mayLackKey(t *capture.Table, at capture.LSN) bool {
	return slices.ContainsFunc(t.Repairs, func(r capture.Repair) bool { return at < r.From && r.OfKey() })
}

// route leads from a relation to a table.
type route struct {
	table  *capture.Table
	reads  *pgcopy.Table
	width  int     // of the relation's rows
	fields []field // for each captured column, the key first
	// The relation lacks a column as the catalog has it: one from an earlier copy, or one that begins with this copy.
	lacksOld, lacksNew bool
}

type field struct {
	column int
	place  int  // in the relation's rows
	inOld  bool // an old row has it
	isNew  bool // it begins with this copy

	labels map[string]uint32 // see [capture.Enum.Writers]
}

func newRoute(t *capture.Table, relation description) *route {
	described := relation.columns
	r := &route{table: t, reads: pgcopy.NewTable(t), width: len(described)}
	named := xslices.Map(described, func(d pgstream.Column) []int { return t.EverNamed(d.Name) })
	for i, c := range r.reads.Columns {
		f := field{column: c.Number, isNew: c.Since == t.Copy.Number}
		identity := slices.IndexFunc(t.Identity.Columns, func(id capture.ColumnIdentity) bool { return id.Number == c.Number })
		f.place = placeOf(t, c.Number, named)
		if relation.covered && t.NeverRenamed(c.Number) {
			f.place = slices.IndexFunc(described, func(d pgstream.Column) bool { return d.Name == c.Name })
		}
		if f.place >= 0 && (identity < 0 || !t.Identity.Columns[identity].Had(described[f.place].Type)) {
			f.place = -1
		}
		if identity >= 0 {
			f.labels = t.Identity.Columns[identity].Enum.Writers
		}
		f.inOld = f.place >= 0 && described[f.place].Key
		if f.place < 0 || i < r.reads.Keys && !f.inOld {
			r.lacksNew = r.lacksNew || f.isNew
			r.lacksOld = r.lacksOld || !f.isNew
		}
		r.fields = append(r.fields, f)
	}
	return r
}

// fits reports whether the relation has all columns that a transaction at a position must have.
func (r *route) fits(at capture.LSN) bool {
	return !r.lacksOld && (!r.lacksNew || at < r.table.Copy.From)
}

// key appends the key of an old row.
func (r *route) key(cells []capture.Cell, old []pgstream.Value) []capture.Cell {
	for _, f := range r.fields[:r.reads.Keys] {
		cells = append(cells, capture.Cell{Column: f.column, Value: old[f.place].Text})
	}
	return cells
}

// row appends the cells of a new row, without those that the source has not sent.
func (r *route) row(cells []capture.Cell, m *pgstream.Message, at capture.LSN) []capture.Cell {
	early := at < r.table.Copy.From
	for _, f := range r.fields {
		var value pgstream.Value
		if !early || !f.isNew {
			value = m.New[f.place]
		}
		if value.Unchanged && f.inOld && len(m.Old) > 0 {
			value = m.Old[f.place]
		}
		if !value.Unchanged {
			cells = append(cells, capture.Cell{Column: f.column, Value: value.Text})
		}
	}
	return cells
}

// moves reports whether an update changes the key.
func (r *route) moves(m *pgstream.Message) bool {
	return len(m.Old) > 0 && slices.ContainsFunc(r.fields[:r.reads.Keys], func(f field) bool { return f.differs(m) })
}

// keepsAll reports whether an update is known to change no captured column.
func (r *route) keepsAll(m *pgstream.Message, version int) bool {
	return sendsOldRows(version) && len(m.Old) > 0 && !slices.ContainsFunc(r.fields, func(f field) bool { return !f.inOld || f.differs(m) })
}

// sendsOldRows reports whether the old rows of a version of PostgreSQL are right. Before 15.6 and 16.2, they may
// have a null in place of an added column's default.
func sendsOldRows(version int) bool {
	return version >= 160002 || version >= 150006 && version < 160000
}

// differs reports whether an update changes a field that its old row has.
func (f field) differs(m *pgstream.Message) bool {
	old, now := m.Old[f.place], m.New[f.place]
	return !now.Unchanged && (old.Unchanged || !bytes.Equal(now.Text, old.Text) || (now.Text == nil) != (old.Text == nil))
}

// complete returns all cells of a row: those that the source has sent, and the others from a read, which may be nil.
func (r *route) complete(sent []capture.Cell, read [][]byte) []capture.Cell {
	cells := make([]capture.Cell, len(r.fields))
	for i, f := range r.fields {
		cells[i].Column = f.column
		if len(sent) > 0 && sent[0].Column == f.column {
			cells[i] = sent[0]
			sent = sent[1:]
		} else if read != nil {
			cells[i].Value = read[i]
		}
	}
	return cells
}
