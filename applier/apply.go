package applier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
)

// guessMax is how often in a batch the applier assumes that an error was caused by the
// item at which it came. After that it divides the batch in halves. With pipelined
// statements, an error comes later than its cause. Then each wrong guess costs an SQL
// transaction.
const guessMax = 2

// apply moves the mark over a part of a batch. If the data can't be applied, it
// divides the part until the wrong item stands alone. For n items, that takes about 2
// log2(n) more SQL transactions. They also commit the parts that have no error. guesses
// says how many guesses are left (see guessMax).
func (w *worker) apply(ctx context.Context, b *batch, p part, guesses int) error {
	at, left := b.undecoded(p), guesses // an item that can't be decoded is wrong for certain
	var err error
	if at == p.to {
		at, err = w.commit(ctx, b, p, nil)
		if err == nil || !w.divisible(err) {
			return err
		}
		if guesses == 0 || at == unknown {
			at = p.from + (p.to-p.from)/2
		}
		guesses, left = max(0, guesses-1), 0
	}
	if p.to-p.from <= 1 {
		return w.alone(ctx, b, p, err)
	}
	before, rest := b.split(p, max(at, p.from+1))
	if err := w.apply(ctx, b, before, left); err != nil {
		return err
	}
	return w.apply(ctx, b, rest, guesses)
}

// divisible reports whether one transaction has caused the error, so that dividing the
// part helps.
func (w *worker) divisible(err error) bool {
	if _, is := errors.AsType[unresolved](err); is {
		return false
	}
	for _, other := range []error{driver.ErrLost, errSkips, errAgain, errCutOff, errTooLarge, ErrImplicitCommit, ErrQuarantineFull} {
		if errors.Is(err, other) {
			return false
		}
	}
	return !fault(err, w.a.db.Fault).Class.Transient()
}

// alone handles a part with one item that has failed. It first moves the mark up to
// the item, then tries the item once more, and then lets the policy decide.
func (w *worker) alone(ctx context.Context, b *batch, p part, err error) error {
	if p.from == p.to {
		return fmt.Errorf("view %s: move the high-water mark of partition %d to %d: %w", w.a.o.Name, w.ref.Partition, p.new, err)
	}
	it := &b.items[p.from]
	before := part{p.from, p.from, p.old, it.c.ID - 1}
	self := part{p.from, p.to, before.new, it.c.ID}
	after := part{p.to, p.to, self.new, p.new}
	if _, err := w.commit(ctx, b, before, nil); err != nil {
		return err
	}
	if err := w.lastChance(ctx, b, self); err != nil {
		return err
	}
	_, err = w.commit(ctx, b, after, nil)
	return err
}

// lastChance tries to apply a single item. If that fails, the policy decides.
func (w *worker) lastChance(ctx context.Context, b *batch, p part) error {
	it := &b.items[p.from]
	if w.ignoresNow(ctx, b, it) {
		return errAgain
	}
	if w.awaits(it) {
		return w.awaitOther(ctx, b, it)
	}
	if it.err != nil {
		return w.poison(ctx, b, p, it.err)
	}

	w.decisive = true
	defer func() { w.decisive = false }()
	_, err := w.commit(ctx, b, p, nil)
	if err == nil || !w.divisible(err) {
		return err
	}
	if len(w.a.partitions) > 1 && w.violatesForeignKey(err) {
		refused, failed := w.afterOthers(ctx, b, p)
		if refused == nil {
			return failed
		}
		err = refused
	}
	return w.poison(ctx, b, p, err)
}

// errCutOff means that a batch was not finished within StopGrace after the end of
// Run's context.
var errCutOff = errors.New("cut off")

// commit does one SQL transaction, and tries again as long as the database has
// trouble that passes. If it fails otherwise, it also returns the item at which the
// error came. If poison is not nil, the part is a single item that is set aside as
// poison says. Otherwise, items that must wait behind a key in quarantine are set
// aside.
func (w *worker) commit(ctx context.Context, b *batch, p part, poison *setAside) (at int, err error) {
	if p.old == p.new {
		return p.to, nil
	}
	aside := poison
	if aside == nil {
		held, at, err := b.hold(p, w.quarantine, w.a.o.Instance)
		if err != nil {
			return at, err
		}
		aside = &held
	}
	if err := w.quarantine.exceeds(w.a.o.QuarantineMax, aside, w.a.o.Name, w.ref.Partition); err != nil {
		return unknown, err
	}
	return w.persist(ctx, b, p, aside)
}

