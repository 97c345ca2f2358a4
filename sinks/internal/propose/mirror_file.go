package propose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/expr"
)

// mirrorFile is the sink file for a stream.
type mirrorFile struct {
	*stream
	Options
	guessed, keyless []string // names of mirrors
	keeps            bool     // an update keeps the columns whose fields it lacks
	stops            error    // why the sample can't be applied

	tested  *mirror // nil if the file has no test
	example *value
	rows    []Row
}

// file returns the sink file. Its test inserts a row into one table.
func (s *stream) file(o Options, expect Expect) ([]byte, error) {
	f := &mirrorFile{stream: s, Options: o}
	f.keeps = (s.name == "plain" || f.updatesLack()) && !f.omitsNulls() && !s.envelope.Debezium
	for _, m := range s.mirrors {
		names := columns{}
		for _, c := range m.columns {
			c.sqlName = names.add(c.name)
		}
		if m.findKey() {
			f.guessed = append(f.guessed, m.name)
		} else if m.key == nil {
			f.keyless = append(f.keyless, m.name)
			continue
		}
		i := slices.IndexFunc(m.changes, func(c change) bool {
			return c.op != expr.Deleted && c.whole && len(c.row.names) == len(m.columns)
		})
		if f.tested == nil && i >= 0 {
			f.tested = m
			f.example = m.changes[i].row
		}
	}
	if err := f.try(expect); err != nil {
		return nil, err
	}
	return f.write(o.Log, o.DB, s.mirrors).finish(o), nil
}

// try runs the mirrors that have keys on the sample, and on the test.
func (f *mirrorFile) try(expect Expect) (err error) {
	keyed := slices.DeleteFunc(slices.Clone(f.mirrors), func(m *mirror) bool { return m.key == nil })
	if len(keyed) == 0 {
		return nil
	}
	text := f.write(unusedLog, unusedDB, keyed).Bytes()
	f.stops = f.Try(text)
	if f.tested == nil {
		return nil
	}
	f.rows, err = expect(text, f.tested.name)
	if err != nil && f.stops != nil { // the user is told, and can correct the file
		f.tested = nil
		err = nil
	}
	for i := range f.rows { // the key comes first, and is never null
		f.rows[i] = f.rows[i][:len(f.tested.key)]
	}
	return err
}

func (f *mirrorFile) updatesLack() bool {
	return slices.ContainsFunc(f.mirrors, func(m *mirror) bool { return m.updateLacks })
}

// omitsNulls reports whether the source seems to write a null by leaving out its field.
func (f *mirrorFile) omitsNulls() bool {
	hasNull := func(m *mirror) bool {
		return slices.ContainsFunc(m.columns, func(c *column) bool { return c.nulls > 0 })
	}
	return slices.ContainsFunc(f.mirrors, func(m *mirror) bool { return m.insertLacks }) && !slices.ContainsFunc(f.mirrors, hasNull)
}

func (f *mirrorFile) write(log, db string, mirrors []*mirror) *writer {
	w := &writer{}
	w.head(db, table{name: "mirror", why: "A copy of each table whose changes are in the log. Reports over them go under derived."})
	w.errors(0)
	w.line("source:")
	w.line("  log: %s", scalar(log))
	f.changes(w)
	if f.stops != nil {
		w.warn("", "The sink will stop at %s.", f.stops)
	}
	if f.tooMany {
		w.warn("", "The log has more than %d tables. The others are left out.", mirrorsMax)
	}
	if f.Unread != nil && f.Unread() {
		w.warn("", "Only a sample of the log could be read in time, so it may have other tables.")
	}
	if f.others {
		w.warn("", "The log has kinds of transactions that are no changes of rows. The mirrors skip them.")
	}
	w.comment("", "A mirror reads only the transactions of its kind. If changes can have other kinds, add those.")
	if f.guessed != nil {
		w.warn("", "Check the keys of %s. They are guessed from the names of columns, and rows with the same key replace each other.", listed(f.guessed))
	}
	if f.keyless != nil {
		w.warn("", "Write the primary keys of %s. The changes don't name them, and the file has mistakes until you do.", listed(f.keyless))
	}
	if slices.ContainsFunc(f.mirrors, func(m *mirror) bool { return m.described == nil }) {
		w.warn("", "Check the types. The changes have no schema, so they are guessed from the values. A column that may be null needs a ?.")
	}
	w.line("views:")
	for _, m := range mirrors {
		f.mirror(w, m)
	}
	if f.tested != nil {
		f.test(w)
	}
	return w
}

