package project

import (
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// MemoryChanges says how a committed transaction changes the values in memory.
func (d *Decoder) MemoryChanges(t *model.Transaction) []memory.Change {
	if t.Kind == nil {
		return nil
	}
	room := len(t.Entities) + len(t.Writes)
	for i := range t.Writes {
		room += len(t.Writes[i].Of.Table.Lookups) // for IndexChanges
	}
	all := make([]memory.Change, 0, room)
	for i := range t.Entities {
		e := &t.Entities[i]
		all = append(all, d.under(t, e.InMemory, e.Lock))
		for _, twin := range d.Program.Subjects[e.Of.LockName] {
			if slices.Contains(t.Kind.Subjects, twin) {
				continue
			}
			if change, fits := twin.Entity.Invalidate(e.TypedKey); fits {
				all = append(all, change)
			}
		}
	}
	certain := d.Certain(t)
	for i := range t.Locked() {
		w := &t.Writes[i]
		if !certain {
			all = append(all, d.under(t, w.Of.Table.Memory.Changed(w.Key), w.Lock))
			continue
		}
		change := w.Of.Table.Memory.Becomes(w.Key, func(old rowtype.Row) rowtype.Row {
			row, err := w.Apply(old)
			if err != nil {
				panic(err) // the memory then asks the tables
			}
			return row
		})
		if w.Needs == model.NeedsMissing { // the instance that has inserted it has it in memory, too
			change = change.FromZero()
		}
		all = append(all, change)
	}
	return all
}

// Certain reports whether the writes of a transaction can't fail, because a decision of this
// version and fence has computed the same rows. Of other transactions, only the tables can tell.
func (d *Decoder) Certain(t *model.Transaction) bool {
	if t.Failed != nil || !t.Own || t.Kind.Foreign() || t.Fence != d.Terms.Number || !d.Signature.Exact(&t.Committed) {
		return false
	}
	for i := range t.Writes {
		if !t.Committed.Took(t.Writes[i].Lock) {
			return false
		}
	}
	return true
}

// under says which lock a change must have taken. Under another fence, this instance does not decide, and
// the writer may have had other keys.
func (d *Decoder) under(t *model.Transaction, c memory.Change, lock waltz.LockID) memory.Change {
	if t.Kind.Unlocked || t.Fence != d.Terms.Number {
		return c
	}
	return c.Under(lock)
}
