package waltz

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// HighWaterMark returns the ID of the last committed transaction, or [None] if there
// is none. It includes every transaction that was acknowledged before the call.
func (c *Client) HighWaterMark(ctx context.Context, p Partition) (ID, error) {
	b, err := c.bounds(ctx, p)
	if err != nil {
		return None, fmt.Errorf("high-water mark of partition %d: %w", p, err)
	}
	return b.HighWaterMark, nil
}

// At returns the ID of the first transaction that was committed at t or later. If
// there is none, it returns the ID that the next transaction will get. If the answer may be a
// transaction that the log has discarded, the error is [ErrTrimmed].
func (c *Client) At(ctx context.Context, p Partition, t time.Time) (ID, error) {
	id := None
	err := c.retry(ctx, p, func(ctx context.Context, l *link) error {
		var err error
		id, err = l.at(ctx, p, timeUp(t))
		return err
	})
	if err != nil {
		return None, fmt.Errorf("find %s in partition %d: %w", t.Format(time.RFC3339Nano), p, err)
	}
	return id, nil
}

// timeUp rounds t up to whole microseconds, the resolution of timestamps. A
// transaction that was committed in the same microsecond as t, but before t, must not
// be found.
func timeUp(t time.Time) txn.Timestamp {
	us := txn.TimestampOf(t)
	if us.Time().Before(t) {
		us++
	}
	return us
}
