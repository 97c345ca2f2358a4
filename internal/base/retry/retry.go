// Package retry has the pauses of loops that poll or try again. The loop itself, and the choice of
// errors that deserve another attempt, stay with the caller.
package retry

import (
	"cmp"
	"context"
	"time"

	"github.com/cenkalti/backoff/v7"
)

// Sleep waits for d, or until ctx ends. If ctx has ended, Sleep returns its cause.
func Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// Backoff computes pauses that grow exponentially. It is not safe for concurrent use.
type Backoff struct {
	Min    time.Duration // the first pause
	Max    time.Duration // the longest pause before jitter; it also limits Min
	Factor float64       // the growth from one pause to the next; 0 means 2
	Jitter float64       // the random deviation as a fraction of the pause; 0 means none

	pauses backoff.ExponentialBackOff
}

// Next returns the next pause.
func (b *Backoff) Next() time.Duration {
	first := min(b.Min, b.Max)
	if first <= 0 {
		return 0 // the library would take its default of half a second
	}

	b.pauses.InitialInterval = first
	b.pauses.MaxInterval = b.Max
	b.pauses.Multiplier = cmp.Or(b.Factor, 2)
	b.pauses.RandomizationFactor = b.Jitter
	return b.pauses.NextBackOff()
}

// Wait sleeps for the next pause, like [Sleep].
func (b *Backoff) Wait(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset makes Min the next pause again.
func (b *Backoff) Reset() { b.pauses = backoff.ExponentialBackOff{} }
