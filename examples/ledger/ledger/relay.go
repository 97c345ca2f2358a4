package ledger

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

const (
	relayInFlightMax = 64                     // transfers that are settled at a time, for each partition
	relayBatch       = 256                    // pending transfers that are read at a time
	relayPauseMin    = 100 * time.Millisecond // first pause after a failure; each next one is twice as long
	relayPauseMax    = 5 * time.Second
	relayTell        = 30 * time.Second     // time between two warnings while the trouble lasts
	drainEvery       = 5 * time.Millisecond // time between two looks of Drain
)

// Relay settles transfers to other partitions. It finds pending transfers in the view, and
// credits each receiver. If that is not possible, it returns the money to the sender.
//
// A relay keeps no state. After a crash, the next relay finds the same pending transfers in
// the view. Any number of relays may run, because idempotency keys make each step happen once.
type Relay[S any] struct {
	ledger *Ledger[S]
	view   txcontext.View[S]
	logger *slog.Logger
	told   atomic.Int64 // time of the last warning, in nanoseconds since 1970
}

// NewRelay returns a relay for the transfers of l. It finds them in view.
func NewRelay[S any](l *Ledger[S], view txcontext.View[S], logger *slog.Logger) *Relay[S] {
	return &Relay[S]{ledger: l, view: view, logger: logger}
}

// Run settles transfers from all partitions until ctx ends. Then it returns nil.
func (r *Relay[S]) Run(ctx context.Context, partitions int) error {
	var g errgroup.Group
	for p := range partitions {
		g.Go(func() error { return r.follow(ctx, waltz.Partition(p)) })
	}
	return g.Wait()
}

// follow settles transfers from one partition. It looks for new ones whenever the view has
// applied another transaction of that partition.
func (r *Relay[S]) follow(ctx context.Context, p waltz.Partition) error {
	var g errgroup.Group
	g.SetLimit(relayInFlightMax)
	defer func() { _ = g.Wait() }() // its functions never return an error
	cursor, shown, pauses := waltz.None, waltz.None, newPauses()
	for ctx.Err() == nil {
		pending, mark, err := r.pending(ctx, p, cursor)
		if err != nil {
			r.trouble(ctx, pauses, "read pending transfers", p, err)
			continue
		}
		if mark < shown { // the database has lost its last commits
			r.trouble(ctx, pauses, "follow the view", p, fmt.Errorf("it was at transaction %d, and has gone back to %d", shown, mark))
		} else {
			pauses.Reset()
		}
		for _, c := range pending {
			g.Go(func() error { r.settle(ctx, c); return nil })
			cursor = c.ID
		}
		if len(pending) == relayBatch {
			continue
		}
		if err := r.view.WaitFor(ctx, p, mark+1); err != nil {
			r.trouble(ctx, pauses, "follow the view", p, err)
			continue
		}
		shown = mark + 1
	}
	return nil
}

func (r *Relay[S]) pending(ctx context.Context, p waltz.Partition, above waltz.ID) (all []Crossing, mark waltz.ID, err error) {
	err = r.view.Snapshot(ctx, p, "", func(ctx context.Context, s S, at txcontext.State) error {
		mark = at.Mark
		all, err = r.ledger.books(s).Pending(ctx, p, above, relayBatch)
		return err
	})
	return all, mark, err
}

// settle settles one transfer. It tries again until it succeeds or ctx ends.
func (r *Relay[S]) settle(ctx context.Context, c Crossing) {
	pauses := newPauses()
	for ctx.Err() == nil {
		err := r.ledger.settle(ctx, c, r.view)
		if err == nil {
			return
		}
		r.trouble(ctx, pauses, "settle transfer "+c.Origin.String(), c.Partition, err)
	}
}

func newPauses() *backoff.ExponentialBackOff {
	b := &backoff.ExponentialBackOff{InitialInterval: relayPauseMin, MaxInterval: relayPauseMax, Multiplier: 2, RandomizationFactor: 0.5}
	b.Reset()
	return b
}

