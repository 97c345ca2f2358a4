package viewfit

import (
	"fmt"
	"math"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/waltz"
)

// Needs returns the lost transactions that a partition of a view has not passed.
func Needs(row driver.Row, lost waltz.Holes) waltz.Holes {
	return lost.Within(hole.Of(row.Partition, row.HighWaterMark+1, math.MaxInt64))
}

// checkHoles changes a result if the view will stop at a hole, or has stopped there.
func (r *Result) checkHoles(row driver.Row, retention func() (waltz.Retention, error)) {
	if r.Behind == 0 && r.Verdict != Trimmed {
		return
	}
	switch log, err := retention(); {
	case err != nil && r.Verdict == Fits:
		*r = Result{Partition: r.Partition, Err: err}
	case len(Needs(row, log.Lost())) > row.HolesAhead:
		*r = Result{Partition: r.Partition, Verdict: Trimmed, Holes: Needs(row, log.Lost())}
		r.Err = fmt.Errorf("view %s needs %s: %w; restore its database from a copy that has them, or see waltz view cross --help", row.Name, r.Holes, waltz.ErrTrimmed)
	}
}
