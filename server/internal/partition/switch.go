package partition

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// Switcher is an optional interface of a [Session]. With it, the replicas of the
// partition can change while the partition is open.
type Switcher interface {
	// Switches returns a channel that is readable when other replicas are ready. Then the
	// session should be closed. The next one opens on those replicas.
	Switches() <-chan struct{}
}

// A switch closes a session and opens the next one on other replicas. The owner does it
// between two groups, and nothing is refused: new attempts wait in the inbox. What is in
// flight is committed first, so the lock table and the request window match the end of
// the log. If the next session begins there, it keeps them and does not read the log
// again. So the pause takes only milliseconds.

// switchMax is how long a switch waits for what is in flight. What is not committed by
// then is handled as after a lost session.
const switchMax = 500 * time.Millisecond

// switchOpenMax is how long attempts wait in the inbox for the next session. After that
// they are refused, and the partition tries to open a session as usual.
const switchOpenMax = time.Second

var errSwitch = errors.New("the replicas change")

func (o *owner) switches() <-chan struct{} {
	if w, ok := o.session.(Switcher); ok {
		return w.Switches()
	}
	return nil
}

// switchOver ends the session to make room for the next one.
func (o *owner) switchOver() error {
	p := o.p
	p.closed.Store(nil)
	p.stalled.Store(false)
	p.session.Store(nil)
	p.o.Tail.Lost()
	p.closeSession(o.session)
	o.seq.Commit(o.commits.get())
	p.o.Logger.Info("partition changes its replicas or its seal", "partition", p.o.Partition, "session", o.session.ID(), "high_water_mark", o.seq.Committed())
	parallel.Wake(p.wake) // attempts may have come into the inbox meanwhile
	return errSwitch
}

// openWithin is open with a time limit. 0 means no limit.
func (o *owner) openWithin(ctx context.Context, limit time.Duration) error {
	if limit == 0 {
		return o.open(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no session was open within %v on the new replicas", limit))
	defer cancel()
	return o.open(ctx)
}
