package transferbench

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/txcontext"
)

const overloadDeadline = 250 * time.Millisecond

// overload begins transfers at a multiple of a capacity. It returns the share of it that is committed, including the time
// until the tables show that.
func (t *site) overload(ctx context.Context, b bank, c Case, capacity float64) (float64, error) {
	hurried := sqlBank(func(ctx context.Context, key string, x transfer) error {
		limited, cancel := context.WithTimeout(ctx, overloadDeadline)
		defer cancel()

		err := b.pay(limited, key, x)
		if _, expired := errors.AsType[*txcontext.ExpiredError](err); expired {
			return bench.ErrRefused
		}
		if txcontext.OutcomeOf(err) == txcontext.Unknown { // its caller asks again, so that the tables can be checked
			return b.pay(ctx, key, x)
		}
		return err
	})

	l := bench.StartAtRate(ctx, max(1, t.Overload*int(capacity)), func(ctx context.Context) error { return t.transfer(ctx, hurried, c) })
	interrupted := retry.Sleep(ctx, t.Duration)
	failed := l.Drain() // also after an interruption, so that no caller is left running
	if err := cmp.Or(interrupted, failed); err != nil {
		return 0, err
	}

	err := b.CatchUp(ctx)
	return l.Tally().PerSec() / capacity, err
}
