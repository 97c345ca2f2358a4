package waltz

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// await waits for an attempt's answer.
func (c *Client) await(ctx context.Context, a *attempt) (ID, error) {
	done := ctx.Done()
	if done == nil {
		<-a.wake
		return c.finish(a)
	}
	select {
	case <-a.wake:
		return c.finish(a)
	case <-done:
		return c.giveUp(a, ctx.Err())
	}
}

// finish ends an attempt after its wake token was taken: it was answered, or the
// client was closed.
func (c *Client) finish(a *attempt) (ID, error) {
	if a.State != monitor.Answered { // State was set before the token came, and does not change now
		return c.giveUp(a, ErrClosed)
	}
	id, err := outcome(a.Partition, a.Outcome)
	if a.Outcome.Reason == monitor.Diverged {
		c.watcher.seen[a.Partition].Refused(a.guess)
	}
	if a.Undecided() { // an earlier send may have committed it (I8)
		c.mu.Lock()
		c.monitor.Abandon(&a.Attempt) // from now on, an append that rests on it may send it again
		c.mu.Unlock()
		return None, unknownOutcome(a, err)
	}
	c.recycle(a)
	return id, err
}

// recycle keeps an answered attempt for another call, unless its buffer is large, or an
// [UnknownError] or a [Pending] still refers to it.
func (c *Client) recycle(a *attempt) {
	if a.Chain != nil {
		a.Body = nil // a Pending may live long
		return
	}
	if a.turn != nil || cap(a.Body) > bodyKeep {
		return
	}
	a.Reset()
	c.calls.Put(a)
}

// giveUp ends a call before its answer has come. cause is the reason.
func (c *Client) giveUp(a *attempt, cause error) (ID, error) {
	c.mu.Lock()
	state := monitor.Answered
	if a.State != monitor.Answered {
		state = c.monitor.Abandon(&a.Attempt)
	}
	unsure := a.Unsure || state == monitor.Sent
	trouble := c.troubleLocked(a)
	c.wakeDoneLocked()
	c.wakeSendersLocked()
	c.mu.Unlock()
	if state == monitor.Answered {
		<-a.wake // the token comes at once
		return c.finish(a)
	}
	if !unsure {
		return None, notCommitted(a.Partition, cause, trouble)
	}
	return None, unknownOutcome(a, withTrouble(cause, trouble))
}

// unknownOutcome ends a call whose transaction may have been committed.
func unknownOutcome(a *attempt, err error) error {
	if a.turn == nil {
		a.turn = make(chan struct{}, 1)
		a.turn <- struct{}{}
	}
	return &UnknownError{Partition: a.Partition, RequestID: a.request, Err: err, attempt: a}
}

// troubleLocked returns the last known reason why an attempt has no answer yet, or nil.
func (c *Client) troubleLocked(a *attempt) error {
	if a.Trouble.Reason != monitor.Accepted {
		_, err := outcome(a.Partition, a.Trouble)
		return err
	}
	if l := c.routes[a.Partition]; l != nil {
		return l.trouble
	}
	return fmt.Errorf("%w: partition %d has no owner now", ErrUnavailable, a.Partition)
}

// Resolve finds out what happened to an append that ended with an [*UnknownError]. It
// goes on with the same append, and returns what [Client.Append] would have returned.
// If the transaction was not committed, this call may commit it. Only the client that
// returned the error can resolve it, as long as that client is open.
func (c *Client) Resolve(ctx context.Context, unknown *UnknownError) (ID, error) {
	a := unknown.attempt
	if a == nil {
		return None, fmt.Errorf("%w: this UnknownError was not returned by Append", ErrInvalid)
	}
	select {
	case <-a.turn:
		defer func() { a.turn <- struct{}{} }()
	case <-ctx.Done():
		return None, unknown.again(ctx.Err())
	}
	if err := c.resume(a); err != nil {
		return None, unknown.again(err)
	}
	return c.await(ctx, a)
}

// resume makes sure that an attempt that was given up gets an answer. The attempt is sent
// again if that is necessary.
func (c *Client) resume(a *attempt) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return ErrClosed
	}
	select {
	case <-a.wake: // a token of an earlier Resolve, or of an answer that nobody waited for
	default:
	}
	state := c.monitor.Adopt(&a.Attempt)
	c.wakeDoneLocked()
	if state == monitor.Answered {
		parallel.Wake(a.wake)
		return nil
	}
	if l := c.routes[a.Partition]; l != nil {
		l.wakeSenderLocked()
	} else {
		c.router.kick()
	}
	return nil
}
