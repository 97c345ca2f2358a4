package captured

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
)

// rekey is like [mirror.inherit] for a parent that has the table under its earlier key: see [capture.Rekeyed].
func (m *mirror) rekey(parent *version, from capture.Rekeyed, manifest *capture.Manifest) bool {
	old := parent.mirrorOf(from.Table)
	if old == nil || parent.LSN != from.LSN || parent.Behind && old.KeptFrom != 0 || slices.Contains(parent.Pending, old.Table) {
		return false
	}
	// The list of unstorable values knows rows only by the old key.
	listed := func(c column) bool { return slices.Contains(parent.listed, unstorable.Column(old.Table, c.Number)) }
	differs := func(c column) bool { // in more than whether it takes nulls
		was := xslices.Find(old.Columns, func(o column) bool { return o.Number == c.Number })
		return strings.TrimSuffix(was.Type, "?") != strings.TrimSuffix(c.Type, "?")
	}
	m.FilledBy = old.FilledBy
	if slices.ContainsFunc(old.Columns, listed) || slices.ContainsFunc(m.Columns, differs) || !m.continues(manifest) {
		return false
	}
	m.After = old.appliedAt(&parent.position)
	m.RekeyedFrom = old.Table
	return true
}

// awaitRepairs keeps readers from a mirror that may have lost rows under its new key.
func (v *version) awaitRepairs(m *mirror, t *capture.Table) {
	if m.RekeyedFrom != 0 {
		v.Format = formatKept
	}
	if t.Rekeyed.Table != 0 && t.Repairs != nil {
		v.Goal = max(v.Goal, t.Repairs[0].From) // one commit has all repairs
	}
}

// loadListed sets [version.listed].
func (s *Store) loadListed(ctx context.Context, v *version) error {
	exists, err := s.hasList(ctx)
	if exists {
		v.listed, err = s.list(v.Version).Columns(ctx, s.pool())
	}
	return err
}