// persist tries a step until the database has answered. It returns errTooLarge if a
// smaller part may succeed. That is so if the database says so, or if the handlers
// were interrupted twice in a row. With some time limits, the only sign is a lost
// connection.
func (w *worker) persist(ctx context.Context, b *batch, p part, aside *setAside) (at int, err error) {
	wait, first := w.backOff(), time.Now()
	defer wait.job.Reset()
	for interrupted := false; ; {
		began := time.Now()
		at, err = w.try(b, p, aside, w.decisive || interrupted && p.to-p.from == 1)
		if err == nil {
			w.committed(b, p, aside, time.Since(began))
			return at, nil
		}
		f := fault(err, w.a.db.Fault)
		if errors.Is(err, driver.ErrLost) || !f.Class.Transient() {
			return at, err
		}
		if ctx.Err() != nil {
			return at, errCutOff
		}
		again := interrupted && w.handlersRan && !f.ReadOnly
		interrupted = w.handlersRan && !f.ReadOnly
		tooLarge := (f.TooMuch || again) && b.weight(p) > 1 && p.new-p.old > 1
		took := time.Since(first)
		if tooLarge && f.Class != ClassUnknown {
			w.shrink(b.weight(p), f, took)
			return at, errTooLarge
		}
		if unavailable := f.Class == ClassBackOff && !w.handlersRan && !f.TooMuch; unavailable || f.ReadOnly {
			w.size.expire()
		}
		if err := w.trouble(ctx, wait, f, err); err != nil {
			return at, errCutOff
		}
		if f.Class == ClassUnknown {
			done, err := w.resolve(ctx, p)
			if done {
				w.moved(p, max(0, b.effects(p)-aside.items()), time.Since(began))
				err = w.reloadLetters(ctx)
			}
			if err != nil {
				return at, unresolved{err}
			}
			if done {
				return at, nil
			}
			if tooLarge { // COMMIT may have been sent with the statement that was interrupted
				w.shrink(b.weight(p), f, took)
				return at, errTooLarge
			}
		}
	}
}

// unresolved is an error that came while the outcome of a step was being read. No transaction of the
// step is to blame for it.
type unresolved struct{ error }

func (u unresolved) Unwrap() error { return u.error }

// try does one SQL transaction once. After the end of Run's context, it may still go
// on within StopGrace.
func (w *worker) try(b *batch, p part, aside *setAside, decisive bool) (at int, err error) {
	at, w.handlersRan = unknown, false
	if err := b.checkStep(p); err != nil {
		return at, err
	}
	if !b.continues(&w.row) {
		return at, errAgain
	}
	s := &driver.Step[any]{
		Ref: w.ref, Old: p.old, New: p.new, Stamp: b.stampOf(p.new), Epoch: w.epoch, Owner: w.a.o.Instance,
		Transactions: max(0, b.effects(p)-aside.items()), Skipped: aside.skipped, Release: w.row.Release,
		Keys: b.keysOf(p), Letters: aside.letters, Reached: w.reached(), Expected: w.expect(w.quarantine.digest, p.old),
		OldStamp: w.row.Stamp, Seen: b.mark, SeenStamp: b.stamp, Bookkeeping: w.recorder.Statement(w.late, b.skipsOf(p), b.uses.UpTo(p.new)),
		Work: func(context.Context, any) error { return nil }, Decisive: decisive,
	}
	if w.a.o.Mode == ModeLease {
		s.Lease = w.a.o.LeaseDuration
	}
	if c := w.reading.coverage; c != nil {
		s.Passed = c.Passed(int64(p.new-p.old), int64(s.Transactions))
	}
	if s.Transactions > 0 {
		s.Release = w.a.o.Release
	}
	if p.to-p.from > aside.items() {
		s.Work = func(ctx context.Context, tx any) (err error) {
			w.handlersRan = true
			at, err = b.run(ctx, tx, p)
			return err
		}
	}
	err = w.step(w.late, s)
	return at, err
}

// graceful returns a context that ends later than ctx, by grace. All SQL transactions
// of one run share it, so they have this time together.
func graceful(ctx context.Context, grace time.Duration) (context.Context, func()) {
	long, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		timer := time.NewTimer(grace)
		defer timer.Stop()
		select {
		case <-timer.C:
			cancel()
		case <-long.Done():
		}
	})
	return long, func() { stop(); cancel() }
}

// committed records the results of a step.
func (w *worker) committed(b *batch, p part, aside *setAside, took time.Duration) {
	w.noteSetAside(aside)
	w.recorder.Committed(b.skipsOf(p), b.uses.UpTo(p.new))
	w.row.Stamp = b.stampOf(p.new)
	w.moved(p, max(0, b.effects(p)-aside.items()), took)
}

// moved records that the mark has moved. n is the number of transactions with
// effects.
func (w *worker) moved(p part, n int, took time.Duration) {
	w.blocked = time.Time{}
	w.blockedJob.Reset()
	w.overtaken = false
	if w.size.doubtful {
		w.size.expire()
	}
	w.row.HighWaterMark = p.new
	w.lettersMark = p.new
	if n > 0 {
		w.inARow, w.row.Release, w.proven = 0, w.a.o.Release, true
	}
	w.update(func(s *PartitionStatus) {
		s.Applied += uint64(n)
		s.Batches++
		s.Owner = w.a.o.Instance
	})
	w.setMark(p.new, w.now())
	w.setState(StateApplying, Fault{}, nil)
	if hook := w.a.o.Hooks.Applied; hook != nil {
		hook(w.ref.Partition, n, p.new, took)
	}
}

// resolve finds out whether a step was committed, after its answer was lost. The mark
// shows that, but not whose step it was. Another instance may have moved the mark to
// the same place, and may have set aside what this one has applied, or the other way
// round. So the letters must be read again, too.
func (w *worker) resolve(ctx context.Context, p part) (done bool, err error) {
	if err := w.reload(ctx); err != nil {
		return false, err
	}
	log := w.a.logger.With("partition", w.ref.Partition, "from", p.old, "to", p.new, "high_water_mark", w.row.HighWaterMark)
	switch w.row.HighWaterMark {
	case p.new:
		log.Info("outcome of a commit was unknown: it is in the database")
		return true, nil
	case p.old:
		log.Info("outcome of a commit was unknown: it is not in the database, doing it again")
		return false, nil
	}
	log.Info("outcome of a commit was unknown: another instance went on")
	return false, driver.ErrLost
}
