package replay

import (
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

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
	r.makeRoom()

	changed := map[model.RowID]int{} // indexes in e.Rows
	for i := range writes {
		w := &writes[i]
		if !wanted(w.Of.Table) {
			continue
		}
		old := rowtype.Missing
		at, again := changed[w.ID()]
		if again {
			old = e.Rows[at].After
		} else if w.Needs != model.NeedsNothing {
			old = r.get(w.ID()).row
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
