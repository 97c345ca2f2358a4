package propose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/schema"
	"github.com/waltz-log/waltz/sinks/internal/expr"
)

// Limits of proposed mirrors.
const (
	mirrorsMax = 40
	columnsMax = 1000 // that a table can have
)

// mirror is a table of the source, as its changes in the sample show it.
type mirror struct {
	source, name string
	changes      []change
	row          *record
	columns      []*shape
	names        map[*shape]string // of the columns
	key          []*shape
}

// change is an event that changes a row.
type change struct {
	op            expr.Op
	before, after *value
}

// stream is a sample that has only changes of rows.
type stream struct {
	debezium bool
	mirrors  []*mirror
	leftOut  []string // tables whose key is not known
}

// streamOf returns mirrors for a sample, if all of it is changes of rows that name their tables.
func streamOf(kinds []*kind) (s stream, is bool) {
	var all []*mirror
	for _, k := range kinds {
		for _, e := range k.events {
			data := e.data
			if inner := data.at("payload"); inner != nil {
				data = inner
			}
			table, op := data.at("source", "table"), data.at("op")
			debezium := table != nil
			if !debezium && data == e.data {
				table = data.at("table")
			}
			if k.unreadable > 0 || table == nil || op == nil || table.form != text || !codes.MatchString(table.text) || all != nil && debezium != s.debezium {
				return s, false
			}
			c := change{expr.Operation([]byte(op.text)), data.at("before"), data.at("after")}
			if c.op != expr.Inserted && c.op != expr.Updated && c.op != expr.Deleted || !isObject(c.row()) {
				return s, false
			}
			i := slices.IndexFunc(all, func(m *mirror) bool { return m.source == table.text })
			if i < 0 {
				i, all = len(all), append(all, &mirror{source: table.text})
			}
			if s.debezium, all[i].changes = debezium, append(all[i].changes, c); len(all) > mirrorsMax {
				return s, false
			}
		}
	}
	names := columns{}
	for _, m := range all {
		if m.findColumns(); m.findKey() {
			m.name, s.mirrors = names.add(m.source), append(s.mirrors, m)
		} else {
			s.leftOut = append(s.leftOut, m.source)
		}
	}
	return s, s.mirrors != nil
}

// row returns the row that a change is about.
func (c change) row() *value {
	if c.op == expr.Deleted {
		return c.before
	}
	return c.after
}

func (m *mirror) findColumns() {
	in, rows := &inference{room: fieldsMax / 4}, newShape("")
	m.row, m.names = &record{}, map[*shape]string{}
	for _, c := range m.changes {
		if c.op != expr.Deleted { // that may have only the key
			in.add(rows, c.after)
			m.row = rows.record
		}
	}
	names := columns{}
	for _, f := range m.row.fields[:min(len(m.row.fields), columnsMax)] {
		if !strings.Contains(f.name, "${") {
			m.columns, m.names[f] = append(m.columns, f), names.add(f.name)
		}
	}
}

// findKey guesses the key by the names of the columns: id, the table's name with id, or all that end so.
func (m *mirror) findKey() bool {
	table := words(m.source)
	for _, named := range []func(string) bool{
		func(name string) bool { return name == "id" },
		func(name string) bool { return name == table+"_id" || name == strings.TrimSuffix(table, "s")+"_id" },
		func(name string) bool { return strings.HasSuffix(name, "_id") },
	} {
		m.key = slices.DeleteFunc(slices.Clone(m.columns), func(f *shape) bool { return !named(f.words) || m.row.optional(f) || !f.canBeKey() })
		if len(m.key) > 0 && m.keyFits() {
			return true
		}
	}
	return false
}

// keyFits reports whether each change has the key, and no two inserts in a row have the same one.
func (m *mirror) keyFits() bool {
	inserted := map[string]bool{}
	for _, c := range m.changes {
		var values []string
		for _, f := range m.key {
			v := c.row().at(f.name)
			if v == nil {
				return false
			}
			values = append(values, v.text)
		}
		key := fmt.Sprintf("%q", values)
		if c.op == expr.Inserted && inserted[key] {
			return false
		}
		inserted[key] = c.op == expr.Inserted
	}
	return true
}

// file returns the sink file. Its test inserts a row into the first table.
func (s stream) file(o Options, expect Expect) ([]byte, error) {
	first := s.mirrors[0]
	example := first.changes[slices.IndexFunc(first.changes, func(c change) bool { return c.op != expr.Deleted })].after
	write := func(log, db string, rows []Row) []byte {
		w := &writer{}
		w.head(db, table{name: "mirror", why: "A copy of each table whose changes are in the log. Reports over them go under derived."})
		w.errors(0)
		w.line("source:")
		w.line("  log: %s", scalar(log))
		format, name := "true", `"table": %q`
		if s.debezium {
			format, name = "debezium", `"source": {"table": %q}`
		}
		w.line("  changes: %s", format)
		w.comment("", "Check the keys: they are guessed from the names of the columns. A type with ? may be null.")
		if s.leftOut != nil {
			w.comment("", "These tables are left out because their keys could not be guessed: %s.", listed(s.leftOut))
		}
		w.line("views:")
		for _, m := range s.mirrors {
			w.mirror(m)
		}
		w.line("tests:")
		w.line("  - name: a row of the log")
		if !o.Real {
			w.line("    # Values that can be about people are replaced.")
		}
		w.line("    given:")
		h := &hider{real: o.Real, numbers: map[schema.Kind]map[string]int{}}
		w.line("      - data: {"+name+`, "op": "c", "after": %s}`, first.source, h.record(example, first.row))
		w.expect(table{name: first.name}, rows)
		return w.Bytes()
	}
	rows, err := expect(write("waltz://unused", "sqlite:///unused", nil), first.name)
	if err != nil {
		return nil, err
	}
	for i := range rows { // the key comes first, and is never null
		rows[i] = rows[i][:len(first.key)]
	}
	return write(o.Log, o.DB, rows), nil
}

func (w *writer) mirror(m *mirror) {
	w.line("  - table: %s", scalar(m.name))
	if m.name == m.source {
		w.line("    mirror: true")
	} else {
		w.line("    mirror: %s", scalar(m.source))
	}
	var key []string
	for _, f := range m.key {
		key = append(key, scalar(m.names[f]))
	}
	w.line("    key: [%s]", strings.Join(key, ", "))
	w.line("    columns:")
	for _, f := range m.columns {
		t := f.scalarType()
		if t.Null = m.row.optional(f); t.Kind == schema.List || t.Kind == schema.Record {
			t.Kind = schema.JSON
		}
		if t.Kind == schema.Text && slices.Contains(m.key, f) { // MySQL needs a limit
			t.Length = 255
		}
		if name := m.names[f]; string(expr.AppendPlain(nil, []byte(name))) == string(expr.AppendPlain(nil, []byte(f.name))) {
			w.line("      %s: %s", scalar(name), t)
		} else {
			w.line("      %s: { type: %s, from: %s }", scalar(name), scalar(t.String()), scalar(f.name))
		}
	}
	if m.row.partial || len(m.columns) < len(m.row.fields) {
		w.line("      # The rows have more fields.")
	}
}
