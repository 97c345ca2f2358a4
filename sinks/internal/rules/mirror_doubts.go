package rules

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// What a mirror notices about a source that is not as its file says.

// checkOrigin refuses the changes of a second table with the mirror's name.
func (r *rowReader) checkOrigin() error {
	if database, schema := r.in.Qualifiers(); r.in.sink.shards || database == "" && schema == "" {
		return nil
	}
	origin := r.in.Origin()
	if r.origin == nil {
		r.origin = slices.Clone(origin)
	}
	if bytes.Equal(origin, r.origin) {
		return nil
	}
	return &Error{Code: CodeSource, Text: fmt.Sprintf("mirror %s would merge the tables %s and %s, whose rows may replace each other: "+
		"under source.changes, add the field with the schema or database to table, or write shards: true if they are one table", r.view, r.origin, origin)}
}

// checkSkipped refuses a change of a mirrored table whose kind the file does not account for.
func (d *mirrorDecoder) checkSkipped(header int32, data []byte) error {
	if d.ruled == nil || slices.Contains(d.ruled, header) || slices.Contains(d.sink.Ignored, header) {
		return nil
	}
	table, is, _ := d.Open(data) // other data is what kind is for
	if !is || len(table) == 0 {
		return nil
	}
	for _, r := range d.readersOf(table) {
		if op, _ := d.Operation(); op != "" && (!r.exact || r.table == string(table)) {
			return &Error{Code: CodeSource, Text: fmt.Sprintf("mirror %s would skip a change of its table that has kind %s: "+
				"add that to the mirror's kind, and rebuild it, or to source.ignore", r.view, d.sink.kinds.Name(header))}
		}
	}
	return nil
}

// ErrFieldGone means that Debezium no longer sends a column.
var ErrFieldGone = errors.New("the change lacks this field, which earlier ones had: if the source has dropped or renamed the column, " +
	"give it a type with ? and replace: { missing: null }, and add a column for its new name")

// checkRenamed refuses a row of Debezium in which a new field has replaced an old one. width is the number of its fields.
// A row from before a column was added has fewer fields, and may come late, as from another partition of Kafka.
func (r *rowReader) checkRenamed(partition int32, width int) error {
	if !r.in.sink.envelope.Debezium {
		return nil
	}
	widths := r.widths[partition]
	if widths == nil {
		widths = make([]int, len(r.fields))
		r.widths[partition] = widths
	}
	for i := len(r.before); i < len(r.fields); i++ {
		switch {
		case r.after[i] != nil:
			widths[i] = width
		case widths[i] > 0 && width >= widths[i] && !r.mayLack(i):
			return &Error{Code: CodeSource, Rule: r.view + "/" + r.direct.put.Name, Column: r.direct.View.Columns[i].Name, Err: ErrFieldGone}
		}
	}
	return nil
}

// mayLack reports whether the file says what a column becomes if a row lacks its field.
func (r *rowReader) mayLack(i int) bool {
	_, given := r.options[i].replace[missing]
	return given
}

// WarnTo sets the function that gets warnings about the changes that mirrors read. They have no
// values of rows. It may be called at any time.
func (s *Sink) WarnTo(warn func(text string)) {
	for _, m := range s.mirrors {
		m.warn.Store(&warn)
	}
}

// warnOfAbsence warns once of rows that lack a field which no row has had yet.
func (r *rowReader) warnOfAbsence(i int) {
	warn, name := r.warn.Load(), r.fields[i].Name
	if warn == nil || r.seen[i] || r.absent[i].Swap(true) {
		return
	}
	(*warn)(fmt.Sprintf("mirror %s has rows without field %s, where its column is null. If the source added the column later, "+
		"only a new snapshot of the table gives older rows its default. If no row has the field, check the name%s",
		r.view, name, mistake.Suggestion(name, r.in.Names())))
}

// adviceMissing says what to do about a row that lacks the field of a column that can't be null.
func (r *rowReader) adviceMissing(update bool) string {
	advice := "check the name; if the source added or dropped the column, write its type with a ?, and take a new snapshot of the table to fill older rows"
	if update && !r.in.sink.envelope.Debezium {
		advice += "; if its updates leave out unchanged values, write missing: keep under source.changes"
	}
	return advice
}

// Unseen names the table or the fields of a mirror that no transaction has had so far. For other views, it returns "".
func (e *Evaluator) Unseen(v *View) string {
	m := xslices.Find(e.sink.mirrors, func(m *mirror) bool { return m.direct.View == v })
	if m == nil {
		return ""
	}
	r := xslices.Find(e.mirrors.readersOf([]byte(m.table)), func(r *rowReader) bool { return r.mirror == m })
	if !r.used {
		return "no event has had this table: compare its name with the source"
	}

	var fields []string
	for i := len(r.before); i < len(r.fields); i++ {
		if !r.seen[i] && !r.mayLack(i) {
			fields = append(fields, r.fields[i].Name)
		}
	}
	if fields == nil {
		return ""
	}
	return "no event has had these fields, so they are always null: " + strings.Join(fields, ", ")
}
