package resolve

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Mirror is what stands for a table of the source. Its names need no quotes, unless they are keywords.
type Mirror struct {
	Name    string
	Numbers []int    // of the source's columns, in the mirror's order
	Columns []string // the mirror's names for them
}

// Rewritten is a query over mirrors.
type Rewritten struct {
	SQL   string
	edits []edit // in the order of the text
}

// edit replaces a part of the original, which may be empty.
type edit struct {
	from, to int
	text     string
}

// Original returns the offset in the original query for one in the rewritten query.
func (w Rewritten) Original(at int) int {
	for _, e := range w.edits {
		if at < e.from {
			break
		}
		if at < e.from+len(e.text) {
			return e.from
		}
		at -= len(e.text) - (e.to - e.from)
	}
	return at
}

// Rewrite returns the query for a database that has mirrors instead of the tables. The result must have no
// problems, and each mirror must have the columns that are used.
//
// All names keep their meaning, and the columns of the result keep their names. Expressions are left to the edits.
func (r *Result) Rewrite(d sqldialect.Dialect, mirrors map[capture.TableName]Mirror, edits ...func(Editor)) (Rewritten, []Problem) {
	w := &rewriter{Result: r, Query: r.query, dialect: d, mirrors: mirrors, replaced: map[int]string{}, appended: map[int]string{}}
	if d != sqldialect.PostgreSQL {
		w.respell()
		w.checkRivals()
		w.checkStars()
	}
	for _, t := range r.Tables {
		w.table(t)
	}
	for _, ref := range r.references {
		w.reference(ref)
	}
	for _, u := range r.unnamed {
		w.nameOutput(u)
	}
	for _, dep := range r.dependents { // a mirror is read through a view, which has no key
		column := d.Quote(w.qualifier(dep.table)) + "." + d.Quote(dep.table.columnName(dep.index))
		w.appended[w.elementEnd(dep.at)] += ", " + column
	}
	w.applyEdits(edits)
	w.checkOperators()
	return w.apply(), sorted(w.problems)
}

// rewriter collects the changes of a query, by token.
type rewriter struct {
	*Result
	*Query
	dialect    sqldialect.Dialect
	mirrors    map[capture.TableName]Mirror
	replaced   map[int]string
	appended   map[int]string
	translated []int // the operators that an [Editor] has replaced
	problems   []Problem
}

// replace replaces the tokens from first to last.
func (w *rewriter) replace(first, last int, text string) {
	for i := first; i <= last; i++ {
		w.replaced[i] = ""
	}
	w.replaced[first] = text
}

func (w *rewriter) apply() Rewritten {
	var out Rewritten
	end := 0
	for i, t := range w.tokens {
		if gap := w.sql[end:t.Start]; strings.TrimSpace(gap) != "" { // databases differ in what a comment is
			out.edits = append(out.edits, edit{end, int(t.Start), " "})
		}
		end = int(t.End)
		if text, is := w.replaced[i]; is {
			if text != "" && i > 0 && w.tokens[i-1].End == t.Start && endsName(w.text(i-1)) { // as in FROM"Invoice"
				text = " " + text
			}
			out.edits = append(out.edits, edit{int(t.Start), int(t.End), text})
		}
		if text := w.appended[i]; text != "" {
			out.edits = append(out.edits, edit{int(t.End), int(t.End), text})
		}
	}
	var b strings.Builder
	done := 0
	for _, e := range out.edits {
		b.WriteString(w.sql[done:e.from])
		b.WriteString(e.text)
		done = e.to
	}
	b.WriteString(w.sql[done:end])
	out.SQL = b.String()
	return out
}

// endsName reports whether a token could merge with a name that follows it.
func endsName(token string) bool {
	return !strings.ContainsAny(token[len(token)-1:], "()[],.+-*/<>=|:%")
}

// qualifier returns the name by which the rewritten query knows a table.
func (w *rewriter) qualifier(t *Table) string {
	if t.ambiguous {
		return w.mirrors[t.Found.TableName].Name
	}
	return cmp.Or(t.alias, t.Written.Name)
}

// table replaces the name of a table, with its alias.
func (w *rewriter) table(t *Table) {
	name := w.mirrors[t.Found.TableName].Name
	if at, hidden := w.withs[name]; hidden {
		w.problems = append(w.problems, problemf(at, "the name %s is needed for the mirror of table %s: choose another one", name, t.Found.TableName))
	}
	first := w.index(t.At)
	last := first
	if t.Written.Schema != "" {
		last += 2
	}
	if w.word(last+1) == "*" {
		last++
	}
	if t.alias != "" {
		if last++; w.word(last) == "as" {
			last++
		}
	}
	if len(t.renames) > 0 {
		last = w.closing(last + 1)
	}
	if w.word(first-1) == "table" {
		w.replaced[first-1] = "SELECT * FROM"
	}
	w.replace(first, last, w.source(t)+" AS "+w.dialect.Quote(w.qualifier(t)))
}

// source returns what stands for a table in FROM: its mirror, or a subquery that gives the mirror's columns
// the names and the order that the query expects.
func (w *rewriter) source(t *Table) string {
	m := w.mirrors[t.Found.TableName]
	var list, expected []string
	needed := false
	for i, c := range t.columns {
		position := slices.Index(m.Numbers, c.Number)
		if position < 0 {
			continue
		}
		name, item := t.columnName(i), w.dialect.Quote(m.Columns[position])
		if name != m.Columns[position] {
			item += " AS " + w.dialect.Quote(name)
			needed = true
		}
		needed = needed || t.ordered && position != len(list)
		for _, other := range expected {
			if w.dialect != sqldialect.PostgreSQL && strings.EqualFold(name, other) {
				w.refuseRival(t.At, name, other)
			}
		}
		list = append(list, item)
		expected = append(expected, name)
	}
	for i, number := range m.Numbers {
		hidden := !slices.ContainsFunc(t.columns, func(c visibleColumn) bool { return c.Number == number })
		needed = needed || hidden && (t.ordered || w.mayRead(m.Columns[i]))
	}
	if !needed {
		return m.Name
	}
	if list == nil {
		list = []string{"1 AS waltz_row"}
	}
	return "(SELECT " + strings.Join(list, ", ") + " FROM " + m.Name + ")"
}

// reference rewrites the name of a column or a row.
func (w *rewriter) reference(ref reference) {
	first := w.index(ref.at)
	last := first + 2*(ref.parts-1)
	for i := first; i <= last && w.dialect != sqldialect.PostgreSQL; i += 2 {
		if w.text(i) != "*" { // it may be a keyword there
			w.replaced[i] = w.dialect.Quote(w.name(i))
		}
	}
	if ref.table == nil || !ref.table.ambiguous {
		return
	}
	if !ref.row {
		last -= 2
	}
	w.replace(first, last, w.dialect.Quote(w.qualifier(ref.table)))
}

// nameOutput adds AS to an element of a select list, where the database would make up another name.
func (w *rewriter) nameOutput(u unnamed) {
	renamed := slices.ContainsFunc(w.references, func(ref reference) bool {
		return ref.at == u.at && ref.row && ref.table != nil && ref.table.ambiguous
	})
	same := w.dialect == sqldialect.PostgreSQL || u.plain && u.name == strings.ToLower(u.name)
	if same && !renamed || u.name == "" || u.name == "?column?" {
		return
	}
	w.appended[w.elementEnd(u.at)] += " AS " + w.dialect.Quote(u.name)
}
