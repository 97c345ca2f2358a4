package memory

import (
	"context"
	"fmt"
	"time"
)

// readTimeout limits the time for reading a batch, which belongs to no single caller. Those who still wait ask again.
const readTimeout = 10 * time.Second

// hasTimedOut reports whether the context of a read has ended although the view still runs.
func (p *partition[S]) hasTimedOut(read context.Context) bool {
	return read.Err() != nil && p.v.life.Err() == nil
}

// timeOut fails the requests of a batch that has used up its time.
func (p *partition[S]) timeOut(left []*request, err error) {
	p.warnOfTimeout()
	p.loads.close(left)
	for _, q := range left {
		q.timedOut = true
		q.fail(err)
	}
}

// warnOfTimeout does not log the error, because that of a load function may have values.
func (p *partition[S]) warnOfTimeout() {
	p.v.o.Logger.Warn("a read of the tables has timed out, and is repeated for the contexts that still wait", "partition", p.number, "limit", readTimeout)
}

// endOf returns the error for a caller whose context has ended. timeout is nil, or the error of its last read that has
// timed out, which tells why the tables don't answer.
func endOf(caller context.Context, timeout error) error {
	if timeout == nil {
		return context.Cause(caller)
	}
	return fmt.Errorf("%w, after a read of the tables has timed out: %w", context.Cause(caller), timeout)
}
