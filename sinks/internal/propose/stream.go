package propose

import (
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/waltz"
)

// Limits of proposed mirrors.
const (
	mirrorsMax = 200
	columnsMax = 1000 // that a table can have

	// Of a table that the sample lacks, a search keeps the first changes.
	foundMax      = 200
	foundBytesMax = 128 << 10
)

// format is a way to write changes of rows.
type format struct {
	name     string // under source.changes
	prefix   string // of the fields that name the table, its schema and its database
	database string // field with the name of the database
	envelope expr.Envelope
}

var formats = []format{
	{"debezium", "source.", "db", expr.Envelope{Table: []string{"source.table"}, Op: "op", Before: "before", After: "after", Debezium: true}},
	{"maxwell", "", "database", expr.Envelope{Table: []string{"table"}, Op: "type", Before: "old", After: "data"}},
	{"plain", "", "database", expr.Envelope{Table: []string{"table"}, Op: "op", Before: "before", After: "after"}},
}

// stream is a sample that consists mostly of changes of rows.
type stream struct {
	*format
	mirrors []*mirror
	tooMany bool           // there are more than mirrorsMax tables
	headers []waltz.Header // of the changes
	others  bool           // the sample has other kinds
	// byDatabase and bySchema say what tells two tables of one name apart.
	byDatabase, bySchema bool
}

// open returns the table and the operation of a transaction, as a mirror would read them.
func open(d *expr.ChangeDecoder, data []byte) (table string, op expr.Op, err error) {
	name, is, err := d.Open(data)
	if !is {
		return "", expr.Notice, err
	}
	if op, err = d.Operation(); err != nil || op == expr.Truncated {
		return string(name), op, err
	}
	if !d.Has(rowPart(d, op)) {
		return "", "", errors.New("it has no row")
	}
	return string(name), op, nil
}

func rowPart(d *expr.ChangeDecoder, op expr.Op) expr.Part {
	if op == expr.Deleted {
		return d.Deleted()
	}
	return expr.After
}

// tally counts how a sample fits a format.
type tally struct {
	changes, notices int
	headers          []waltz.Header // of the changes
	others           bool           // there are other kinds
	misfit           error          // about the first transaction that does not fit
}

func tallyOf(sample []waltz.Committed, e *expr.Envelope) (t tally) {
	d := e.NewDecoder()
	for _, c := range sample {
		_, op, err := open(d, c.Data)
		switch {
		case err != nil && t.misfit == nil:
			t.misfit = fmt.Errorf("in transaction %d of partition %d, %w", c.ID, c.Partition, err)
		case err != nil:
		case op == expr.Notice:
			t.notices++
		default:
			t.changes++
			t.headers = xslices.AppendNew(t.headers, c.Header)
		}
	}
	t.others = slices.ContainsFunc(sample, func(c waltz.Committed) bool { return !slices.Contains(t.headers, c.Header) })
	return t
}

// streamOf returns the mirrors for a sample. If there are none, although it has changes of rows, it
// says why.
func streamOf(sample []waltz.Committed, rest Rest) (s *stream, whyNot string) {
	var best tally
	for _, f := range formats {
		if t := tallyOf(sample, &f.envelope); t.changes > best.changes {
			best = t
			s = &stream{format: &f}
		}
	}
	switch {
	case s == nil && tallyOf(sample, &expr.Envelope{Op: "op", Before: "before", After: "after", Debezium: true}).changes > 0:
		return nil, "the changes of rows have no field table or source.table. For a mirror, name that field as table under source.changes, or write none"
	case s == nil:
		return nil, ""
	case 2*(best.changes+best.notices) < len(sample):
		return nil, fmt.Sprintf("only %d of %d transactions are changes of rows: %s", best.changes, len(sample), best.misfit)
	}
	s.headers = best.headers
	s.others = best.others
	s.read(sample, rest)
	s.mirrors = slices.DeleteFunc(s.mirrors, func(m *mirror) bool { return len(m.columns) == 0 })
	if len(s.mirrors) == 0 {
		return nil, "the log has no insert or update that shows the columns of a table"
	}
	s.nameMirrors()
	return s, ""
}

// read reads the sample, and searches the rest of the log for further tables.
func (s *stream) read(sample []waltz.Committed, rest Rest) {
	d := s.envelope.NewDecoder()
	byOrigin := map[string]*mirror{}
	find := func(c waltz.Committed) (*mirror, expr.Op) {
		table, op, err := open(d, c.Data)
		if err != nil || op == expr.Notice || hasVariable(string(d.Origin())) {
			return nil, ""
		}
		s.headers = xslices.AppendNew(s.headers, c.Header)
		m := byOrigin[string(d.Origin())]
		if op == expr.Truncated { // it says nothing about a new table
			return m, op
		}
		if m == nil && len(s.mirrors) == mirrorsMax {
			s.tooMany = true
		} else if m == nil {
			m = newMirror(d, table, c.Data)
			byOrigin[string(d.Origin())] = m
			s.mirrors = append(s.mirrors, m)
		}
		return m, op
	}
	for _, c := range sample {
		if m, op := find(c); m != nil {
			m.add(d, op, s.envelope.Debezium)
		}
	}
	if rest == nil {
		return
	}
	room := map[*mirror]int{} // in bytes
	for _, m := range s.mirrors {
		room[m] = 0
	}
	for c := range rest {
		m, op := find(c)
		if m == nil {
			continue
		}
		if _, known := room[m]; !known {
			room[m] = foundBytesMax
		}
		if room[m] > 0 && len(m.changes) < foundMax {
			room[m] -= len(c.Data)
			m.add(d, op, s.envelope.Debezium)
		}
	}
}

// nameMirrors gives each mirror a table of its own.
func (s *stream) nameMirrors() {
	names := columns{}
	for _, m := range s.mirrors {
		name := m.table
		byDatabase, bySchema := false, false
		for _, other := range s.mirrors {
			m.exact = m.exact || other != m && plainName(other.table) == plainName(m.table)
			if other.table == m.table {
				bySchema = bySchema || other.schema != m.schema
				byDatabase = byDatabase || other.database != m.database
			}
		}
		if bySchema {
			name = m.schema + "." + name
			s.bySchema = true
		}
		if byDatabase {
			name = m.database + "." + name
			s.byDatabase = true
		}
		m.name = names.add(name)
	}
}

// tableFields returns the fields that name a table, and their values for a mirror.
func (s *stream) tableFields(m *mirror) (fields, values []string) {
	if s.byDatabase {
		fields = append(fields, s.database)
		values = append(values, m.database)
	}
	if s.bySchema {
		fields = append(fields, "schema")
		values = append(values, m.schema)
	}
	return append(fields, "table"), append(values, m.table)
}
