// Package viewfit says whether a view can continue with a log. The check itself is [applier.Fits].
// This package runs it for all partitions of a view, and turns its errors into verdicts. Everything
// that reports on a view or replaces one asks here, so all give the same answer.
package viewfit

import (
	"errors"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// Verdict says whether a view fits a log. Commands print these strings, so they never change.
type Verdict string

// The verdicts.
const (
	Unknown      Verdict = "" // the log has not answered
	Fits         Verdict = "fits"
	Ahead        Verdict = "ahead"        // the view has transactions that the log lacks
	OtherLog     Verdict = "other_log"    // it was made from neither the log nor one of its ancestors
	Trimmed      Verdict = "trimmed"      // the log has discarded transactions that it lacks
	Damaged      Verdict = "damaged"      // it has only a part of a batch
	Inconsistent Verdict = "inconsistent" // an applier has found that its tables don't match their mark
)

// Of returns the verdict for an error of [applier.Fits], or of an applier.
func Of(err error) Verdict {
	switch {
	case err == nil:
		return Fits
	case errors.Is(err, applier.ErrDiverged):
		return Ahead
	case errors.Is(err, applier.ErrOtherLog):
		return OtherLog
	case errors.Is(err, waltz.ErrTrimmed):
		return Trimmed
	case errors.Is(err, applier.ErrInconsistent):
		return Inconsistent
	case errors.Is(err, applier.ErrImplicitCommit):
		return Damaged
	}
	return Unknown
}

// Unfit reports whether the view can never continue with the log.
func (v Verdict) Unfit() bool { return v != Fits && v != Unknown }

// Foreign reports whether the view has transactions that are not in the log.
func (v Verdict) Foreign() bool { return v == Ahead || v == OtherLog }

// Result is the verdict on one partition of a view.
type Result struct {
	Partition waltz.Partition
	Verdict   Verdict
	Behind    int64       // the transactions that it lacks, if it fits
	Err       error       // the reason, unless it fits
	Holes     waltz.Holes // the lost transactions that it needs, if it may not cross them
}

// Worst returns the result that stands for a whole view. A foreign partition comes first, because
// its rows may be the only trace of some transactions. One without a verdict may be foreign.
func Worst(all []Result) Result {
	for _, v := range []Verdict{OtherLog, Ahead, Unknown, Inconsistent, Damaged, Trimmed} {
		if i := slices.IndexFunc(all, func(r Result) bool { return r.Verdict == v }); i >= 0 {
			return all[i]
		}
	}
	return Result{Verdict: Fits}
}

// Misfit is like [Worst], but skips the partitions without a verdict.
func Misfit(all []Result) (_ Result, found bool) {
	worst := Worst(slices.DeleteFunc(slices.Clone(all), func(r Result) bool { return r.Verdict == Unknown }))
	return worst, worst.Verdict != Fits
}
