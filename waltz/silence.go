package waltz

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// A server that is frozen or cut off breaks no connection, and sends nobody away. So the router
// asks who the owners are while an answer is late, and while anything listens to a server. The client
// suspects nobody itself: it leaves a server only when the partition has another owner.
const (
	// lateAfter is when an append counts as late. The router looks that often.
	lateAfter = 250 * time.Millisecond
	// listenMax is how long feeds and reads rely on the last answer about the owners.
	listenMax = 700 * time.Millisecond
)

var errMoved = fmt.Errorf("%w: the partition has another owner now", ErrUnavailable)

// tenure is the time in which the client takes one server for the owner of a partition.
type tenure struct {
	ctx context.Context // ends with it
	end context.CancelFunc
}

// tenureLocked returns the context of a partition's present tenure.
func (c *Client) tenureLocked(p Partition) context.Context {
	t, ok := c.tenures[p]
	if !ok {
		t.ctx, t.end = context.WithCancel(context.Background())
		c.tenures[p] = t
	}
	return t.ctx
}

// atOwner calls step with the link of a partition's owner. It ends step's context if the partition
// gets another owner. Moved is closed when that has happened, also after atOwner has returned.
func (c *Client) atOwner(ctx context.Context, p Partition, step func(context.Context, *link) error) (moved <-chan struct{}, err error) {
	l, tenure, err := c.owner(ctx, p)
	if err != nil {
		return nil, err
	}
	c.listening.Add(1)
	defer c.listening.Add(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(tenure, func() { cancel(errMoved) })()
	err = step(ctx, l)
	if err != nil && !permanent(err) && errors.Is(context.Cause(ctx), errMoved) {
		err = errMoved
	}
	return tenure.Done(), err
}

// pauseUnless waits for the next pause of b, but ends early when wake is readable. Then the back-off starts again.
func pauseUnless(ctx context.Context, b *retry.Backoff, wake <-chan struct{}) error {
	t := time.NewTimer(b.Next())
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
		b.Reset()
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// leaveLate reports whether an append is late. It ends the stream of a late link if a partition that
// it waits for has another owner. Then the appends are sent again (I4).
func (c *Client) leaveLate() (late bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, l := range c.links {
		switch oldest := l.lane.Oldest(); {
		case l.lane.Out()+l.lane.Waiting() == 0:
			l.since = time.Time{}
		case l.since.IsZero() || oldest != l.oldest:
			l.since, l.oldest = now, oldest
		case now.Sub(l.since) >= lateAfter/2:
			late = true
			if l.lane.Misrouted() {
				l.leave(errMoved)
			}
		}
	}
	return late
}
