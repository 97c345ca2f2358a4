package keyset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// SortedMax is the largest number of rows that are sorted without an index. Each page sorts them again.
const SortedMax = 10_000

// Orders returns the lists of columns along which a request may sort any number of rows.
func (r *Relation) Orders() [][]string {
	var all [][]string
	for _, fields := range r.orders() {
		names := xslices.Map(fields, func(i int) string { return r.Fields[i].Name })
		begins := func(other []string) bool { return len(other) >= len(names) && slices.Equal(other[:len(names)], names) }
		if len(names) > 0 && !slices.ContainsFunc(all, begins) {
			all = append(all, names)
		}
	}
	return all
}

func (r *Relation) orders() [][]int {
	var own []int
	for _, k := range r.Order {
		if r.Fields[k.Field].Name == "" {
			break
		}
		own = append(own, k.Field)
	}
	all := slices.Concat([][]int{own, r.Unique}, r.Indexes)
	for i := range r.Fields {
		if r.freely(i) {
			all = append(all, []int{i})
		}
	}
	return all
}

// freely reports whether a request may sort by a field without an index.
func (r *Relation) freely(i int) bool {
	f := &r.Fields[i]
	return r.Computed && f.Name != "" && f.Type != Other && f.Type != JSON
}

// keys returns the order that a request asks for. It continues with the rest of the index, so that the
// database need not sort. fixed has the columns that it filters by.
func (r *Relation) keys(order []Sort, fixed []int) (keys []Key, indexed bool, _ error) {
	if len(order) == 0 {
		return r.Order, true, nil
	}
	var asked []int
	for i, s := range order {
		field, err := r.column(s.Column)
		if err != nil {
			return nil, false, err
		}
		if slices.ContainsFunc(order[:i], func(other Sort) bool { return other.Column == s.Column }) {
			return nil, false, fmt.Errorf("%w: the order has the column %s twice", ErrQuery, s.Column)
		}
		if f := &r.Fields[field]; f.origin.sortsWrongly(r.Dialect) {
			return nil, false, fmt.Errorf("%w: %s has the column %s as text, which has another order: sort by another column, or use PostgreSQL as the target", ErrQuery, r.Dialect, s.Column)
		}
		keys = append(keys, Key{Field: field, Descending: s.Descending})
		if !slices.Contains(fixed, field) {
			asked = append(asked, field)
		}
	}
	if !slices.ContainsFunc(asked, func(i int) bool { return !r.freely(i) }) {
		return keys, true, nil
	}
	for _, index := range r.orders() {
		index = slices.DeleteFunc(slices.Clone(index), func(i int) bool { return slices.Contains(fixed, i) })
		if len(index) < len(asked) || !slices.Equal(index[:len(asked)], asked) {
			continue
		}
		for _, field := range index[len(asked):] {
			keys = append(keys, Key{Field: field, Descending: keys[len(keys)-1].Descending})
		}
		return keys, true, nil
	}
	return keys, false, nil
}

// term is an element of the ORDER BY of a page.
type term struct {
	Field
	descending, nullsFirst bool
	// exact says that values are equal here if and only if they are equal for the database. Only the terms
	// that stand in for a unique key have it.
	exact bool
}

// terms returns a total order that begins with some keys.
func (r *Relation) terms(keys []Key, fixed []int) []term {
	var all []term
	last := Key{}
	add := func(k Key, fields []Field, exact bool) {
		for n, f := range fields {
			t := term{Field: f, descending: k.Descending != (n == 2), exact: exact} // see comparable for the third
			t.nullsFirst = k.Nulls == "FIRST" || k.Nulls == "" && t.descending == (r.Dialect == sqldialect.PostgreSQL)
			if i := slices.IndexFunc(all, func(other term) bool { return other.SQL == f.SQL }); i >= 0 {
				all[i].exact = all[i].exact || exact
			} else {
				all = append(all, t)
			}
		}
	}
	for _, last = range keys {
		if !slices.Contains(fixed, last.Field) {
			add(last, r.rank(r.Fields[last.Field]), false)
			add(last, r.comparable(r.Fields[last.Field]), false)
		}
	}
	rest := Key{Descending: last.Descending}
	for _, i := range r.Unique {
		if !slices.Contains(fixed, i) {
			add(rest, r.comparable(r.Fields[i]), false)
		}
	}
	if r.Unique != nil {
		return all
	}
	for _, f := range r.Fields {
		loose := r.Dialect == sqldialect.PostgreSQL && (f.class == Decimal || f.class == Float) // 1.0 and 1.00
		switch {
		case f.textDecimal():
			add(rest, r.comparable(f), true)
		case r.Dialect == sqldialect.SQLite, f.class == Text, f.class == JSON, f.class == Other:
			add(rest, []Field{r.bytewise(f)}, true)
		case loose:
			add(rest, r.comparable(f), false)
			add(rest, []Field{r.bytewise(f)}, true)
		default:
			add(rest, r.comparable(f), true)
		}
	}
	return all
}

