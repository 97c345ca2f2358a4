package applier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// A void record follows the transaction that it names. So a worker searches the log from its mark before it
// subscribes, and skips what it finds. Before the mark passes a record, the transaction has a discarded letter. Its
// code says whether the tables had applied the transaction. Everything that reads the log below the mark, such as
// a reaction or the fill of an index, learns of the void from that letter.

// VoidFree is a [Log] that delivers no void transaction to its view. The applier then doesn't search it, and stores
// nothing about void transactions.
type VoidFree interface {
	Log
	// VoidFree does nothing.
	VoidFree()
}

// voidSearch has all void records of a partition between two marks. It outlasts a worker, so that the next one need
// not read the log again. Only the partition's goroutine uses it.
type voidSearch struct {
	found void.Set // nil before the first search
	from  waltz.ID
	upTo  void.Mark
}

// longSearch is the number of transactions above which a search is logged.
const longSearch = 100_000

// findVoids extends the search from the worker's mark to an end of the log.
func (w *worker[Tx, S]) findVoids(ctx context.Context, end waltz.ID) error {
	if _, free := w.a.log.(VoidFree); free {
		return nil
	}

	s := &w.voids
	mark := w.row.HighWaterMark
	usable := s.found != nil && s.from <= mark && mark < s.upTo.ID
	if usable {
		_, err := compareEnd(ctx, w.a.log, driver.Row{Ref: w.ref, HighWaterMark: s.upTo.ID, Stamp: s.upTo.Stamp})
		usable = err == nil // the log may have lost a record with its tail
	}
	if !usable {
		*s = voidSearch{found: void.Set{}, from: mark, upTo: void.Mark{ID: mark}}
	}

	if n := end - s.upTo.ID; n > longSearch {
		w.a.logger.Info("searching the log for void transactions before the first batch", "partition", w.ref.Partition, "transactions", int64(n))
	}
	s.upTo, _ = void.Search(ctx, w.a.log, s.found, w.ref.Partition, s.upTo, end) // the feed meets the same trouble, and reports it
	return ctx.Err()
}

// becameVoid reports whether a transaction before which the worker waits is void by now. The feed may never reach
// the record, because its queue is full.
func (w *worker[Tx, S]) becameVoid(ctx context.Context, c *waltz.Committed) bool {
	end, err := w.a.log.HighWaterMark(ctx, w.ref.Partition)
	if err != nil {
		return false
	}
	return w.findVoids(ctx, end) == nil && w.voids.found.Has(c)
}

// settleVoids stores the letters of a batch's void transactions, and of those that its records name. It ends the
// worker if the batch would apply a void transaction.
func (w *worker[Tx, S]) settleVoids(ctx context.Context, b *batch[Tx]) error {
	_, free := w.a.log.(VoidFree)
	settled := b.settled && b.settledEpoch == w.row.Epoch // otherwise a failover may have lost the letters
	if free || settled || len(b.voided)+len(b.voidRecords) == 0 {
		return nil
	}

	mark := w.row.HighWaterMark
	unforeseen := func(r void.Record) bool { return r.ID > mark && r.At > w.reading.voidsUpTo }
	if slices.ContainsFunc(b.voidRecords, unforeseen) {
		w.addToSearch(b)
		return errAgain
	}

	for i := range b.voided {
		if c := &b.voided[i]; c.ID > mark {
			r, _ := w.reading.voids.Find(c)
			if err := w.storeVoid(ctx, c, r); err != nil {
				return err
			}
		}
	}
	for _, r := range b.voidRecords {
		if err := w.settleRecord(ctx, r); err != nil { // also below the mark, which an earlier release of Waltz may have moved
			return err
		}
	}

	if err := w.refresh(ctx); err != nil {
		return err
	}
	b.settled = true
	b.settledEpoch = w.row.Epoch
	return nil
}

// addToSearch adds the records of a batch that reaches beyond the search.
func (w *worker[Tx, S]) addToSearch(b *batch[Tx]) {
	for _, r := range b.voidRecords {
		w.voids.found.Add(w.ref.Partition, r)
	}
	w.voids.from = w.row.HighWaterMark
	if b.mark > w.voids.upTo.ID {
		w.voids.upTo = void.Mark{ID: b.mark, Stamp: b.stamp}
	}
}

// settleRecord makes sure that the transaction which a record names has a discarded letter.
func (w *worker[Tx, S]) settleRecord(ctx context.Context, r void.Record) error {
	var letters []Letter
	err := w.retry(ctx, func() (err error) {
		letters, err = w.a.db.List(ctx, w.ref, LetterQuery{From: r.ID, Limit: 1, Discarded: true})
		return err
	})
	if err != nil {
		return err
	}
	if len(letters) > 0 && letters[0].ID == r.ID && letters[0].State == LetterDiscarded {
		return nil
	}

	c, err := w.peek(ctx, r.ID)
	if errors.Is(err, waltz.ErrTrimmed) || errors.Is(err, waltz.ErrCorrupt) { // nothing contradicts the record
		c = waltz.Committed{Partition: w.ref.Partition, ID: r.ID, Header: r.Header, Skipped: true}
	} else if err != nil {
		return fmt.Errorf("view %s: read the void transaction %d of partition %d: %w", w.a.o.Name, r.ID, w.ref.Partition, err)
	}

	if !r.Names(&c) {
		w.a.logger.Warn("a void record does not match the transaction with its ID, as after an import, and has no effect",
			"partition", w.ref.Partition, "record", r.At, "transaction_id", r.ID)
		return nil
	}
	return w.storeVoid(ctx, &c, r)
}

// storeVoid stores the letter of a void transaction.
func (w *worker[Tx, S]) storeVoid(ctx context.Context, c *waltz.Committed, r void.Record) error {
	db, can := w.a.db.(driver.Voider)
	if !can {
		if c.ID <= w.row.HighWaterMark && w.wouldApply(c) {
			w.logAppliedVoid(c)
		}
		return nil
	}

	l := Letter{
		Committed: *c, Kind: r.Kind, Class: ClassData.String(), Code: viewstate.CodeVoid,
		Text: fmt.Sprintf("transaction %d has declared it void", r.At), Instance: w.a.o.Instance, Reason: r.Reason, ChangedBy: r.By,
	}
	var applied bool
	err := w.retry(ctx, func() (err error) {
		applied, err = db.Void(ctx, w.ref, l, w.wouldApply(c))
		return err
	})
	if applied {
		w.logAppliedVoid(c)
	}
	return err
}

func (w *worker[Tx, S]) logAppliedVoid(c *waltz.Committed) {
	w.a.logger.Error("the view has applied a transaction that is void now, so its tables and decisions may be wrong: rebuild the view; waltz status says more",
		"partition", c.Partition, "transaction_id", c.ID, "header", c.Header)
}

// wouldApply reports whether the tables have a transaction, if the mark has passed it without a letter.
func (w *worker[Tx, S]) wouldApply(c *waltz.Committed) bool {
	facts := w.reading.facts
	if last, excused := facts.ExcusedMarks(c.Header)[c.Partition]; c.ID <= w.start || excused && c.ID <= last {
		return false
	}
	return facts.EverHandled(c.Header) || slices.ContainsFunc(w.a.handlers, func(h Handler[Tx]) bool { return h.applies(c.Header) })
}
