package replay

import (
	"log/slog"
	"math"
	"slices"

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
	r := &Rows{memory: m, first: first, last: math.MaxUint64}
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
	first, last uint64 // both are in the range
	all         packed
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
	r.all.Close()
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
func (r *Rows) Err() error { return r.all.Err() }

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
	if !r.inRange(id) {
		return entry{}
	}
	return r.all.decode(r.all.Get(r.all.keyOf(id)))
}

// Set stores a row, unless the row is outside the range.
func (r *Rows) Set(id model.RowID, row rowtype.Row) { r.put(id, entry{row: row}) }

func (r *Rows) put(id model.RowID, e entry) {
	if r.inRange(id) {
		r.all.Put(r.all.keyOf(id), r.all.encode(e))
	}
}

// take removes an entry, and returns it. From then on, no row may be changed.
func (r *Rows) take(id model.RowID) entry { return r.all.decode(r.all.Take(r.all.keyOf(id))) }

// takeRest calls each with the entries that were not taken. Some may be empty.
func (r *Rows) takeRest(each func(model.RowID, entry)) {
	for key, value := range r.all.Rest() {
		if id := r.all.idOf(key); r.inRange(id) {
			each(id, r.all.decode(value))
		}
	}
}

// makeRoom keeps the rows within their share of the memory.
func (r *Rows) makeRoom() {
	share := r.memory.BytesMax / len(r.memory.open)
	bytesMax := max(share-r.all.IndexBytes(), share/4)
	if r.all.HeldBytes() > bytesMax && !r.NoFiles {
		r.all.FilterBytes = share
		err := r.all.Spill()
		if err == nil {
			return
		}

		r.NoFiles = true
		if r.first == 0 {
			r.memory.Logger.Warn("the rows don't fit into memory, so the log is read many times, and time_left is for one pass: with room for temporary files, once is enough", "error", err)
		}
	}

	for r.all.HeldBytes() > bytesMax && r.all.Held() > 1 && r.first < r.last {
		r.last = r.first + (r.last-r.first)/2
		r.all.Forget(func(key string) bool { return !r.inRange(r.all.idOf(key)) })
	}
}
