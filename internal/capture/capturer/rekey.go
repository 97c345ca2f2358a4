package capturer

import (
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

// errRekey ends a session whose unreleased changes may have the old key. The next one receives them again.
var errRekey = errors.New("a table has another key")

// rekeyed returns an old table under its present key and a new ID, if that change alone would cause a copy.
// Otherwise it returns the old table.
func rekeyed(m *capture.Manifest, old, now *capture.Table, columns []int, why causes) *capture.Table {
	if old == nil || !old.Copy.Ready || old.Repairs != nil || !sendsOldRows(m.Database.Version) || !pgsource.CanRekey(old, now) {
		return old
	}
	t := *old
	t.Key = now.Key
	if reason, _ := decide(&t, now, columns, why); reason != "" {
		return old
	}
	m.Counter++
	t.ID = m.Counter
	t.Rekeyed = capture.Rekeyed{Table: old.ID, LSN: why.released}
	t.Copy.After = capture.BeforeLog
	t.Copy.Reason = "" // sinks would report a copy
	return &t
}

// hasRekeyed reports whether a table has another key, and an ID above a number.
func hasRekeyed(m *capture.Manifest, above int64) bool {
	return slices.ContainsFunc(m.Tables, func(t capture.Table) bool { return t.ID > above && t.Rekeyed.Table != 0 })
}

// copyIsFaster reports whether the reads of single rows for a new key have cost more than a copy of the table.
func (r *recorder) copyIsFaster(t *capture.Table) bool {
	const freeReads, rowsPerRead = 1000, 100
	now := r.catalog.state.Find(t.TableName)
	return t.Rekeyed.Table != 0 && now != nil && int64(r.merge.reads) > freeReads+now.Copy.Estimate/rowsPerRead
}

// sendsOldRows reports whether the old rows of a version of PostgreSQL are right. Before 15.6 and 16.2, they may
// have a null in place of an added column's default.
func sendsOldRows(version int) bool {
	return version >= 160002 || version >= 150006 && version < 160000
}
