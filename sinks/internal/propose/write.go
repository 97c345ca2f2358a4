package propose

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// writer writes the parts of a sink file.
type writer struct {
	bytes.Buffer
	warnings []string
}

// warn writes a comment that the user must not miss.
func (w *writer) warn(indent, format string, args ...any) {
	w.comment(indent, format, args...)
	w.warnings = append(w.warnings, fmt.Sprintf(format, args...))
}

func (w *writer) line(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }

// comment writes a text as lines of a comment.
func (w *writer) comment(indent, format string, args ...any) {
	line := indent + "#"
	for word := range strings.FieldsSeq(fmt.Sprintf(format, args...)) {
		if len(line)+len(word) >= 100 {
			w.line("%s", line)
			line = indent + "#"
		}
		line += " " + word
	}
	w.line("%s", line)
}

func (w *writer) head(db string, t table) {
	w.comment("", "%s", t.why)
	w.line("# Check it with \"waltz sink test FILE\", and start it with \"waltz sink run FILE\".")
	w.line("sink: %s", scalar(strings.ReplaceAll(t.name, "_", "-")))
	w.line("target: %s", scalar(db))
}

// errors writes what happens after errors. unreadable is the number of transactions without JSON.
func (w *writer) errors(unreadable int) {
	if unreadable == 0 {
		return
	}
	w.comment("", "Not all data in the log is a JSON object. Such transactions are set aside as dead letters.")
	w.line("errors: { data: dead_letter, dead_max: %d }", max(100, 2*unreadable))
}

func (w *writer) source(log string, t table, kinds, leftOut []*kind) {
	sampled, unreadable := 0, 0
	for _, k := range kinds {
		sampled, unreadable = sampled+len(k.events), unreadable+k.unreadable
	}
	w.errors(unreadable)
	w.line("source:")
	w.line("  log: %s", scalar(log))
	w.comment("  ", "The fields of the data, as %d transactions of the log show them. A field with ? may be null or missing. Fields that no rule reads can be removed.", sampled)
	if t.anyKind {
		w.fields("  ", "record", kinds[0].data.record)
		return
	}
	w.comment("  ", "Transactions of other kinds are left out. If the log gets a new kind, add it here.")
	if len(leftOut) > 0 {
		names := xslices.Map(leftOut[:min(len(leftOut), kindsMax)], (*kind).String)
		w.comment("  ", "These kinds are left out because they are rare or not JSON: %s.", listed(names))
	}
	w.line("  kinds:")
	for _, k := range kinds {
		w.fields("    ", k.scalar(), k.data.record)
	}
}

// fields writes a key whose value is the fields of a record.
func (w *writer) fields(indent, key string, r *record) {
	if len(r.fields) == 0 {
		w.line("%s%s: {}", indent, key)
		return
	}
	w.line("%s%s:", indent, key)
	for _, f := range r.fields {
		w.field(indent+"  ", f, r.optional(f))
	}
	if r.partial {
		w.line("%s  # The data has more fields here.", indent)
	}
}

func (w *writer) field(indent string, f *shape, optional bool) {
	name := scalar(f.name)
	r, long := f.record, "record"
	if f.kind() == schema.List {
		r, long = f.elem.record, "list"
	}
	switch codes := f.codes(); {
	case f.kind() == schema.Record && !optional && !r.ambiguous():
		w.fields(indent, name, r)
	case f.kind() == schema.Record || f.isListOfRecords():
		w.line("%s%s:", indent, name)
		w.line("%s  type: %s", indent, long)
		if optional {
			w.line("%s  null: true", indent)
		}
		w.fields(indent+"  ", "of", r)
	case len(codes) > 1 && f.seen >= 3*len(codes): // each was seen so often that there are probably no others
		w.line("%s%s: { type: %s, values: [%s] }", indent, name, f.shortType(optional), xslices.Join(codes, ", ", scalar))
	default:
		w.line("%s%s: %s%s", indent, name, f.shortType(optional), remark(f.doubt()))
	}
}

// remark returns a comment for the end of a line, or "".
func remark(text string) string {
	if text == "" {
		return ""
	}
	return "  # " + text
}

