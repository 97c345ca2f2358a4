package rules

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
)

// doubts is what a mirror has noticed about its stream while the sink runs. All evaluators share
// it, so that each warning comes once.
type doubts struct {
	fields  []fieldDoubts
	skipped atomic.Bool // a kind was reported

	mu     sync.Mutex
	origin []byte // the table of the first change
	merged bool   // a second table was reported
}

type fieldDoubts struct{ seen, absent, erased atomic.Bool }

// WarnTo sets the function that gets warnings about the changes that mirrors read. They have no
// values of rows. It may be called at any time.
func (s *Sink) WarnTo(warn func(text string)) {
	for _, m := range s.mirrors {
		m.warn.Store(&warn)
	}
}

func (m *mirror) warnf(format string, args ...any) {
	if warn := m.warn.Load(); warn != nil {
		(*warn)(fmt.Sprintf(format, args...))
	}
}

// checkOrigin warns if the changes of a mirror come from two tables. That is no error, because
// the tables may be shards.
func (r *rowReader) checkOrigin() {
	origin := r.in.Origin()
	if bytes.Equal(origin, r.origin) {
		return
	}
	r.origin = append(r.origin[:0], origin...)
	d := &r.doubts
	d.mu.Lock()
	if d.origin == nil {
		d.origin = slices.Clone(origin)
	}
	first := d.origin
	report := !d.merged && !bytes.Equal(first, origin)
	d.merged = d.merged || report
	d.mu.Unlock()
	if report {
		r.warnf("mirror %s merges the tables %q and %q, whose rows may replace each other: to keep them apart, add the field with the schema or database to table under source.changes", r.view, first, origin)
	}
}

// skippedKindsMax is how many kinds a decoder checks, of those that no mirror reads.
const skippedKindsMax = 1000

// checkSkipped warns if the first transaction of a kind that no mirror reads is a change of a mirrored table.
func (d *mirrorDecoder) checkSkipped(header int32, data []byte) {
	if d.skipped[header] || len(d.skipped) == skippedKindsMax {
		return
	}
	d.skipped[header] = true
	if len(d.skipped) == skippedKindsMax {
		d.sink.mirrors[0].warnf("the sink has skipped %d kinds, and no longer checks whether further ones have changes of a mirrored table: compare the kinds of its mirrors with waltz log kinds", skippedKindsMax)
	}

	table, is, _ := d.Open(data) // other data is what kind is for
	if _, err := d.Operation(); !is || err != nil || len(table) == 0 {
		return
	}
	for _, r := range d.readersOf(table) {
		if (!r.exact || r.table == string(table)) && !r.doubts.skipped.Swap(true) {
			r.warnf("mirror %s skips changes of its table that have kind %s: to apply them, add that to its kind, in a new version", r.view, d.sink.kinds.Name(header))
		}
	}
}

// noteField warns if a column becomes null because the new row lacks its field.
func (r *rowReader) noteField(i int, update bool) {
	d, f := &r.doubts.fields[i], &r.fields[i]
	switch {
	case r.after[i] != nil:
		if !d.seen.Load() {
			d.seen.Store(true)
		}
	case !f.Type.Null:
	case !d.seen.Load() && d.absent.Load(): // there is no value that an update could erase
	case update && !r.schemaLacks(i):
		if !d.erased.Swap(true) {
			r.warnf("mirror %s has an update without field %s, which sets its column to null: to keep the old value, write missing: keep under source.changes", r.view, f.Name)
		}
	case (!d.seen.Load() || r.schemaLacks(i)) && !d.absent.Swap(true):
		r.warnf("mirror %s has rows without field %s, where its column is null. If the source added the column later, "+
			"only a new snapshot of the table gives older rows its default. If no row has the field, check the name%s",
			r.view, f.Name, mistake.Suggestion(f.Name, r.in.Names()))
	}
}

// schemaLacks reports whether the open event has a schema, in which the table lacks a field.
func (r *rowReader) schemaLacks(i int) bool { return r.described[0] != nil && r.described[i] == nil }

// adviceMissing says what to do about a row that lacks the field of a column that can't be null.
func (r *rowReader) adviceMissing(update bool) string {
	advice := "check the name; if the source added or dropped the column, write its type with a ?, and take a new snapshot of the table to fill older rows"
	if update && r.described[0] == nil {
		advice += "; if its updates leave out unchanged values, write missing: keep under source.changes"
	}
	return advice
}
