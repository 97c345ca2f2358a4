package applier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// A void record follows the transaction that it names. So a worker searches the log from its mark before it
// subscribes, and skips what it finds. Before the mark passes a void transaction or a record, the transaction has a
// discarded letter. Its code says whether the tables had applied the transaction, and whether the view has met the
// record yet. Everything that reads the log below the mark, such as a reaction or the fill of an index, learns of the
// void from that letter.

// VoidSource is a [Log] that the applier may search for void transactions. The log of [FromClient] is one. If your
// own type wraps that log, implement this interface. Otherwise a rebuild applies void transactions, and only reports
// that afterwards.
type VoidSource interface {
	Log
	// VoidSource returns the log to search, which is usually the wrapped one, or nil. Its feeds must deliver
	// everything up to its high-water mark, although nothing is applied meanwhile.
	VoidSource() Log
}

// voidSearch has all void records of a partition between two marks. It outlasts a worker, so that the next one need
// not read the log again. Only the partition's goroutine uses it.
type voidSearch struct {
	found void.Set // nil before the first search
	from  waltz.ID
	upTo  logscan.Mark
}

// longSearch is the number of transactions above which a search is logged.
const longSearch = 100_000

// beginWithVoids searches the log, and closes the letters of void transactions before a retry can apply one.
func (w *worker) beginWithVoids(ctx context.Context) error {
	if err := w.findVoids(ctx); err != nil {
		return err
	}
	w.reading.voids = maps.Clone(w.voids.found) // the feed's goroutine reads it while the search may continue
	w.reading.voidsUpTo = w.voids.upTo.ID
	if w.row.Open == 0 || len(w.voids.found) == 0 {
		return nil
	}

	if err := w.loadReading(ctx); err != nil {
		return err
	}
	for r := range w.voids.found.All() {
		if r.ID > w.row.HighWaterMark {
			continue
		}
		if _, err := w.settleRecord(ctx, r, viewstate.CodeVoidUntil(r.At)); err != nil {
			return err
		}
	}
	return w.reload(ctx)
}

// findVoids extends the search from the worker's mark to the end of the log.
func (w *worker) findVoids(ctx context.Context) error {
	s := &w.voids
	mark := w.row.HighWaterMark
	usable := s.found != nil && s.from <= mark && mark < s.upTo.ID

	log := w.a.voidSource()
	if usable {
		_, err := compareEnd(ctx, cmp.Or(log, w.a.log), driver.Row{Ref: w.ref, HighWaterMark: s.upTo.ID, Stamp: s.upTo.Stamp})
		usable = err == nil // the log may have lost a record with its tail
	}
	if !usable {
		*s = voidSearch{found: void.Set{}, from: mark, upTo: logscan.Mark{ID: mark}}
	}
	if log == nil {
		return nil
	}

	end, err := log.HighWaterMark(ctx, w.ref.Partition)
	if err != nil {
		return fmt.Errorf("view %s: %w", w.a.o.Name, err)
	}
	if end > s.upTo.ID && !w.following { // the view is catching up from here on, however slow the log's feeds are
		w.setState(StateApplying, Fault{}, nil)
	}
	if n := end - s.upTo.ID; n > longSearch {
		w.a.logger.Info("searching the log for void transactions before the first batch", "partition", w.ref.Partition, "transactions", int64(n))
	}
	s.upTo, _ = void.Search(ctx, log, s.found, w.ref.Partition, s.upTo, end) // the feed meets the same trouble, and reports it
	return ctx.Err()
}

// voidSource returns nil if the log must not be searched. A program's own log may, for example, deliver each
// transaction only once, or only after the last one was applied.
func (a *engine) voidSource() Log {
	if source, is := a.log.(VoidSource); is {
		return source.VoidSource()
	}
	return nil
}

// becameVoid reports whether a transaction before which the worker waits is void by now. The feed may never reach
// the record, because its queue is full.
func (w *worker) becameVoid(ctx context.Context, c *waltz.Committed) bool {
	return w.findVoids(ctx) == nil && w.voids.found.Has(c)
}