// shortType returns a type in one line. It is json if there is no such form.
func (s *shape) shortType(optional bool) string {
	t := s.scalarType()
	if t.Kind == schema.List && !optional {
		if s.elem.seen == 0 {
			return "[json?]"
		}
		elem := s.elem.shortType(s.elem.nulls > 0 || s.elem.blankIsNull())
		if s.elem.kind() == schema.Decimal { // it has a comma
			elem = scalar(elem)
		}
		return "[" + elem + "]"
	}
	if t.Null = optional; t.Kind == schema.List || t.Kind == schema.Record {
		t.Kind = schema.JSON
	}
	return t.String()
}

// ambiguous reports whether the fields look like the long form of a single field.
func (r *record) ambiguous() bool {
	return !slices.ContainsFunc(r.fields, func(f *shape) bool {
		return !slices.Contains([]string{"type", "null", "comment", "values", "of"}, f.name)
	})
}

func (w *writer) table(t table, kinds []*kind) {
	w.line("views:")
	w.line("  - table: %s", scalar(t.name))
	if len(t.textKeys) > 0 { // MySQL needs a limit for them
		w.line("    columns: { %s: text(255) }", xslices.Join(t.textKeys, ": text(255), ", scalar))
	}
	first := t.rules[0]
	if len(t.rules) == 1 {
		w.rule("    ", first, kinds, true)
		return
	}
	ownKeys := slices.ContainsFunc(t.rules, func(r rule) bool { return !slices.Equal(r.key, first.key) })
	if ownKeys {
		names := xslices.Map(first.key, func(column [2]string) string { return scalar(column[0]) })
		w.line("    key: [%s]", strings.Join(names, ", "))
	} else {
		w.line("    key: %s", pairs(first.key))
	}
	w.comment("    ", "%s", t.hint)
	w.line("    rules:")
	for _, r := range t.rules {
		var one writer
		one.rule("        ", r, kinds, ownKeys)
		w.WriteString("      - " + strings.TrimLeft(one.String(), " "))
	}
}

func (w *writer) rule(indent string, r rule, kinds []*kind, key bool) {
	names := xslices.Map(r.kinds, (*kind).scalar)
	switch {
	case len(names) == len(kinds):
	case len(names) == 1:
		w.line("%skind: %s", indent, names[0])
	default:
		w.line("%skind: [%s]", indent, strings.Join(names, ", "))
	}
	if r.when != "" {
		w.line("%swhen: %s", indent, scalar(r.when))
	}
	if r.each != "" {
		w.line(indent+"each: { p: %s }  # one row for each element of the list", scalar(r.each))
	}
	if key {
		w.line("%skey: %s", indent, pairs(r.key))
	}
	if len(r.add) > 0 {
		w.line("%sadd: %s", indent, pairs(r.add))
	}
	if r.count != "" {
		w.line("%scount: %s", indent, r.count)
	}
	if r.goesOn {
		w.line("%scontinue: true", indent)
	}
}

func (w *writer) expect(t table, rows []Row) {
	if len(rows) == 0 {
		w.line("    expect: { %s: none }", scalar(t.name))
		return
	}
	w.line("    expect:")
	w.line("      %s:", scalar(t.name))
	for _, r := range rows {
		w.line("        - %s", pairs(r))
	}
}

func pairs(all [][2]string) string {
	text := make([]string, len(all))
	for i, p := range all {
		value := p[1]
		if !bare.MatchString(value) {
			value = scalar(value)
		}
		text[i] = scalar(p[0]) + ": " + value
	}
	return "{ " + strings.Join(text, ", ") + " }"
}

var (
	// plain are texts that need no quotes in YAML, also between braces.
	plain = regexp.MustCompile(`^-?[A-Za-z_/][A-Za-z0-9_./()+-]*$|^[a-z]+://[A-Za-z0-9_./:@-]*[A-Za-z0-9]$`)
	// bare are numbers and dates.
	bare = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?$|^\d{4}-\d\d-\d\d$`)
)

// scalar returns a text as a scalar in YAML.
func scalar(s string) string {
	switch {
	case strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }):
		return strconv.Quote(s)
	case plain.MatchString(s) && !slices.Contains([]string{"true", "false", "null", "yes", "no", "on", "off", "none"}, strings.ToLower(s)):
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", "''") + "'"
}
