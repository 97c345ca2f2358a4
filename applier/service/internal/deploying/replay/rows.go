package replay

import (
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// Memory divides a budget equally among the [Rows] that are open.
type Memory struct {
	BytesMax int
	Logger   *slog.Logger

	open []*Rows
}

// NewRows returns an empty set for the first pass.
func (m *Memory) NewRows() *Rows { return m.rowsFrom(0) }

func (m *Memory) rowsFrom(first uint64) *Rows {
	r := &Rows{memory: m, first: first, last: math.MaxUint64, all: map[model.RowID]entry{}}
	m.open = append(m.open, r)
	return r
}

// Close closes all rows.
func (m *Memory) Close() {
	for len(m.open) > 0 {
		m.open[0].close()
	}
}

// Rows has all rows whose keys have a hash in a range. When its memory is full, it moves the rows to temporary
// files. Only if those fail, it halves the range.
type Rows struct {
	NoFiles bool // no further rows go to files

	memory      *Memory
	first, last uint64                // both are in the range
	all         map[model.RowID]entry // an entry hides the one in the files, also if it is empty
	bytes       int
	existing    int64 // rows, for the progress
	spill       spill
}

// entry is a row, with what a comparison needs to explain a difference.
type entry struct {
	remarks
	row     rowtype.Row
	writers []writer // a deleted row keeps its entry if it has writers
}

type remarks struct {
	excuse    Excuse
	unsampled bool // a transaction that is no matching sample has changed the row
}

func (r *Rows) close() {
	r.all = nil
	r.spill.Close()
	r.memory.open = slices.DeleteFunc(r.memory.open, func(other *Rows) bool { return other == r })
}

// Last reports whether no further pass is needed.
func (r *Rows) Last() bool { return r.last == math.MaxUint64 }

// Next closes the rows. It returns an empty set for the next pass, or nil after the last pass.
func (r *Rows) Next() *Rows {
	r.close()
	if r.Last() {
		return nil
	}
	return r.memory.rowsFrom(r.last + 1)
}

// Err returns an error if a file could not be read. All results since then are invalid.
func (r *Rows) Err() error { return r.spill.Err() }

// Details describes the pass for the lines on its progress.
func (r *Rows) Details() []any {
	if r.first == 0 {
		return nil
	}
	return []any{"percent_of_rows_done", int(100 * float64(r.first) / math.MaxUint64)}
}

func (r *Rows) inRange(id model.RowID) bool {
	hash := xxh3.HashString(id.Key)
	return r.first <= hash && hash <= r.last
}

func (r *Rows) get(id model.RowID) entry {
	e, has := r.all[id]
	if !has && r.spill.Bytes() > 0 && r.inRange(id) {
		e = r.spill.decode(r.spill.Get(r.spill.keyOf(id), false))
		r.store(id, e)
	}
	return e
}

// Set stores a row, unless the row is outside the range.
func (r *Rows) Set(id model.RowID, row rowtype.Row) { r.put(id, entry{row: row}) }

func (r *Rows) put(id model.RowID, e entry) {
	if !r.inRange(id) {
		return
	}
	if e.empty() {
		e = entry{}
	}

	if r.store(id, e).row != rowtype.Missing {
		r.existing--
	}
	if e.row != rowtype.Missing {
		r.existing++
	}
}

// store replaces an entry in memory, and returns the old one.
func (r *Rows) store(id model.RowID, e entry) entry {
	old, had := r.all[id]
	if had {
		r.bytes -= old.size(id)
	}
	if e.empty() && r.spill.Bytes() == 0 {
		delete(r.all, id)
		return old
	}

	id.Key = strings.Clone(id.Key) // it may share memory with its transaction
	r.all[id] = e
	r.bytes += e.size(id)
	return old
}

// take removes an entry, and returns it. From then on, no row may be changed.
func (r *Rows) take(id model.RowID) entry {
	spilled := r.spill.Get(r.spill.keyOf(id), true)
	if e, has := r.all[id]; has {
		delete(r.all, id)
		return e
	}
	return r.spill.decode(spilled)
}

// takeRest calls each with the entries that were not taken. Some may be empty.
func (r *Rows) takeRest(each func(model.RowID, entry)) {
	for id := range r.all {
		each(id, r.take(id))
	}
	for key, value := range r.spill.Rest() {
		if id := r.spill.idOf(key); r.inRange(id) {
			each(id, r.spill.decode(value))
		}
	}
}

// makeRoom keeps the rows within their share of the memory. It spills all of them, because a busy row returns with one read.
func (r *Rows) makeRoom() {
	share := r.memory.BytesMax / len(r.memory.open)
	bytesMax := max(share-r.spill.Bytes(), share/4)
	if r.bytes > bytesMax && !r.NoFiles {
		r.spill.FilterBytes = share
		err := r.spill.add(r.all)
		if err == nil {
			clear(r.all)
			r.bytes = 0
			return
		}

		r.NoFiles = true
		if r.first == 0 {
			r.memory.Logger.Warn("the rows don't fit into memory, so the log is read many times, and time_left is for one pass: with room for temporary files, once is enough", "error", err)
		}
	}

	for r.bytes > bytesMax && len(r.all) > 1 && r.first < r.last {
		r.halve()
	}
}

func (r *Rows) halve() {
	r.last = r.first + (r.last-r.first)/2
	maps.DeleteFunc(r.all, func(id model.RowID, e entry) bool {
		if r.inRange(id) {
			return false
		}
		r.bytes -= e.size(id)
		return true
	})
}

func (e entry) empty() bool { return e.row == rowtype.Missing && len(e.writers) == 0 }

func (e entry) size(id model.RowID) int {
	const slotBytes, writerBytes = 128, 32
	return slotBytes + len(id.Key) + len(e.row) + writerBytes*cap(e.writers)
}
