package capture

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Names says what the names in some SELECTs are bound to, by a digest of each SELECT.
//
// A name means the table or column that has it. If none has, it stands for the name to which it was last
// renamed. So a SELECT follows a rename, and also a swap under the old or the new name.
type Names map[string][]BoundTable

// ByNameOnly returns a copy for a source that may have been restored. There, the same numbers may mean other
// tables and columns.
func (n Names) ByNameOnly() Names {
	plain := maps.Clone(n)
	for digest, tables := range n {
		plain[digest] = xslices.Map(tables, func(b BoundTable) BoundTable {
			if !b.Type { // a type has no last name
				b.OID = 0
			}
			return b
		})
	}
	return plain
}

// TypeOID returns the OID to which the name of a type is bound in the source with a publication, or 0.
func (n Names) TypeOID(written TableName, publication uint32) (oid uint32) {
	for _, places := range n {
		for _, b := range places {
			if b.Type && b.Written == written && b.Publication == publication {
				oid = max(oid, b.OID)
			}
		}
	}
	return oid
}

// BoundTable is a place where a SELECT names a table, or a type.
type BoundTable struct {
	Type    bool          `json:"type,omitempty"`
	At      int           `json:"at"` // offset in the SELECT
	Written TableName     `json:"written"`
	Last    TableName     `json:"last"`    // the table's last known name, which outlasts a dump
	Columns []BoundColumn `json:"columns"` // the SELECT sees no others
	OID     uint32        `json:"oid"`
	// Publication tells the source from a restored one, whose numbers mean other tables and columns.
	Publication uint32 `json:"publication"`
}

// BoundColumn is a column of a [BoundTable].
type BoundColumn struct {
	Written string `json:"written"`
	Last    string `json:"last"`
	Number  int    `json:"number"` // 0 if the column is gone
}

func (b *BoundTable) is(t Table) bool {
	return b.OID != 0 && t.Identity.OID == b.OID && t.Identity.Publication == b.Publication
}

// Table returns the table that is meant, or nil. A migration may leave a view under an old name, so views come last.
func (b *BoundTable) Table(c *Catalog) *Table {
	named, last := c.Find(b.Written), c.Find(b.Last)
	if last == nil || last.Identity.View {
		last = cmp.Or(xslices.FindPointer(c.Tables, b.is), last)
	}
	if named == nil || last == nil || last.Identity.View {
		return cmp.Or(named, last)
	}
	// A rename may uncover a table of the same name, later in the search path. Nobody has given it that name.
	path := c.Database.SearchPath
	i := slices.Index(path, last.Schema)
	if uncovered := b.Written.Schema == "" && i >= 0 && i < slices.Index(path, named.Schema); uncovered || named.Identity.View {
		return last
	}
	return named
}

// Column returns the column that is meant, or nil. t is the result of [BoundTable.Table].
func (b *BoundTable) Column(t *Table, c BoundColumn) *Column {
	var same *Column
	if b.is(*t) {
		same = t.Numbered(c.Number)
	}
	return cmp.Or(t.Column(c.Written), t.Column(c.Last), same)
}

// Follow returns a copy with the names and numbers of a later catalog.
func (b BoundTable) Follow(c *Catalog) BoundTable {
	t := b.Table(c)
	if t == nil {
		return b
	}
	b.Columns = xslices.Map(b.Columns, func(bound BoundColumn) BoundColumn {
		found := cmp.Or(b.Column(t, bound), &Column{Name: bound.Last})
		return BoundColumn{Written: bound.Written, Last: found.Name, Number: found.Number}
	})
	b.Last = t.TableName
	b.OID = t.Identity.OID
	b.Publication = t.Identity.Publication
	return b
}

// FormerName is the name that a column had before it was renamed, altered or dropped.
type FormerName struct {
	Name   string `json:"name"`
	Number int    `json:"number"`
}

// KeepNames makes a table remember the names that its columns have had in an earlier manifest.
func (t *Table) KeepNames(was *Table) {
	t.Former = slices.Clip(was.Former)
	for i, c := range was.Columns {
		old := was.Identity.Columns[i]
		untouched := func(now ColumnIdentity) bool { return now.Number == old.Number && now.Version == old.Version }
		if !slices.ContainsFunc(t.Identity.Columns, untouched) {
			t.Former = xslices.AppendNew(t.Former, FormerName{c.Name, c.Number})
		}
	}
}

// NeverRenamed reports whether a column is known to have had its name all the time under the table's ID.
func (t *Table) NeverRenamed(number int) bool {
	return !slices.ContainsFunc(t.Former, func(f FormerName) bool { return f.Number == number })
}

// EverNamed returns the numbers of the columns that have or had a name.
func (t *Table) EverNamed(name string) (numbers []int) {
	if c := t.Column(name); c != nil {
		numbers = append(numbers, c.Number)
	}
	for _, former := range t.Former {
		if former.Name == name {
			numbers = append(numbers, former.Number)
		}
	}
	return numbers
}
