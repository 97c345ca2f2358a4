package service

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// sandboxTask is what a reaction has to do in a sandbox.
type sandboxTask struct {
	*reaction
	job
	at       time.Time // when it is due
	next     time.Time // when it runs: at, or later after RetryAfter
	key      string
	attempts int
}

// add opens a task.
func (b *Sandbox) add(r *reaction, j job, due time.Time) {
	b.requests++
	b.schedule(sandboxTask{reaction: r, job: j, at: due, next: due, key: fmt.Sprint("task ", b.requests)})
}

// schedule keeps the open tasks in the order in which they run.
func (b *Sandbox) schedule(t sandboxTask) {
	at := len(b.open)
	for at > 0 && b.open[at-1].next.After(t.next) {
		at--
	}
	b.open = slices.Insert(b.open, at, t)
}

// committed adds the tasks that a transaction causes.
func (b *Sandbox) committed(p *model.Put) {
	committed := waltz.Committed{ID: b.commits - 1, Time: b.Now.UTC(), Header: p.Kind.Header, Data: p.Data}
	cause := &model.Transaction{Committed: committed, Parsed: p.Parsed}

	for _, r := range b.reactions {
		switch {
		case r.subscription != nil && slices.Contains(r.subscription.Headers, p.Kind.Header):
			b.enqueue(r, cause)
		case r.cause == p.Kind:
			b.add(r, job{decoded: cause}, b.Now.Add(r.delay))
		case r.timers != nil:
			b.addTimers(r, p.Rows)
		}
	}
}

// addTimers adds a task for each changed row that has a timer. Those that are outdated when they are
// due do nothing.
func (b *Sandbox) addTimers(r *reaction, rows []model.ChangedRow) {
	for _, row := range rows {
		if row.Of.Table != r.timers.Table {
			continue
		}
		if at := r.timers.Of(row.Key, row.After); !at.IsZero() {
			due := slices.MaxFunc([]time.Time{at, b.Now}, time.Time.Compare)
			b.add(r, job{due: &records.Due{At: at, Row: row.Key}}, due)
		}
	}
}

// addInstant adds the next instant of a schedule, unless that is after until.
func (b *Sandbox) addInstant(r *reaction, until time.Time) {
	if r.calendar == nil {
		return
	}
	if at := r.calendar.Next(b.Now); !at.After(until) {
		b.add(r, job{due: &records.Due{At: at}}, at)
	}
}

// addRows adds a task for each row of a fan-out.
func (b *Sandbox) addRows(ctx context.Context, t *sandboxTask) error {
	group, err := t.fanOut.group(t.decoded)
	if err != nil {
		return err
	}
	all, err := b.decider.listFrom(ctx, &b.state, new(index.Whole(&group)))
	for _, m := range all.Members {
		b.add(t.reaction, job{decoded: t.decoded, due: &records.Due{Row: m.Key}}, b.Now)
	}
	return err
}

// advanceMax ends reactions that cause each other for ever.
const advanceMax = 1_000_000

// Advance sets Now forward, and runs the reactions that become due, and those that they cause. It returns their transactions. With
// 0, Advance runs the reactions that have no delay. Effects and subscriptions are really called, so give them a provider for tests.
// A schedule runs for the instants that Advance passes, and not for those that are skipped by setting Now.
//
// If reactions fail, Advance continues with the others, and returns the first error. The next call tries the failed
// reactions again. After [RetryAfter], a task runs again when its time has come, and only its last attempt is an error.
func (b *Sandbox) Advance(d time.Duration) (transactions []any, err error) {
	var failed []sandboxTask
	until, err := b.Now.Add(d), b.err
	defer func() { b.Now, b.open = until, append(failed, b.open...) }()
	for _, r := range b.reactions {
		b.addInstant(r, until)
	}
	for n := 0; len(b.open) > 0 && !b.open[0].next.After(until); n++ {
		t := b.open[0]
		if n == advanceMax {
			return transactions, fmt.Errorf("more than %d reactions have run: does %s cause itself?", advanceMax, t.name)
		}
		if b.open = b.open[1:]; t.next.After(b.Now) {
			b.Now = t.next
		}
		if t.attempts++; t.attempts == 1 {
			b.addInstant(t.reaction, until)
		}
		switch transaction, failure := b.react(&t); {
		case reactor.WaitAfter(failure) > 0 && !declines(failure) && t.attempts < t.Attempts:
			t.next = b.Now.Add(max(reactor.WaitAfter(failure), t.BackoffMin))
			b.schedule(t)
		case failure != nil:
			if failed = append(failed, t); err == nil {
				err = fmt.Errorf("reaction %s: %w", t.name, t.blame(&t.job, failure))
			}
		case transaction != nil:
			transactions = append(transactions, transaction)
		}
	}
	return transactions, err
}

func (b *Sandbox) react(t *sandboxTask) (transaction any, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), t.Timeout)
	defer cancel()
	if t.subscription != nil {
		return nil, b.deliver(ctx, t)
	}
	if t.fanOut != nil && t.due == nil {
		return nil, b.addRows(ctx, t)
	}
	c := b.decider.newCall(ctx, t.key, func(d *Decision) error { return t.decide(d, &t.job) })
	c.now = t.at.UTC().Truncate(time.Microsecond)
	if t.decide != nil {
		transaction, err = b.decide(ctx, c)
	} else {
		attempt := Attempt{Number: t.attempts, MayHaveRun: t.attempts > 1}
		transaction, err = t.call(withAttempt(withPosition(ctx, &t.decoded.Committed), attempt), effectKey(t.key, t.at), ownValue(t.decoded))
		transaction = resultOf(b.decider.program, transaction)
	}
	if t.decide == nil && err == nil && transaction != nil {
		c.decide = puttingBeside(t.decoded.Parsed, transaction)
		if transaction, err = b.decide(ctx, c); err != nil {
			return nil, resultError(err)
		}
	}
	if err == nil && transaction == nil && t.fired {
		err = Unchanged()
	}
	if _, failure := t.outcome(b.decider, &t.job, err); err != nil {
		return nil, failure
	}
	return transaction, nil
}