// changes writes source.changes.
func (f *mirrorFile) changes(w *writer) {
	var options []string
	if f.name != "plain" {
		options = append(options, "format: "+f.name)
	}
	if fields, _ := f.tableFields(f.mirrors[0]); len(fields) > 1 {
		w.comment("  ", "Several tables have the same name, and each gets its own mirror.")
		options = append(options, "table: ["+f.prefix+strings.Join(fields, ", "+f.prefix)+"]")
	}
	switch {
	case f.envelope.Debezium: // it sends every column
	case f.keeps:
		say := w.comment
		if f.updatesLack() {
			say = w.warn
		}
		say("  ", "An update that lacks a field keeps the old value. If the source leaves out nulls, write missing: erase.")
		options = append(options, "missing: keep")
	case f.name == "plain" || f.updatesLack():
		w.warn("  ", "The source seems to leave out nulls, so an update that lacks a field erases the old value. If it leaves out unchanged values, write missing: keep.")
		options = append(options, "missing: erase")
	default: // the updates have all fields
		options = append(options, "missing: erase")
	}
	w.line("  changes: { %s }", strings.Join(options, ", "))
}

// kinds returns the kinds that have changes, as a sink file names them.
func (f *mirrorFile) kinds() (all []string) {
	for _, h := range f.headers {
		k := kind{header: h}
		if !hasVariable(f.Names[h]) {
			k.name = f.Names[h]
		}
		all = append(all, k.scalar())
	}
	return all
}

func (f *mirrorFile) mirror(w *writer, m *mirror) {
	w.line("  - table: %s", scalar(m.name))
	_, parts := f.tableFields(m)
	if source := strings.Join(parts, "."); source == m.name && !m.exact {
		w.line("    mirror: true")
	} else {
		w.line("    mirror: %s", scalar(source))
	}
	w.line("    kind: [%s]", strings.Join(f.kinds(), ", "))
	switch {
	case m.key == nil:
		w.comment("    ", "%s", m.whyNoKey)
		w.line("    # key: [...]  write the columns of the source's primary key here")
	case slices.Contains(f.guessed, m.name):
		w.line("    key: [%s]%s", m.keyNames(), remark("guessed"))
	default:
		w.line("    key: [%s]", m.keyNames())
	}
	added, dropped := m.altered(f.keeps)
	if added != nil {
		w.warn("    ", "The first rows of %s lack %s, and get null. If the source added a column with a default, take a new snapshot of the table.", m.name, listed(added))
	}
	if dropped != nil {
		w.warn("    ", "The source has dropped or renamed %s of %s. Rows that have not changed since still have the old values.", listed(dropped), m.name)
	}
	w.line("    columns:")
	spellings := map[string]int{}
	for _, c := range m.columns {
		spellings[plainName(c.name)]++
	}
	for _, c := range m.columns {
		t := m.typeOf(c, f.keeps).String()
		if name := plainName(c.name); name != plainName(c.sqlName) || spellings[name] > 1 {
			t = fmt.Sprintf("{ type: %s, from: %s }", scalar(t), scalar(c.name))
		}
		w.line("      %s: %s%s", scalar(c.sqlName), t, remark(c.doubt()))
	}
	if m.partial {
		w.warn("      ", "The rows of %s have more fields.", m.name)
	}
}

func (f *mirrorFile) test(w *writer) {
	m := f.tested
	w.line("tests:")
	w.line("  - name: a row of the log")
	if !f.Real {
		w.line("    # Values that can be about people are replaced.")
	}
	w.line("    given:")
	var origin []string
	fields, values := f.tableFields(m)
	for i, field := range fields {
		origin = append(origin, fmt.Sprintf("%q: %q", field, values[i]))
	}
	named := strings.Join(origin, ", ")
	if f.envelope.Debezium {
		named = `"source": {` + named + "}"
	}
	shapes := &record{byName: map[string]*shape{}}
	for _, c := range m.columns {
		shapes.byName[c.name] = c.shape
	}
	h := &hider{real: f.Real, numbers: map[schema.Kind]map[string]int{}}
	data := fmt.Sprintf(`{%s, %q: "insert", %q: %s}`, named, f.envelope.Op, f.envelope.After, h.record(f.example, shapes))
	w.line("      - { kind: %s, data: %s }", f.kinds()[0], data)
	w.expect(table{name: m.name}, f.rows)
}
