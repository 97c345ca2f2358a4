package resolve

import (
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/capture"
)

// Hints returns names that bind no query. They only let a problem tell the new name for an old one.
func Hints(names capture.Names) capture.Names { return capture.Names{"": boundTables(names)} }

func boundTables(names capture.Names) (all []capture.BoundTable) {
	for _, digest := range slices.Sorted(maps.Keys(names)) {
		all = append(all, names[digest]...)
	}
	return slices.DeleteFunc(all, func(b capture.BoundTable) bool { return b.Type })
}

// Renamed returns the table that some query still reads under an old name, or nil.
func Renamed(c *capture.Catalog, old capture.TableName) *capture.Table {
	for _, b := range boundTables(c.Names) {
		if t := b.Table(c); t != nil && b.Written == old && c.Find(old) == nil {
			return t
		}
	}
	return nil
}

// WasColumn reports whether some names have a column under an old name.
func WasColumn(c *capture.Catalog, names capture.Names, old string) bool {
	return slices.ContainsFunc(boundTables(names), func(b capture.BoundTable) bool {
		return slices.ContainsFunc(b.Follow(c).Columns, func(now capture.BoundColumn) bool { return now.Written == old && now.Last != old })
	})
}

// renamedColumn returns the column of some relations that some query still reads under an old name, or nil.
func (r *resolver) renamedColumn(old string, relations []relation) *capture.Column {
	if r.Catalog == nil || r.Bound {
		return nil
	}
	for _, b := range boundTables(r.Catalog.Names) {
		t := b.Table(r.Catalog)
		i := slices.IndexFunc(b.Columns, func(c capture.BoundColumn) bool { return c.Written == old })
		read := slices.ContainsFunc(relations, func(rel relation) bool { return rel.table != nil && rel.table.Found == t })
		if t != nil && i >= 0 && read && t.Column(old) == nil {
			return b.Column(t, b.Columns[i])
		}
	}
	return nil
}

func tableAdvice(old, now capture.TableName) string {
	return fmt.Sprintf("is now %s: write that, with AS %q unless it has an alias", now, old.Name)
}

func columnAdvice(old, now string) string {
	return fmt.Sprintf("is now %q: write that, and in the select list %[1]q AS %q, so that the view's column keeps its name", now, old)
}
