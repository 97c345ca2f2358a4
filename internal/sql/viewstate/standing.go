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
	return s.stampedMarks(ctx, &v, " FROM waltz_high_water_marks m WHERE name = ? AND version = ?", []any{v.Name, v.Version})
}

// stampedMarks reads the marks m of one view. rest ends the query, and more receives its further columns.
func (s Store) stampedMarks(ctx context.Context, v *View, rest string, args []any, more ...any) ([]*StampedMark, error) {
	const list = `SELECT m.number, m.{partition}, m.high_water_mark, m.stamp, m.epoch, m.open_letters, m.applied, m.skipped, m.state, m.last_error_code, m.log_id`
	var all []*StampedMark
	var m StampedMark
	var state string
	into := []any{(*int64)(&m.Number), &m.Partition, (*int64)(&m.HighWaterMark), &m.Stamp, &m.Epoch, &m.Open, &m.Applied, &m.Skipped, &state, &m.Code, &m.LogID}
	err := s.each(ctx, MarksTable, list+rest, args, append(into, more...), func() {
		for len(all) <= int(m.Partition) {
			all = append(all, nil)
		}
		if m.LogID != Placeholder {
			m.View = *v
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
