package reactor

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// loadMax is how long a lane searches the log before it looks after its tasks again.
const loadMax = 50 * time.Millisecond

// load reads causes from the log into the window, up to a transaction.
func (l *lane) load(ctx context.Context, last waltz.ID) error {
	feed, err := l.r.Log.Subscribe(ctx, waltz.SubscribeOptions{Partition: l.Partition, From: l.read + 1, Headers: l.causes.Headers(), BufferBytes: feedBytes})
	if err != nil {
		return err
	}
	defer func() { _ = feed.Close() }() // it can't fail
	before := l.serial
	for began := time.Now(); ; {
		b, err := feed.Next(ctx, 0)
		if err != nil {
			return err
		}
		end := min(b.HighWaterMark, last)
		for i := 0; i < len(b.Transactions) && b.Transactions[i].ID <= end; i++ {
			if c := &b.Transactions[i]; l.causes.Has(c.Header, c.Key) && !l.accept(c.Clone()) {
				end = c.ID - 1
			}
		}
		if l.read = end; end == last || end < b.HighWaterMark || time.Since(began) > loadMax {
			break
		}
	}
	if l.owned() {
		return nil
	}
	return l.sweep(ctx, before)
}

// catchUp waits until the index has all that is committed about the lane.
func (l *lane) catchUp(ctx context.Context) error {
	end, err := l.r.Log.HighWaterMark(ctx, l.Partition)
	if err == nil {
		err = l.r.waitFor(ctx, l.Partition, end)
	}
	if err == nil && l.Anywhere {
		err = l.r.catchUp(ctx)
	}
	return err
}

// gapMax is how many settled tasks may lie between two open ones in one range of the index.
const gapMax = 256

// sweep removes the tasks after a serial number that the index shows as settled.
func (l *lane) sweep(ctx context.Context, after int) error {
	all := l.since(after)
	slices.SortFunc(all, func(a, b *task) int { return cmp.Compare(a.cause.ID, b.cause.ID) })
	if len(all) == 0 {
		return nil
	}
	err := l.r.index(ctx, func(ctx context.Context, x *reaction.Index) error {
		for rest := all; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].round == 0 && rest[n-1].round == 0 && rest[n].serial-rest[n-1].serial <= gapMax {
				n++
			}
			rounds, err := x.Rounds(ctx, l.Lane, reaction.Range{First: rest[0].cause.ID, Last: rest[n-1].cause.ID}, l.Anywhere)
			if err != nil {
				return err
			}
			for _, t := range rest[:n] {
				if rounds[l.identity(t)] > t.round {
					l.settle(t)
				}
			}
			rest = rest[n:]
		}
		return nil
	})
	if err == nil && after == 0 {
		l.swept = time.Now()
	}
	if err == nil && after <= l.checked {
		l.checked = l.serial
	}
	return err
}

func (l *lane) identity(t *task) reaction.Task {
	return reaction.Task{Lane: l.Lane, ID: t.cause.ID, Stamp: t.cause.Stamp}
}

// requestedMax is the number of tasks that were asked for, from which no further ones are loaded.
const requestedMax = 32

// loadRequested adds the next tasks of the first request to the window.
func (l *lane) loadRequested(ctx context.Context) error {
	r := &l.requests[0]
	if err := l.catchUp(ctx); err != nil { // an earlier request may have been for the same tasks
		return err
	}
	if r.deadLettered {
		l.foreign = max(l.foreign, r.id)
		err := l.sweep(ctx, 0)
		if err == nil {
			l.requests = l.requests[1:]
		}
		return err
	}
	var page []reaction.Aside
	err := l.r.index(ctx, func(ctx context.Context, x *reaction.Index) error {
		return x.AsideIn(ctx, l.Lane, r.Range, func(first []reaction.Aside) bool {
			page = first[:min(len(first), 4*requestedMax)]
			return false
		})
	})
	if err != nil {
		return err
	}
	for _, a := range page {
		if a.Record < r.id { // otherwise it has failed again since
			cause := waltz.Committed{Partition: l.Partition, ID: a.ID, Stamp: a.Stamp, Skipped: true}
			l.ask(&task{cause: cause, committed: math.MaxInt64, round: a.Round + 1, discard: r.discard})
		}
	}
	if len(page) == 0 || page[len(page)-1].ID >= r.Last {
		l.requests = l.requests[1:]
	} else {
		r.First = page[len(page)-1].ID + 1
	}
	return nil
}
