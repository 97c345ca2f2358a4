package release

import (
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/gotype"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
)

// Sort is the type of a [Part]. The values are part of the stored hashes.
type Sort string

// The sorts. The comments name the fields of a [Part] that they use.
const (
	Kind     Sort = "kind"      // Kind
	Field    Sort = "field"     // Kind, Name
	GoType   Sort = "go type"   // the field Name of Kind has the Go type Type
	Change   Sort = "change"    // Kind changes the table or entity Name; Type says which of the two
	OwnTable Sort = "own table" // Name; in the metadata also the Kind that writes it
	Table    Sort = "table"     // Table
	Layout   Sort = "layout"    // Table; Type has its columns that are not nullable
	Column   Sort = "column"    // Table, Name and Type of a nullable column

	Ignored  Sort = "ignored"  // the release skips Kind on purpose
	Ignoring Sort = "ignoring" // the release skips Name of Kind on purpose
	Past     Sort = "past"     // the release's tables need all transactions of Kind
)

// Part is a declaration of a program.
type Part struct {
	Sort              Sort
	Kind              txn.Header
	Table, Name, Type string

	KindName string
	Followed bool // the kind is another service's, so other versions need not understand it
}

// String names the part in a message.
func (p Part) String() string {
	switch p.Sort {
	case Field:
		return fmt.Sprintf("the field %q of the kind %q", p.Name, p.KindName)
	case GoType:
		return fmt.Sprintf("the Go type %s in %s", p.Type, p.Of(Field, p.Name, ""))
	case Change:
		return fmt.Sprintf("the %s %s as changed by the kind %q", p.Type, p.Name, p.KindName)
	case OwnTable:
		return "the table " + p.Name
	case Layout:
		return "the changed columns of the table " + p.Table
	case Column:
		return "the column " + p.Table + "." + p.Name
	}
	return fmt.Sprintf("the kind %q", p.KindName)
}

// Of returns a further part of the same kind.
func (p Part) Of(sort Sort, name, typ string) Part {
	p.Sort = sort
	p.Name = name
	p.Type = typ
	return p
}

// TableParts returns the parts of a table. columns has the format of package columnlist.
func TableParts(table, columns string) []Part {
	parts := []Part{{Sort: Table, Table: table}}
	var required []string
	for _, c := range columnlist.Parse(columns) {
		if strings.HasSuffix(c.Type, "?") {
			parts = append(parts, Part{Sort: Column, Table: table, Name: c.Name, Type: c.Type + c.JSON})
		} else {
			required = append(required, c.Name, c.Type+c.JSON)
		}
	}
	return append(parts, Part{Sort: Layout, Table: table, Type: strings.Join(required, " ")})
}

// lacks reports whether the release can't run once the tables of a version have used a part. It is false for
// the parts of a kind or table that the release lacks altogether.
func (r *Release) lacks(p Part, version int) bool {
	inLog := !p.Followed && (p.Sort == Kind || p.Sort == Field || p.Sort == GoType)
	if version != r.Version && !inLog {
		return false
	}
	switch p.Sort {
	case Kind:
		return !r.declares(p) && !r.ignores(p)
	case Field, Change:
		return r.declares(p.Of(Kind, "", "")) && !r.declares(p) && !r.ignores(p)
	case GoType: // the release has decoded all transactions of earlier versions
		own := r.goTypeOf(p.Of(Field, p.Name, ""))
		return version >= r.Version && own != "" && !gotype.Reads(own, p.Type)
	case OwnTable:
		return !r.declares(Part{Sort: OwnTable, Name: p.Name}) && !r.ignores(p)
	case Layout, Column:
		return r.declares(Part{Sort: Table, Table: p.Table}) && !r.declares(p)
	}
	return false
}

// needs reports whether the release can't run once the tables of a version have skipped a part.
func (r *Release) needs(p Part, version int) bool {
	return version == r.Version && r.declares(p) && r.declares(p.Of(Past, "", ""))
}

// ignores reports whether the release skips a part of a kind on purpose.
func (r *Release) ignores(p Part) bool {
	if r.declares(p.Of(Ignored, "", "")) || r.declares(p.Of(Ignoring, "*", "")) {
		return true
	}
	path := strings.Split(p.Name, ".")
	for i := range path {
		if r.declares(p.Of(Ignoring, strings.Join(path[:i+1], "."), "")) {
			return true
		}
	}
	return false
}