// trouble logs an error, and waits before the next try. All transfers have the same trouble at
// the same time, so only one of them logs a warning, and not often.
func (r *Relay[S]) trouble(ctx context.Context, pauses *backoff.ExponentialBackOff, what string, p waltz.Partition, err error) {
	if ctx.Err() != nil {
		return
	}
	level, now, told := slog.LevelDebug, time.Now().UnixNano(), r.told.Load()
	if now-told >= int64(relayTell) && r.told.CompareAndSwap(told, now) {
		level = slog.LevelWarn
	}
	r.logger.Log(ctx, level, "relay could not "+what+", trying again", "partition", p, "error", err)
	t := time.NewTimer(pauses.NextBackOff())
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// settle credits the receiver. If the receiver's partition refuses the money, settle returns it
// to the sender.
func (l *Ledger[S]) settle(ctx context.Context, c Crossing, view txcontext.View[S]) error {
	if c.Status == Pending {
		refused, err := l.credit(ctx, &c, view)
		if err != nil || !refused {
			return err
		}
	}
	_, err := l.runner.Run(ctx, l.back(c))
	return err
}

// credit appends the second transaction of a transfer: a credit or a refusal. It reports whether
// the transfer is refused. If another run has appended this transaction before, credit reads the
// result from the view.
func (l *Ledger[S]) credit(ctx context.Context, c *Crossing, view txcontext.View[S]) (refused bool, err error) {
	there := l.PartitionOf(c.To)
	res, err := l.runner.Run(ctx, l.context(there, "in:"+c.Origin.String(), func(ctx context.Context, b Books, tx *txcontext.Builder) error {
		transit, s, err := b.Parties(txcontext.Unguarded(ctx), Transit(there), c.To)
		if err != nil {
			return err
		}
		c.Reason = s.refusal()
		if c.Reason == "" && (!transit.within(-c.AmountMinor) || !s.within(c.AmountMinor)) {
			c.Reason = ErrLimit.Error()
		}
		return c.arrival(there, tx)
	}), txcontext.WaitApplied())
	if err != nil || !res.AlreadyDone {
		return c.Reason != "", err
	}
	err = view.Snapshot(ctx, there, "", func(ctx context.Context, s S, _ txcontext.State) error {
		seen, found, err := l.books(s).Crossing(ctx, c.Origin)
		if err == nil && !found {
			err = fmt.Errorf("view does not know transfer %s", c.Origin)
		}
		refused, c.Reason = seen.Status == Refused, seen.Reason
		return err
	})
	return refused, err
}

// refusal returns the reason why an account can't get money from another partition, or "" if it
// can.
func (s Standing) refusal() string {
	switch {
	case s.Closed:
		return ErrClosed.Error()
	case !s.Known:
		return ErrNoAccount.Error()
	}
	return ""
}

// arrival puts the credit or the refusal into tx. In both cases it takes the standing lock for
// read. So the log refuses the transaction if the account was opened or closed in the meantime.
func (c *Crossing) arrival(there waltz.Partition, tx *txcontext.Builder) error {
	tx.Read(c.To.Lock())
	e := c.entry(KindIn)
	if c.Reason != "" {
		e.Kind, e.Reason, e.Postings = KindRefused, c.Reason, []Posting{}
		return e.put(tx)
	}
	tx.Append(creditsLock.ID(uint64(c.To)))
	e.Postings = pair(Transit(there), c.To, c.AmountMinor)
	return e.put(tx)
}

// back returns the context of the third transaction, which returns the money of a refused
// transfer. The refusal is in another partition, so no lock here can guard it. It needs no lock,
// because a committed transaction never changes (I2).
func (l *Ledger[S]) back(c Crossing) txcontext.Work[S] {
	return l.context(c.Partition, "return:"+c.Origin.String(), func(ctx context.Context, b Books, tx *txcontext.Builder) error {
		seen, _, err := b.Crossing(txcontext.Unguarded(ctx), c.Origin)
		if err != nil {
			return err
		}
		if seen.Status != Refused {
			return txcontext.Decline(fmt.Errorf("transfer %s is %s: %w", c.Origin, seen.Status, ErrNotRefused))
		}
		tx.Append(creditsLock.ID(uint64(c.From)))
		e := c.entry(KindReturned)
		e.Reason, e.Postings = seen.Reason, pair(Transit(c.Partition), c.From, c.AmountMinor)
		return e.put(tx)
	})
}

func (c *Crossing) entry(k Kind) Entry {
	return Entry{
		Kind: k, Type: c.Type, BookedOn: c.BookedOn, AmountMinor: c.AmountMinor,
		From: c.From, To: c.To, Origin: &c.Origin,
	}
}

// Drain waits until the view shows no pending transfers. It returns an error if ctx ends first.
// A relay must be running, in this process or in another one.
func (r *Relay[S]) Drain(ctx context.Context, partitions int) error {
	ticker := time.NewTicker(drainEvery)
	defer ticker.Stop()
	for p := 0; p < partitions; {
		pending, _, err := r.pending(ctx, waltz.Partition(p), waltz.None)
		if err != nil {
			return fmt.Errorf("read pending transfers: %w", err)
		}
		if len(pending) == 0 {
			p++
			continue
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for transfer %s to be settled: %w", pending[0].Origin, context.Cause(ctx))
		}
	}
	return nil
}
