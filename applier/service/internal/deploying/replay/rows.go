package replay

import (
	"maps"
	"math"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/rowtype"
)

// Rows has all rows whose keys have a hash in a range. When it is full, it halves the range.
type Rows struct {
	first, last     uint64 // both are in the range
	all             map[model.RowID]entry
	bytes, bytesMax int
}

// entry is a row, with what a comparison needs to explain a difference.
type entry struct {
	row       rowtype.Row
	writers   []writer // a deleted row keeps its entry if it has writers
	excuse    Excuse
	unsampled bool // a transaction that is no matching sample has changed the row
}

// NewRows returns an empty set for the first pass.
func NewRows(bytesMax int) *Rows { return rowsFrom(0, bytesMax) }

func rowsFrom(first uint64, bytesMax int) *Rows {
	return &Rows{first: first, last: math.MaxUint64, all: map[model.RowID]entry{}, bytesMax: bytesMax}
}

// Next returns an empty set for the next pass, or nil after the last pass.
func (r *Rows) Next() *Rows {
	if r.last == math.MaxUint64 {
		return nil
	}
	return rowsFrom(r.last+1, r.bytesMax)
}

// PercentBefore returns the share of the rows that earlier passes have had.
func (r *Rows) PercentBefore() int { return int(100 * float64(r.first) / math.MaxUint64) }

func (r *Rows) inRange(id model.RowID) bool {
	hash := xxh3.HashString(id.Key)
	return r.first <= hash && hash <= r.last
}

// Set stores a row, unless the row is outside the range.
func (r *Rows) Set(id model.RowID, row rowtype.Row) { r.put(id, entry{row: row}) }

func (r *Rows) put(id model.RowID, e entry) {
	if !r.inRange(id) {
		return
	}
	r.bytes += e.size(id) - r.all[id].size(id)
	if e.size(id) == 0 {
		delete(r.all, id)
		return
	}
	id.Key = strings.Clone(id.Key) // it may share memory with its transaction
	r.all[id] = e
	for r.bytes > r.bytesMax && len(r.all) > 1 && r.first < r.last {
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

func (e entry) size(id model.RowID) int {
	if e.row == rowtype.Missing && len(e.writers) == 0 {
		return 0
	}
	const slotBytes, writerBytes = 128, 32
	return slotBytes + len(id.Key) + len(e.row) + writerBytes*cap(e.writers)
}

// Effect is what one transaction does to rows.
type Effect struct {
	Rows    []model.ChangedRow // empty if a write has failed
	Updates bool               // a write has depended on the value of a row

	Failed   *model.Write // the write that has failed, or nil
	Failure  error
	Declined bool // the failed write needs a missing row, or inserts an existing row
}

// Evaluate computes the rows of some tables after a transaction, as far as the range allows. It stores nothing.
func (r *Rows) Evaluate(writes []model.Write, wanted func(*model.Table) bool) (e Effect) {
	changed := map[model.RowID]int{} // indexes in e.Rows
	for i := range writes {
		w := &writes[i]
		if !wanted(w.Of.Table) {
			continue
		}
		old := r.all[w.ID()].row
		at, again := changed[w.ID()]
		if again {
			old = e.Rows[at].After
		}
		update := w.Needs == model.NeedsAny || w.Needs == model.NeedsExisting
		e.Updates = e.Updates || update
		if update && !again && !r.inRange(w.ID()) {
			continue
		}
		row, err := w.Apply(old)
		switch {
		case err != nil:
			return Effect{Updates: e.Updates, Failed: w, Failure: err, Declined: declines(w, old)}
		case again:
			e.Rows[at].After = row
		default:
			changed[w.ID()] = len(e.Rows)
			e.Rows = append(e.Rows, model.ChangedRow{Use: w.Use, After: row})
		}
	}
	return e
}

func declines(w *model.Write, old rowtype.Row) bool {
	if old == rowtype.Missing {
		return w.Needs == model.NeedsExisting
	}
	return w.Needs == model.NeedsMissing
}
