package service

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/internal/base/xslices"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// enqueue adds an event to a subscription. One task stands for all its events, so none overtakes another.
func (b *Sandbox) enqueue(r *reaction, event *model.Transaction) {
	if len(b.undelivered[r]) == 0 {
		b.add(r, job{}, b.Now)
	}
	b.undelivered[r] = append(b.undelivered[r], event)
}

// deliver delivers the events of a subscription, until a batch fails.
func (b *Sandbox) deliver(ctx context.Context, t *sandboxTask) error {
	ctx = withAttempt(ctx, Attempt{Number: t.attempts, MayHaveRun: t.attempts > 1})
	ctx = context.WithValue(ctx, batchKey{}, (*reactor.Attempt)(nil)) // a sandbox is never restored
	message := func(event *model.Transaction) Message { return newMessage(records.Lane{Reaction: t.name}, event) }

	for r := t.reaction; len(b.undelivered[r]) > 0; {
		size := min(len(b.undelivered[r]), reactor.BatchMax)
		if err := r.deliver(ctx, xslices.Map(b.undelivered[r][:size], message)); err != nil {
			return err
		}
		b.undelivered[r] = b.undelivered[r][size:]
	}
	return nil
}
