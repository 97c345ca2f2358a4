package applier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/history"
	"github.com/waltz-log/waltz/waltz"
)

// The log may lose its tail, and give the same IDs to other transactions. Any sign of that only ends
// the worker. The next one compares the row with the log, and continues or stops the view.

// errFailingOver means that a row can't be judged yet.
var errFailingOver = fmt.Errorf("%w: the view and the log were read from different servers of their database; "+
	"if this outlasts a failover, check that both addresses lead to the primary", waltz.ErrUnavailable)

// noteLoss reports a loss if err is [history.ErrLost]. It returns the error.
func (p *partition) noteLoss(err error) error {
	if !errors.Is(err, history.ErrLost) {
		return err
	}
	p.verified.Store(false)
	p.a.logger.Error("the log has lost committed transactions: the view continues unless its tables have them", "partition", p.ref.Partition)
	if hook := p.a.o.Hooks.TailLost; hook != nil {
		hook(p.ref.Partition)
	}
	p.update(func(s *PartitionStatus) {
		s.LogMark = waltz.None
		p.highest = waltz.None
	})
	p.seen.Reset() // last, so that nothing of the new history passes before the hook was called
	return err
}

// checkSeen ends a worker if the log has lost what the partition has seen above the mark.
func (w *worker) checkSeen(ctx context.Context) error {
	last, stamp := w.seen.Last()
	if last <= w.row.HighWaterMark {
		return nil
	}
	_, err := compareEnd(ctx, w.a.log, driver.Row{Ref: w.ref, HighWaterMark: last, Stamp: stamp})
	if errors.Is(err, ErrDiverged) {
		return w.noteLoss(history.ErrLost)
	}
	return nil // the feed reports other trouble
}

// confirmDiverged returns the log's verdict on a row, unless the row was read before a failover, or
// from another server than the log.
func (p *partition) confirmDiverged(ctx context.Context, row driver.Row, verdict error) error {
	if has, err := p.a.db.LogHas(ctx, row); has || fault(err, p.a.db.Fault).Class.Transient() {
		return errFailingOver
	}
	now, err := p.read(ctx, p.retryQuietly)
	if err != nil || now.HighWaterMark != row.HighWaterMark || now.Stamp != row.Stamp {
		return cmp.Or(err, errFailingOver)
	}
	return verdict
}

// afterLoss turns an error that a lost tail explains into errAgain.
func (p *partition) afterLoss(ctx context.Context, err error) error {
	if !errors.Is(err, history.ErrLost) && !errors.Is(err, errFailingOver) {
		return err
	}
	p.verified.Store(false)
	return cmp.Or(p.comparing.Wait(ctx, err), errAgain)
}

// continues reports whether a batch is known to be of the history that a row has.
func (b *batch) continues(row *driver.Row) bool {
	if row.HighWaterMark == waltz.None || row.Stamp == 0 || b.stamp == 0 {
		return true
	}
	return row.Stamp == b.stamp || row.Stamp == b.stampOf(row.HighWaterMark)
}
