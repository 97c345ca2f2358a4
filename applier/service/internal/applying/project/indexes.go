package project

import (
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

func hasIndexes(w *model.Write) bool { return len(w.Of.Table.Lookups) > 0 }

// changesIndexes reports whether a transaction writes a table that has indexes.
func changesIndexes(t *model.Transaction) bool {
	for i := range t.Writes {
		if hasIndexes(&t.Writes[i]) {
			return true
		}
	}
	return false
}

// IndexChanges appends how a committed transaction changes the indexes in memory.
func (d *Decoder) IndexChanges(to []memory.Change, cache *index.Cache, t *model.Transaction) []memory.Change {
	if !changesIndexes(t) {
		return to
	}
	hashes := d.rowLocks(&t.Committed)
	for i := range t.Writes {
		if n := slices.Index(hashes, t.Writes[i].Lock.Hash()); n >= 0 {
			hashes = slices.Delete(hashes, n, n+1)
		}
	}
	return cache.Changes(to, &index.Commit{Transaction: t, Hashes: hashes, Certain: d.Certain(t)})
}

// rowsToCheck returns the rows, as they are before a transaction, for which it must have taken the locks
// of indexes. The service's own decisions have taken them.
func (f *fold) rowsToCheck(t *model.Transaction) map[model.RowID]rowtype.Row {
	if t.Own || t.Locks() == nil || !changesIndexes(t) {
		return nil
	}
	before := map[model.RowID]rowtype.Row{}
	for i := range t.Writes {
		if w := &t.Writes[i]; hasIndexes(w) {
			before[w.ID()] = f.rows[w.ID()].row
		}
	}
	return before
}

func (f *fold) checkIndexLocks(t *model.Transaction, before map[model.RowID]rowtype.Row) error {
	for i := 0; before != nil && i < len(t.Writes); i++ {
		w := &t.Writes[i]
		if err := CheckIndexLocks(t, &w.Use, before[w.ID()], f.rows[w.ID()].row); err != nil {
			return err
		}
	}
	return nil
}

// CheckIndexLocks returns an error if another program has changed a row without the lock of an index.
// Only the old row tells which values it had, so the decoder can't find that out.
func CheckIndexLocks(t *model.Transaction, row *model.Use, before, after rowtype.Row) error {
	followed := t.Kind.FollowsInto(row.Of)
	for _, ix := range row.Of.Table.Lookups {
		if !t.MustLock(ix) && !followed {
			continue
		}
		m, err := ix.Move(row.Key, before, after)
		if err != nil {
			return err
		}
		if followed { // it needs no lock, but lists must not miss its row
			continue
		}

		for _, u := range m.Locked(nil) {
			if !t.Locks().Took(u.Lock) {
				return unlocked("it changes a row without the lock of the index "+ix.String(), "it changes %s without the lock of %s: its writer must declare the same index, or take the lock %s with that value; if no decision depends on the index, declare the kind with AcceptUnlocked", row, &u, u.Of.LockName)
			}
		}
	}
	return nil
}

// moveEntries adds what has happened to a row since it was last written.
func (r *foldedRow) moveEntries(to *index.Changes) {
	for _, ix := range r.Of.Table.Lookups {
		m, _ := ix.Move(r.Key, r.stored, r.row) // a row that fails is no member
		to.Add(&m, r.stored == model.Unread)
	}
}