// settleVoids makes sure that the void transactions of a batch, and those that its records name, have their letters
// at the worker's epoch. It ends the worker if the batch would apply a void transaction.
func (w *worker) settleVoids(ctx context.Context, b *batch) error {
	settled := b.settled && b.settledEpoch == w.row.Epoch
	if settled || len(b.voided)+len(b.voidRecords) == 0 {
		return nil
	}

	unforeseen := func(r void.Record) bool { return r.ID > w.row.HighWaterMark && r.At > w.reading.voidsUpTo }
	if slices.ContainsFunc(b.voidRecords, unforeseen) {
		w.addToSearch(b)
		return errAgain
	}

	// A failover may lose a letter right after its commit. So only a pass that finds all letters counts. If one
	// of them is lost later, so is its epoch, and the next step fails.
	for {
		epoch := w.row.Epoch
		stored, err := w.storeVoids(ctx, b)
		if err != nil {
			return err
		}
		if !stored {
			b.settled = true
			b.settledEpoch = epoch
			return nil
		}
		if err := w.refresh(ctx); err != nil {
			return err
		}
	}
}

// addToSearch adds the records of a batch that reaches beyond the search.
func (w *worker) addToSearch(b *batch) {
	for _, r := range b.voidRecords {
		w.voids.found.Add(w.ref.Partition, r)
	}
	w.voids.from = w.row.HighWaterMark
	if b.mark > w.voids.upTo.ID {
		w.voids.upTo = logscan.Mark{ID: b.mark, Stamp: b.stamp}
	}
}

// storeVoids stores the letters that a batch needs, and reports whether one was missing.
func (w *worker) storeVoids(ctx context.Context, b *batch) (stored bool, _ error) {
	for i := range b.voided {
		c := &b.voided[i]
		r, _ := w.reading.voids.Find(c)
		changed, err := w.storeVoid(ctx, c, r, viewstate.CodeVoidUntil(r.At))
		if err != nil {
			return false, err
		}
		stored = stored || changed
	}

	// The records below the mark count, too, because an earlier release of Waltz may have moved it.
	for _, r := range b.voidRecords {
		changed, err := w.settleRecord(ctx, r, viewstate.CodeVoid)
		if err != nil {
			return false, err
		}
		stored = stored || changed
	}
	return stored, nil
}

// settleRecord is storeVoid for the transaction that a record names.
func (w *worker) settleRecord(ctx context.Context, r void.Record, code string) (changed bool, _ error) {
	c := waltz.Committed{Partition: w.ref.Partition, ID: r.ID, Header: r.Header, Time: r.Time, Skipped: true}
	if log := w.a.voidSource(); log != nil {
		found, err := peek(ctx, log, w.ref.Partition, r.ID)
		if err == nil {
			c = found
		} else if !errors.Is(err, waltz.ErrTrimmed) && !errors.Is(err, waltz.ErrCorrupt) { // then nothing contradicts the record
			return false, fmt.Errorf("view %s: read the void transaction %d of partition %d: %w", w.a.o.Name, r.ID, w.ref.Partition, err)
		}
	}

	if !r.Names(&c) {
		w.a.logger.Warn("a void record does not match the transaction with its ID, and has no effect",
			"partition", w.ref.Partition, "record", r.At, "transaction_id", r.ID)
		return false, nil
	}
	return w.storeVoid(ctx, &c, r, code)
}

// storeVoid stores the letter of a void transaction, and reports whether that has changed anything.
func (w *worker) storeVoid(ctx context.Context, c *waltz.Committed, r void.Record, code string) (changed bool, _ error) {
	l := Letter{
		Committed: *c, Kind: r.Kind, Class: ClassData.String(), Code: code,
		Text: fmt.Sprintf("transaction %d has declared it void", r.At), Instance: w.a.o.Instance, Reason: r.Reason, ChangedBy: r.By,
	}
	var stored string
	err := w.retry(ctx, func() (err error) {
		stored, err = w.a.db.Void(ctx, w.ref, l, w.wouldApply(c))
		return err
	})
	if stored == viewstate.CodeVoidApplied {
		w.logAppliedVoid(c)
	}
	return stored != "", err
}

func (w *worker) logAppliedVoid(c *waltz.Committed) {
	w.a.logger.Error("the view has applied a transaction that is void now, so its tables and decisions may be wrong: rebuild the view; waltz status says more",
		"partition", c.Partition, "transaction_id", c.ID, "header", c.Header)
}

// wouldApply reports whether the tables have a transaction, if the mark has passed it without a letter.
func (w *worker) wouldApply(c *waltz.Committed) bool {
	facts := w.reading.facts
	if last, excused := facts.ExcusedMarks(c.Header)[c.Partition]; c.ID <= w.start || excused && c.ID <= last {
		return false
	}
	return facts.EverHandled(c.Header) || slices.ContainsFunc(w.a.handlers, func(h handler) bool { return h.applies(c.Header) })
}
