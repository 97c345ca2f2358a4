package txcontext

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/waltz"
)

var errDeclinedOnLoss = fmt.Errorf("%w: the view has transactions that the log has lost, so its decline does not count", waltz.ErrDiverged)

// behind reports whether Execute has declined on a view that lacks transactions from before the
// call. In this case, it returns when the view has caught up. Otherwise it returns the error
// with which the run ends.
func (w *run[S]) behind(ctx context.Context, declined error) (bool, error) {
	if w.declineAtOnce {
		return false, declined
	}
	mark := waltz.End{ID: w.basis.Mark, Stamp: w.basis.Stamp}

	// A view that catches up may apply lost transactions, about which an earlier answer says nothing.
	if !w.asked || exceeds(mark, w.end) {
		end, err := w.logEnd(ctx)
		if err != nil {
			return false, fmt.Errorf("check that the view is up to date before declining: %w", err)
		}
		if exceeds(mark, end) { // the log has answered after the snapshot
			return false, errDeclinedOnLoss
		}

		// The view has reached the earlier end, and need not chase a log that keeps growing. But if a new
		// store session has begun, only the view can find out whether its mark has survived.
		if w.asked && !stampsDiffer(mark, end) && w.basis.Oldest >= w.end.ID {
			return false, declined
		}
		w.end = end
		w.asked = true
	}

	if w.basis.Oldest >= w.end.ID {
		return false, declined
	}
	if err := w.waitFor(ctx, w.end.ID); err != nil {
		return false, err
	}
	return true, nil
}

// exceeds reports whether a view's mark is above a log's end, or is another transaction with the same ID.
func exceeds(mark, end waltz.End) bool {
	if mark.ID != end.ID {
		return mark.ID > end.ID
	}
	return mark.ID != waltz.None && stampsDiffer(mark, end)
}

// stampsDiffer is false if a stamp is not known.
func stampsDiffer(a, b waltz.End) bool { return a.Stamp != 0 && b.Stamp != 0 && a.Stamp != b.Stamp }

// serviceLog is the log of package service, which wraps a client.
type serviceLog interface {
	EndForDecline(ctx context.Context, p waltz.Partition) (waltz.End, error)
}

// logEnd returns the last committed transaction of the partition. A type that wraps a client may have a
// HighWaterMark of its own, so only a client itself is asked in the quicker way, which also tells the stamp.
func (w *run[S]) logEnd(ctx context.Context) (waltz.End, error) {
	switch log := w.log.(type) {
	case *waltz.Client:
		ends, err := log.Ends(ctx, w.work.Partition)
		if err != nil {
			return waltz.End{}, err
		}
		return ends[0], nil
	case serviceLog:
		return log.EndForDecline(ctx, w.work.Partition)
	default:
		id, err := log.HighWaterMark(ctx, w.work.Partition)
		return waltz.End{ID: id}, err
	}
}
