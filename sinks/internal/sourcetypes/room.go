package sourcetypes

import (
	"cmp"
	"fmt"
	"iter"
	"regexp"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// A mirror's column is never altered. PostgreSQL would refuse that while a view reads it, and a reader's view may
// have another owner. Instead, the column is made with room, and keeps its type while the source's type grows.

// Carry returns a manifest as the sink stores it, with [capture.Column.Mirrored]. was is the one that it has
// stored before, and may be empty.
func (t Target) Carry(was, m *capture.Manifest) *capture.Manifest {
	now := *m
	now.Catalog = cloneColumns(m.Catalog)
	for table, c := range columnsOf(&now.Catalog) {
		old := predecessor(&was.Catalog, table, c)
		grown := old != nil && c.Type.Holds(&old.Type)
		switch {
		case c.Type.Labels != nil, table.Name == "": // a cast needs no room
		case grown && serves(mirrored(old), &c.Type):
			if kept := mirrored(old); kept.SQL != c.Type.SQL {
				c.Mirrored = kept
			}
		default:
			c.Mirrored = t.withRoom(c.Type, table)
		}
	}
	if t.Dialect == postgres {
		carryEnums(&was.Catalog, &now)
	}
	return &now
}

func mirrored(c *capture.Column) *capture.Type { return cmp.Or(c.Mirrored, &c.Type) }

// predecessor returns the column that an earlier catalog has for one of a table, or nil.
func predecessor(was *capture.Catalog, table *capture.Table, c *capture.Column) *capture.Column {
	if same := xslices.FindPointer(was.Tables, func(t capture.Table) bool { return t.ID != 0 && t.ID == table.ID }); same != nil {
		return same.Numbered(c.Number)
	}
	if named := was.Find(table.TableName); named != nil {
		return named.Column(c.Name)
	}
	return nil
}

// serves reports whether a mirror's type can stand for the source's.
func serves(kept, source *capture.Type) bool {
	return kept.Holds(source) && kept.ComparesLike(source) && (kept.Name == source.Name || !source.Array)
}

const (
	// The digits of a numeric with room: what a 64-bit integer has, and the most that many clients accept.
	shortDigits, longDigits = 18, 38
	// roomyColumnsMax is the width of a table up to which a row of MySQL has room for longer strings.
	roomyColumnsMax = 20
)

// withRoom returns a type into which another one can grow, or nil.
func (t Target) withRoom(source capture.Type, table *capture.Table) *capture.Type {
	wide := source
	switch {
	case source.Modifier < 0 || source.Array: // to widen an array, the source rewrites its table
		return nil
	case source.Is("numeric"):
		digits, scale := digitsOf(source.Modifier)
		if source.Modifier != numericModifier(digits, scale) || digits >= longDigits {
			return nil
		}
		room := longDigits
		if t.Dialect != postgres && digits <= shortDigits {
			room = shortDigits
		}
		wide.Modifier = numericModifier(room, scale)
		wide.SQL = fmt.Sprintf("numeric(%d,%d)", room, scale)
	case t.Dialect == postgres && source.Is("varchar", "varbit", "time", "timetz", "timestamp", "timestamptz", "interval"):
		wide.Modifier = -1
		wide.SQL = typeLimit.ReplaceAllString(source.SQL, "")
	case t.Dialect == sqldialect.MySQL && source.Is("varchar") && lengthOf(&source) < varcharMax && len(table.Columns) <= roomyColumnsMax:
		wide.Modifier = varcharMax + modifierOffset
		wide.SQL = fmt.Sprintf("character varying(%d)", varcharMax)
	default:
		return nil
	}
	return &wide
}

// typeLimit matches the length or precision of a type, and the fields of an interval.
var typeLimit = regexp.MustCompile(`\(\d+\)| (?:year|month|day|hour|minute|second).*`)

func numericModifier(digits, scale int) int32 { return int32(digits<<16|scale) + modifierOffset }

// tellsText matches SQL whose meaning may depend on whether a string is a varchar or a text.
var tellsText = regexp.MustCompile(`(?i)\b(?:n?char|character|bpchar|pg_typeof|recursive)\b|array`)

// ForSelects returns a stored catalog in which a varchar stands for a text, or a text for a varchar, only if
// some SELECTs can't tell. For example, only a varchar ignores trailing spaces when it is compared with a char(n).
func ForSelects(stored *capture.Catalog, selects []string) *capture.Catalog {
	exact := cloneColumns(*stored)
	tells := slices.ContainsFunc(selects, tellsText.MatchString)
	for table, c := range columnsOf(&exact) {
		tells = tells || (c.Since > 0 || table.Name == "") && (c.Type.Is("bpchar") || c.Type.Array && c.Type.Is("text", "varchar"))
		if c.Type.Labels == nil && mirrored(c).Name != c.Type.Name {
			c.Mirrored = nil
		}
	}
	if tells {
		return &exact
	}
	return stored
}

// Converts reports whether a target can fill a mirror's column from the one that it had for the same values.
func Converts(was, now *capture.Column, key bool) bool {
	if now.Type.Is("numeric") && now.Type.Modifier < 0 && was.Type.Modifier >= 0 {
		// MySQL has fewer digits before the point then, and SQLite writes the same key with more zeros.
		digits, scale := digitsOf(was.Type.Modifier)
		return !key && digits-scale <= digitsMax-scaleMax
	}
	return now.Type.Labels == nil && now.Type.Holds(&was.Type)
}

func cloneColumns(c capture.Catalog) capture.Catalog {
	c.Objects = slices.Clone(c.Objects)
	c.Tables = slices.Clone(c.Tables)
	for i := range c.Tables {
		c.Tables[i].Columns = slices.Clone(c.Tables[i].Columns)
	}
	return c
}

// columnsOf also yields the types that the SELECTs name, as columns of a table without a name.
func columnsOf(c *capture.Catalog) iter.Seq2[*capture.Table, *capture.Column] {
	return func(yield func(*capture.Table, *capture.Column) bool) {
		for i := range c.Objects {
			if !yield(&capture.Table{}, &c.Objects[i].Column) {
				return
			}
		}
		for i := range c.Tables {
			for j := range c.Tables[i].Columns {
				if !yield(&c.Tables[i], &c.Tables[i].Columns[j]) {
					return
				}
			}
		}
	}
}
