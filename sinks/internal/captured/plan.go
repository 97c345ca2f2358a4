package captured

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
)

// plan is a new version, or what the log lacks for it.
type plan struct {
	version *version
	// uncaptured names a table or a column that the capturer does not write, or is "".
	uncaptured string
	// trimmed has the tables whose copies the log no longer has.
	trimmed []capture.TableName
}

// planVersion decides from where each mirror of a binding gets its rows. parent has ended and can continue with
// the log, or it is nil.
func planVersion(b *Bound, head *capture.Head, parent *version) plan {
	manifest := head.Manifest
	v := &version{
		position:   position{Version: b.Layout.Sink.Version, ID: rand.Text()},
		definition: definition{Format: format, Mirrors: mirrorsOf(b), Objects: objectsOf(b), Manifest: manifest.ID, Goal: head.LSN},
		catalog:    manifest,
	}
	p := plan{version: v}
	for i := range v.Mirrors {
		m, table := &v.Mirrors[i], &b.Mirrors[i].Table
		if parent != nil && (m.inherit(parent, manifest) || m.rekey(parent, table.Rekeyed, manifest)) {
			v.Parent = parent.Version
			v.awaitRepairs(m, table)
			if slices.Contains(parent.Damaged, parent.mirrorOf(cmp.Or(m.RekeyedFrom, m.Table)).Name) {
				v.Damaged = append(v.Damaged, m.Name)
			}
			continue
		}
		m.FilledBy = table.Copy.Number
		m.After = table.Copy.After
		v.Pending = append(v.Pending, m.Table)
		if !m.continues(manifest) {
			p.uncaptured = uncaptured(table, m.Columns)
		} else if m.After+1 < head.Bounds.First {
			p.trimmed = append(p.trimmed, table.TableName)
		}
	}
	v.Record = v.start()
	if v.Parent != 0 && v.Record == parent.Record {
		v.LSN = parent.LSN
		v.Time = parent.Time
	}
	return p
}

// mirrorOf returns the mirror of the table with an ID, or nil.
func (d *definition) mirrorOf(table int64) *mirror {
	return xslices.FindPointer(d.Mirrors, func(m mirror) bool { return m.Table == table })
}

// inherit makes a mirror take its rows from another version, if that has them all.
func (m *mirror) inherit(parent *version, manifest *capture.Manifest) bool {
	old := parent.mirrorOf(m.Table)
	if old == nil || slices.Contains(parent.Pending, m.Table) {
		return false
	}
	for _, c := range m.Columns {
		j := slices.IndexFunc(old.Columns, func(o column) bool { return o.Number == c.Number })
		if j < 0 || old.Columns[j].Type != c.Type && !parent.converts(tableOf(manifest, m.Table), c.Number) {
			return false
		}
	}
	m.FilledBy = old.FilledBy
	m.After = old.appliedAt(&parent.position)
	m.Inherited = m.continues(manifest)
	return m.Inherited
}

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

func uncaptured(table *capture.Table, columns []column) string {
	for _, c := range columns {
		if found := table.Numbered(c.Number); table.ID != 0 && found.Since == 0 {
			return fmt.Sprintf("column %q of table %q", found.Name, table.TableName)
		}
	}
	return fmt.Sprintf("table %q", table.TableName)
}

// seeding returns the statements that copy the parent's mirrors that are not kept. Their names may have changed.
func seeding(v, parent *version, b *Bound) (statements []string) {
	for i, m := range v.Mirrors {
		copyFrom := b.Layout.CopyFrom
		if m.RekeyedFrom != 0 {
			copyFrom = b.Layout.CopyDistinctFrom
		} else if !m.Inherited || m.KeptFrom != 0 {
			continue
		}
		old := parent.mirrorOf(cmp.Or(m.RekeyedFrom, m.Table))
		columns := xslices.Map(m.Columns, func(c column) string {
			return xslices.Find(old.Columns, func(o column) bool { return o.Number == c.Number }).Name
		})
		table := parent.kept().Table(old.Name, parent.Version)
		statements = append(statements, copyFrom(b.Layout.Sink.Views[i], table, columns))
	}
	return statements
}
