package upkeep

import (
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Changes has the keys of the rows that a batch changes. It implements [Keys].
type Changes struct {
	Dialect sqldialect.Dialect
	// Trial makes statements run even without keys.
	Trial bool

	tables []string // those with changes, sorted
	rows   map[string]Rows
	keys   map[turn]*keySet // by the name of their hole
}

// Rows has the changed rows of one table.
type Rows struct {
	Key     []schema.Type // of the columns by which a batch names rows
	Changed []Row         // each once, in the order of their keys
	// Has reports whether a row with some key is among them.
	Has func(key []schema.Value) bool
}

// Row is a changed row.
type Row struct {
	Cells   []schema.Value // they begin with the key
	New     bool           // it is known not to exist before. If it does, the batch must fail
	Deleted bool
}

// Add adds the rows of a table. Each table that the plan reads must be added, even without rows.
func (c *Changes) Add(table string, rows Rows) {
	if c.rows == nil {
		c.rows = map[string]Rows{}
		c.keys = map[turn]*keySet{}
	}
	c.rows[table] = rows
	if len(rows.Changed) > 0 || c.Trial {
		c.tables = append(c.tables, table)
		slices.Sort(c.tables)
	}
}

// Tables implements [Keys].
func (c *Changes) Tables() []string { return c.tables }

// Reference says which columns of a key are the key of a row in another table.
type Reference struct {
	Table   string
	Columns []int
}

// ParseHole returns the table of a hole for keys, and its references: see ivm.Keys.
func ParseHole(name string) (table string, references []Reference) {
	fields := strings.Fields(name)
	for _, field := range fields[1:] {
		parts := strings.Split(field, ":")
		r := Reference{Table: parts[0]}
		for _, part := range parts[1:] {
			column, _ := strconv.Atoi(part) // the compiler has written it
			r.Columns = append(r.Columns, column)
		}
		references = append(references, r)
	}
	return fields[0], references
}

// keysOf returns the keys for a hole. It skips the rows that are known not to exist at this moment.
func (c *Changes) keysOf(name string, written bool) *keySet {
	at := turn{name, written}
	if c.keys[at] != nil {
		return c.keys[at]
	}
	table, references := ParseHole(name)
	all := c.rows[table]
	k := &keySet{types: all.Key}
	for _, r := range all.Changed {
		if written && !r.Deleted || !written && !r.New {
			k.rows = append(k.rows, r.Cells)
		}
	}
	for _, reference := range references {
		parent := c.rows[reference.Table]
		key := make([]schema.Value, len(reference.Columns))
		k.rows = slices.DeleteFunc(k.rows, func(cells []schema.Value) bool {
			for i, column := range reference.Columns {
				key[i] = cells[column]
			}
			return parent.Has(key)
		})
	}
	c.keys[at] = k
	return k
}
