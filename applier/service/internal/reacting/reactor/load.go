package reactor

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// loadMax is how long a lane searches the log before it looks after its tasks again.
const loadMax = 50 * time.Millisecond

// load reads causes from the log into the window, up to a transaction.
func (l *lane) load(ctx context.Context, last waltz.ID) error {
	before := l.serial
	var err error
	l.read, err = l.scan(ctx, l.read+1, last, func(c *waltz.Committed) bool { return l.accept(c.Clone()) })
	if err != nil || l.owned() {
		return err
	}
	return l.sweep(ctx, before)
}

// scan passes the causes of a range to take, until take refuses one or loadMax has passed. It returns up to where
// take has all causes, also with an error.
func (l *lane) scan(ctx context.Context, first, last waltz.ID, take func(*waltz.Committed) bool) (waltz.ID, error) {
	end := first - 1
	causes := l.causes.Load()
	o := waltz.SubscribeOptions{Partition: l.Partition, From: first, Headers: causes.Headers(), BufferBytes: feedBytes}
	began := time.Now()
	for b, err := range logscan.Batches(ctx, l.r.Log, o, last, 0) {
		if err != nil {
			return end, err
		}
		end = min(b.HighWaterMark, last)
		for i := 0; i < len(b.Transactions) && b.Transactions[i].ID <= end; i++ {
			if c := &b.Transactions[i]; causes.Has(c) && !take(c) {
				return c.ID - 1, nil
			}
		}
		if time.Since(began) > loadMax {
			break
		}
	}
	return end, nil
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

// near reports whether one range of the index should have two tasks.
func near(a, b *task) bool {
	switch {
	case a.round > 0 || b.round > 0:
		return false
	case a.reread || b.reread:
		return b.cause.ID-a.cause.ID <= gapMax
	}
	return b.serial-a.serial <= gapMax
}

// sweep removes the tasks after a serial number that the index shows as settled.
func (l *lane) sweep(ctx context.Context, after int) error {
	all := slices.DeleteFunc(l.since(after), func(t *task) bool { return t.gap })
	slices.SortFunc(all, func(a, b *task) int { return cmp.Compare(a.cause.ID, b.cause.ID) })
	if len(all) == 0 {
		return nil
	}
	err := l.r.index(ctx, func(ctx context.Context, x *reaction.Index) error {
		for rest := all; len(rest) > 0; {
			n := 1
			for n < len(rest) && near(rest[n-1], rest[n]) {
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
	fetching, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(subjectWait, cancel)
	defer late.Stop()
	for _, a := range page {
		late.Reset(subjectWait)
		if _, named := slices.BinarySearch(r.only, a.ID); r.only != nil && !named {
			continue
		}
		if a.Record < r.id { // otherwise it has failed again since
			cause := waltz.Committed{Partition: l.Partition, ID: a.ID, Stamp: a.Stamp, Skipped: true}
			l.ask(&task{cause: cause, committed: math.MaxInt64, round: a.Round + 1, discard: r.discard, subject: l.fetchSubject(fetching, a.ID)})
		}
	}
	if len(page) == 0 || page[len(page)-1].ID >= r.Last {
		l.requests = l.requests[1:]
	} else {
		r.First = page[len(page)-1].ID + 1
	}
	return nil
}

// subjectWait limits the wait for the cause of a dead letter, which may be in an archive. After it, the
// rest of the page gets no subjects either.
const subjectWait = time.Second

// fetchSubject reads the subject of a task that an operator has asked for. After an error, the task runs
// without one, and its attempt reports the error.
func (l *lane) fetchSubject(ctx context.Context, id waltz.ID) subject {
	if l.Subjects == nil {
		return nobody
	}
	all, err := l.r.Log.Fetch(ctx, l.Partition, []waltz.ID{id})
	if err != nil {
		return nobody
	}
	return l.subjectOf(&all[0])
}

// followOperator removes the tasks that an operator has dead-lettered or discarded.
func (l *lane) followOperator(ctx context.Context) error {
	if err := l.catchUp(ctx); err != nil {
		return err
	}
	l.foreign = max(l.foreign, l.operated)
	if err := l.sweep(ctx, 0); err != nil {
		return err
	}
	l.operated = 0
	parallel.Wake(l.r.tidy)
	return nil
}
