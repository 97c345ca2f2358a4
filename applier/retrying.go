package applier

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// retry calls do again as long as the database has trouble that passes. The partition's
// state shows the trouble.
func (p *partition) retry(ctx context.Context, do func() error) error {
	b := p.backOff()
	defer b.job.Reset()
	before, troubled := p.snapshotStatus(), false
	for {
		err := do()
		if err == nil {
			if troubled {
				p.setState(before.State, before.Fault, before.Err)
			}
			return nil
		}
		f := fault(err, p.a.db.Fault)
		if !f.Class.Transient() {
			return fmt.Errorf("view %s: partition %d: %w", p.a.o.Name, p.ref.Partition, err)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := p.trouble(ctx, b, f, err); err != nil {
			return err
		}
		troubled = true
	}
}

// retryQuietly does the same as retry, but does not change the partition's state. It is
// for calls outside of Run.
func (p *partition) retryQuietly(ctx context.Context, do func() error) error {
	b := p.backOff()
	for {
		err := do()
		f := fault(err, p.a.db.Fault)
		if err == nil || !f.Class.Transient() {
			return err
		}
		if retry.Sleep(ctx, b.next(f.Class, p.a.o.Internal.RetryMin)) != nil {
			return err
		}
	}
}

// pauses computes the pauses between the attempts of one action.
type pauses struct {
	backOff retry.Backoff
	tries   int
	job     retry.Job // only reports: the pause depends on the class, and setState warns
}

func (p *partition) backOff() *pauses {
	return &pauses{backOff: retry.Backoff{Min: p.a.o.Internal.RetryMin, Max: p.a.o.Internal.RetryMax, Factor: 1.5, Jitter: 0.5}}
}

// quickMax limits how often the pause after a deadlock doubles.
const quickMax = 10

// next returns the next pause. After an error such as a deadlock it is very short and
// random, so that the two sides don't meet again.
func (p *pauses) next(c Class, most time.Duration) time.Duration {
	if c != ClassRetry {
		return p.backOff.Next()
	}
	most = min(most, time.Millisecond<<min(p.tries, quickMax))
	p.tries++
	return rand.N(most)
}

// trouble shows the trouble in the partition's state, and pauses.
func (p *partition) trouble(ctx context.Context, b *pauses, f Fault, err error) error {
	pause := b.next(f.Class, p.a.o.Internal.RetryMin)
	p.update(func(s *PartitionStatus) { s.Retries++ })
	p.setRetrying(ctx, &b.job, f, err)
	if hook := p.a.o.Hooks.Retrying; hook != nil {
		hook(p.ref.Partition, f, pause)
	}
	_ = retry.Sleep(ctx, pause)
	return ctx.Err()
}

// setRetrying shows a failure in the partition's state, and on the board of ctx. The board does not get
// the text of the error, which may have values of rows.
func (p *partition) setRetrying(ctx context.Context, job *retry.Job, f Fault, err error) {
	job.Name = fmt.Sprint("apply the transactions of partition ", p.ref.Partition)
	job.Failed(ctx, fmt.Errorf("%s (%s)", cmp.Or(f.Text, "an error of the class "+f.Class.String()), f.Code))
	p.setState(StateRetrying, f, err)
}
