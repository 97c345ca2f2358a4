package rules

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/yamlfile/mistake"
)

// doubts is what a mirror has noticed about its stream while the sink runs. All evaluators share
// it, so that each warning comes once.
type doubts struct {
	fields []fieldDoubts

	mu     sync.Mutex
	origin []byte // the table of the first change
	merged bool   // a second table was reported
}

type fieldDoubts struct{ seen, neverSent, erased atomic.Bool }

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

// noteField warns if a column becomes null because the new row lacks its field.
func (r *rowReader) noteField(i int, update bool) {
	d, f := &r.doubts.fields[i], &r.fields[i]
	switch {
	case r.after[i] != nil:
		if !d.seen.Load() {
			d.seen.Store(true)
		}
	case !f.Type.Null:
	case update && !d.erased.Swap(true):
		r.warnf("mirror %s has an update without field %s, which sets its column to null: to keep the old value, write missing: keep under source.changes", r.view, f.Name)
	case !update && !d.seen.Load() && !d.neverSent.Swap(true):
		r.warnf("mirror %s has had no row with field %s since it started, so its column is null: check the name%s", r.view, f.Name, mistake.Suggestion(f.Name, r.in.Names()))
	}
}