// SortsByLabels reports whether an order depends on [Origin.Labels].
func (r *Relation) SortsByLabels(order []Sort) bool {
	return slices.ContainsFunc(order, func(s Sort) bool {
		i, err := r.column(s.Column)
		return err == nil && r.Fields[i].origin.Labels != nil
	})
}

// rank returns what sorts a field as its source does, if the database has it as a plain string.
func (r *Relation) rank(f Field) []Field {
	if f.origin.Name == "citext" && r.Dialect != sqldialect.PostgreSQL {
		return []Field{{SQL: "lower(" + f.SQL + ")", class: Text}}
	}
	if len(f.origin.Labels) == 0 {
		return nil
	}
	var cases strings.Builder
	for i, label := range f.origin.Labels {
		fmt.Fprintf(&cases, " WHEN %s THEN %d", r.Dialect.QuoteText(label), i)
	}
	return []Field{{SQL: "(CASE " + f.SQL + cases.String() + " END)", class: Integer}}
}

// comparable returns what sorts a field as ORDER BY does, and compares with a value of a cursor in the same way.
func (r *Relation) comparable(f Field) []Field {
	as := func(class Type, format string, args ...any) Field {
		return Field{SQL: fmt.Sprintf(format, append([]any{f.SQL}, args...)...), NotNull: f.NotNull, class: class, scale: f.scale}
	}
	switch mysql := r.Dialect == sqldialect.MySQL; {
	case f.textDecimal(): // by sign and length, then positive numbers by their digits, and negative ones in reverse
		return []Field{
			as(Integer, "(CASE WHEN %[1]s < '0' THEN -length(%[1]s) ELSE length(%[1]s) END)"),
			as(Text, "(CASE WHEN %[1]s < '0' THEN '' ELSE %[1]s END)"),
			as(Text, "%s"),
		}
	case r.Dialect == sqldialect.SQLite && !f.Stored: // an affinity could convert the cursor's value
		return []Field{as(f.class, "(+%s)")}
	case mysql && f.class == Decimal && !f.Stored: // a quotient has more digits than it shows
		return []Field{as(Decimal, "CAST(%s AS DECIMAL(65, %d))", f.scale)}
	case mysql && f.declared == "FLOAT":
		return []Field{as(Float, "(%s + 0e0)")}
	case mysql && slices.Contains([]string{"ENUM", "SET", "BIT", "YEAR"}, f.declared):
		return []Field{as(Integer, "CAST(%s AS UNSIGNED)")}
	case mysql && f.class == JSON, f.origin.unordered():
		return []Field{r.bytewise(f)}
	}
	return []Field{f}
}

// bytewise returns what sorts a field by the bytes of its string.
func (r *Relation) bytewise(f Field) Field {
	sorted := Field{NotNull: f.NotNull, class: f.class}
	switch r.Dialect {
	case sqldialect.SQLite:
		sorted.SQL = "(+" + f.SQL + " COLLATE BINARY)"
	case sqldialect.PostgreSQL:
		sorted.SQL, sorted.class = "(CAST("+f.SQL+` AS text) COLLATE "C")`, Text
	case sqldialect.MySQL:
		sorted.SQL, sorted.class = "CAST("+f.SQL+" AS BINARY)", Bytes
	}
	return sorted
}

func orderBy(d sqldialect.Dialect, terms []term) string {
	if len(terms) == 0 {
		return ""
	}
	all := make([]string, len(terms))
	for i, t := range terms {
		all[i] = t.SQL
		if t.descending {
			all[i] += " DESC"
		}
		switch usual := t.descending == (d == sqldialect.PostgreSQL); {
		case t.nullsFirst == usual:
		case t.nullsFirst:
			all[i] += " NULLS FIRST"
		default:
			all[i] += " NULLS LAST"
		}
	}
	return " ORDER BY " + strings.Join(all, ", ")
}
