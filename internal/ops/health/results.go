package health

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/ops/sinkstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// The checks that [Options.Skip] can name.
const (
	checkHeartbeats = "heartbeats"
	checkCaptureLag = "capture-lag"
	checkTimers     = "timers"
	checkSQLViews   = "sql-views"
	checkStart      = "start"
)

// notChecked returns the finding for a check that could not check. The caller may do without it.
func notChecked(check, text string) Finding {
	return Finding{Level: Unknown, Text: fmt.Sprintf("%s To do without this check, give --skip %s.", text, check), check: check}
}

// withoutSkipped drops the findings of the checks that the caller has named.
func (v Verdict) withoutSkipped(o *Options) Verdict {
	return v.Filter(func(f Finding) bool { return f.check == "" || !o.Skip.Has(f.check) })
}

// judgeFileResults adds the places of a sink's file whose results can be wrong.
func (v *View) judgeFileResults(ctx context.Context, sink sinkstate.Sink) error {
	all, err := sink.WrongResults(ctx, len(v.rows))
	for _, m := range all {
		v.addWrongResult(m.String())
	}
	return err
}

func (v *View) addWrongResult(place string) {
	if place != "" && v.Role != Retired {
		v.addWith(runbook.ReportBroken, Bad, fmt.Sprintf("Its results can be wrong: %s.", Shortened(place)), "")
	}
}
