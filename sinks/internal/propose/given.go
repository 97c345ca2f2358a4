package propose

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/waltz"
)

// Limits of the transactions in the test.
const (
	examplesMax   = 3
	smallBytesMax = 1000 // larger data is used only if there is no other
	itemsMax      = 5    // of a list
	valuesMax     = 2000 // after so many, a list has only its first item
	textMax       = 200  // characters of a text
)

// examples returns a few small transactions, of different kinds if there are several.
func examples(all []event) (chosen []event) {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b event) int { return max(len(a.Data), smallBytesMax) - max(len(b.Data), smallBytesMax) })
	for len(chosen) < examplesMax && len(all) > 0 {
		i := max(0, slices.IndexFunc(all, func(e event) bool {
			return !slices.ContainsFunc(chosen, func(c event) bool { return c.Header == e.Header })
		}))
		chosen = append(chosen, all[i])
		all = slices.Delete(all, i, i+1)
	}
	return chosen
}

// given writes the transactions of the test.
func (w *writer) given(t table, kinds []*kind, real bool) {
	all := examples(t.examples)
	w.line("tests:")
	if len(all) == 1 {
		w.line("  - name: a transaction of the log")
	} else {
		w.line("  - name: %d transactions of the log", len(all))
	}
	if !real {
		w.line("    # Values that can be about people are replaced.")
	}
	w.line("    given:")
	byHeader := map[waltz.Header]*kind{}
	for _, k := range kinds {
		byHeader[k.header] = k
	}
	h := &hider{real: real, numbers: map[schema.Kind]map[string]int{}}
	for _, e := range all {
		k, of := byHeader[e.Header], ""
		if !t.anyKind {
			of = "kind: " + k.scalar() + ", "
		}
		w.line("      - { %stime: %s, data: %s }", of, e.Time.UTC().Format("2006-01-02T15:04:05.999999Z"), h.record(e.data, k.data.record))
	}
}

// hider writes data, and replaces the values that can be about people. Equal values get equal
// replacements, so they still meet in one row.
type hider struct {
	real    bool                           // replace nothing
	written int                            // number of values so far
	numbers map[schema.Kind]map[string]int // for each type, the values in the order in which they came
}

// record returns the fields of an object that the file declares.
func (h *hider) record(v *value, r *record) string {
	var fields []string
	for i, name := range v.names {
		if f := r.byName[name]; f != nil {
			fields = append(fields, strconv.Quote(name)+": "+h.value(v.items[i], f))
		}
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

func (h *hider) value(v *value, s *shape) string {
	h.written++
	switch {
	case v.form == null:
		return "null"
	case v.form == boolean:
		return v.text
	case v.form == array:
		var items []string
		for i := 0; i < min(len(v.items), itemsMax) && (i == 0 || h.written < valuesMax); i++ {
			items = append(items, h.value(v.items[i], s.elem))
		}
		return "[" + strings.Join(items, ", ") + "]"
	case v.form == object && s.kind() == schema.Record:
		return h.record(v, s.record)
	case v.form == object || v.form == opaque:
		return "{}"
	case v.form == number:
		return h.number(v.text, s)
	}
	return strconv.Quote(h.text(v.text, s))
}

// number keeps amounts and small integers. Other numbers can be phone numbers or places.
func (h *hider) number(literal string, s *shape) string {
	_, err := strconv.ParseInt(literal, 10, 64)
	measure := (rank(measures, s.words) >= 0 || money.MatchString(s.words)) && !identifiers.MatchString(s.words)
	switch {
	case h.real || measure || err == nil && len(literal) <= 3:
		return literal
	case s.fixed != nil && s.fixed.Kind == schema.Decimal: // it may have few digits
		return "0"
	}
	return strconv.Itoa(1000 + h.numberOf(schema.Int64, literal))
}

func (h *hider) text(text string, s *shape) string {
	kind := s.kind()
	switch {
	case text == "":
		return ""
	case (schema.Type{Kind: kind}).Number():
		return h.number(text, s)
	case kind == schema.JSON && s.typed && (!h.real || len(text) > textMax): // Debezium writes JSON as a string
		return "{}"
	case kind == schema.Bytes && !h.real:
		return "AA=="
	case h.real || s.codes() != nil || s.isSide:
		return fmt.Sprintf("%.*s", textMax, text)
	}
	n := h.numberOf(kind, text)
	switch kind {
	case schema.Date:
		return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	case schema.Timestamp:
		return time.Date(2026, 1, 1, 10, n, 0, 0, time.UTC).Format(time.RFC3339)
	case schema.UUID:
		return fmt.Sprintf("00000000-0000-4000-8000-%012d", n)
	}
	return fmt.Sprint("text ", n)
}

// numberOf returns 1 for the first value of a type, 2 for the next other one, and so on.
func (h *hider) numberOf(kind schema.Kind, value string) int {
	if h.numbers[kind] == nil {
		h.numbers[kind] = map[string]int{}
	}
	if h.numbers[kind][value] == 0 {
		h.numbers[kind][value] = len(h.numbers[kind]) + 1
	}
	return h.numbers[kind][value]
}
