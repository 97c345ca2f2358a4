package viewstate

import (
	"context"
	"fmt"
)

// StampedMark is a mark with the stamp of its transaction.
type StampedMark struct {
	Mark
	Stamp int64 // 0 if it is not known, and below 0 if the view is damaged
}

// StampedMarks is like [Store.Marks], and has an entry for each partition of the log. It is nil for those
// outside of the view's set.
func (s Store) StampedMarks(ctx context.Context, v View) ([]*StampedMark, error) {
	const query = `SELECT number, {partition}, high_water_mark, stamp, epoch, open_letters, applied, skipped, state, last_error_code, log_id
		FROM waltz_high_water_marks WHERE name = ? AND version = ? ORDER BY {partition}`
	var all []*StampedMark
	m := StampedMark{Mark: Mark{View: v}}
	var state string
	into := []any{(*int64)(&m.Number), &m.Partition, (*int64)(&m.HighWaterMark), &m.Stamp, &m.Epoch, &m.Open, &m.Applied, &m.Skipped, &state, &m.Code, &m.LogID}
	err := s.each(ctx, MarksTable, query, []any{v.Name, v.Version}, into, func() {
		for len(all) <= int(m.Partition) {
			all = append(all, nil)
		}
		if m.LogID != Placeholder {
			m.Stopped = state == "stopped"
			all[m.Partition] = new(m)
		}
	})
	return all, err
}

// ServicePulse returns a string that changes with the marks of a service. It takes one small query.
func (s Store) ServicePulse(ctx context.Context, service string) (string, error) {
	return s.pulse(ctx, `SELECT number, high_water_mark, epoch, open_letters, state, '' FROM waltz_high_water_marks WHERE name = ? AND version = 1`, service)
}

func (s Store) pulse(ctx context.Context, query, name string) (string, error) {
	var text []byte
	var number, mark, changes, open int64
	var state, plan string
	err := s.each(ctx, MarksTable, query+" ORDER BY 1", []any{name}, []any{&number, &mark, &changes, &open, &state, &plan}, func() {
		text = fmt.Appendln(text, number, mark, changes, open, state, plan)
	})
	return string(text), err
}
