package servicediff

import (
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Table is the result for a shared table.
type Table struct {
	Name      string   `json:"name"`    // of its locks
	Columns   []string `json:"columns"` // that were compared; the key comes first
	Rows      int      `json:"rows"`
	Different int      `json:"different"`
	Unsettled int      `json:"unsettled"` // further rows, which were never seen at one position
	// Examples says for the keys of some different rows which columns differ, or which service lacks the row.
	Examples map[string]string `json:"examples"`

	in        [2]sqltable.Table
	kinds     []txn.Header           // that change it
	postponed map[string]rowdiff.Row // keys, by their texts
	differing []string               // columns
	followed  bool                   // it has no locks
	unscanned bool                   // it is followed, and has changed between the marks of all snapshots so far
}

// findTables finds the shared tables and columns in the deploy metadata.
func (c *comparison) findTables() {
	a, b := &c.Versions[0], &c.Versions[1]
	c.addTables(a.Locked, b.Locked, false)
	if c.oneService() { // a followed table is private to its service
		c.addTables(a.Followed, b.Followed, true)
	}
}

func (c *comparison) addTables(first, second map[string]viewstate.Locked, followed bool) {
	a, b := &c.Versions[0], &c.Versions[1]
	for _, lock := range slices.Sorted(maps.Keys(first)) {
		ours := first[lock]
		theirs, shared := second[lock]
		if !shared {
			continue
		}

		t := &Table{Name: lock, Examples: map[string]string{}, kinds: slices.Concat(ours.Kinds, theirs.Kinds), followed: followed}
		t.postponed = map[string]rowdiff.Row{}
		key := columnlist.Key(a.Columns[ours.Table])
		t.in = [2]sqltable.Table{{Name: ours.Table, Keys: len(key)}, {Name: theirs.Table, Keys: len(key)}}
		switch {
		case followed && len(a.Marks) > 1:
			c.leaveOut(lock, "it is followed, and each database applies the partitions in its own order")
		case ours.Table == "" || theirs.Table == "":
			c.leaveOut(lock, "a service keeps it with its own SQL")
		case !slices.ContainsFunc(ours.Kinds, func(h txn.Header) bool { return slices.Contains(theirs.Kinds, h) }):
			c.leaveOut(lock, "no common kind changes it")
		case !slices.EqualFunc(key, columnlist.Key(b.Columns[theirs.Table]), t.addColumn):
			c.leaveOut(lock, "its keys have different types")
		default:
			c.addColumns(t, a.Declared.Tables[ours.Table][len(key):], b.Declared.Tables[theirs.Table][len(key):])
			c.Tables = append(c.Tables, t)
		}
	}
}

func (c *comparison) addColumns(t *Table, ours, theirs []columnlist.Column) {
	for _, column := range ours {
		switch other := xslices.Find(theirs, func(o columnlist.Column) bool { return o.Name == column.Name }); {
		case other.Name == "":
		case c.isOwn(t, column.Name):
			c.NotChecked = append(c.NotChecked, t.Name+"."+column.Name+": it is in OwnColumns")
		case !t.addColumn(column, other):
			c.leaveOut(t.Name+"."+column.Name, "its types can't be compared")
		}
	}
}

// leaveOut notes a table or a column that should be equal, and can't be compared.
func (c *comparison) leaveOut(name, reason string) {
	c.NotChecked = append(c.NotChecked, name+": "+reason)
	c.Incomplete = append(c.Incomplete, name)
}

func (c *comparison) isOwn(t *Table, column string) bool {
	return !c.oneService() && slices.ContainsFunc(c.Builds, func(b *contract.Build) bool {
		compared := b.Service == c.Versions[0].Service || b.Service == c.Versions[1].Service
		return compared && b.Table(t.Name) != nil && slices.Contains(b.Table(t.Name).OwnColumns, column)
	})
}

// addColumn adds a column if its values can be compared, and reports that.
func (t *Table) addColumn(ours, theirs columnlist.Column) bool {
	a, b := widened(ours), widened(theirs)
	if a.Kind == 0 || a.Kind != b.Kind || ours.JSON != theirs.JSON {
		return false
	}

	a.Scale = max(a.Scale, b.Scale)
	a.Digits += b.Digits
	t.Columns = append(t.Columns, ours.Name)
	t.in[0].Columns = append(t.in[0].Columns, sqltable.Column{Name: ours.Name, Type: a})
	t.in[1].Columns = append(t.in[1].Columns, sqltable.Column{Name: theirs.Name, Type: a})
	return true
}

// widened returns a type that also holds the values of similar types. An unknown type has no Kind.
func widened(c columnlist.Column) schema.Type {
	t, _ := schema.Parse(c.Type)
	t.Length = 0
	if c.JSON != "" {
		t.Kind = schema.JSON
	} else if t.Kind == schema.Int32 {
		t.Kind = schema.Int64
	}
	return t
}
