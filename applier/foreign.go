package applier

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/waltz"
)

// foreignKeyCodes are the codes of a violated foreign key in PostgreSQL, MySQL and SQLite.
var foreignKeyCodes = []string{
	"23503", "23001",
	"1216 ER_NO_REFERENCED_ROW", "1217 ER_ROW_IS_REFERENCED", "1451 ER_ROW_IS_REFERENCED_2", "1452 ER_NO_REFERENCED_ROW_2",
	"SQLITE_CONSTRAINT_FOREIGNKEY",
}

// violatesForeignKey reports whether the database has refused data because of a foreign key.
func (w *worker) violatesForeignKey(err error) bool {
	if err == nil || fault(err, w.a.db.Fault).Class != ClassData {
		return false
	}
	f, _ := w.a.db.Fault(err)
	restricted := f.Code == "SQLITE_CONSTRAINT_TRIGGER" && strings.Contains(err.Error(), "FOREIGN KEY") // that is how SQLite reports RESTRICT
	return restricted || slices.Contains(foreignKeyCodes, f.Code)
}

const (
	// skewMax is how much the clocks of two servers may differ. So a transaction of another partition may
	// have been committed first, although its time is later by that much.
	skewMax = time.Second
	// standstillMax is how long a partition of another instance must stand still to count as waiting.
	standstillMax = time.Second
	// peekBytes is the buffer of a feed that is read for only one transaction.
	peekBytes = 64 << 10
)

// afterOthers handles a single item that has violated a foreign key. Partitions are applied in any order,
// so the row that it needs may still come. afterOthers tries the item until it is applied, or until no other
// partition can help any more. Then it returns the violation as refused.
//
// Partitions that wait can't block each other. The one with the earliest transaction does not wait for the
// others, once they have failed again. If the times are equal, the lower partition is the earlier one. If a
// partition stops, so does Run. If that happens in another instance, this one gets the lease.
func (w *worker) afterOthers(ctx context.Context, b *batch, p part) (refused, err error) {
	defer w.refusedAt.Store(nil)
	renew := w.renewal()
	defer renew.Stop()
	o := &others{worker: w, at: b.items[p.from].c.Time}
	for _, other := range w.a.partitions {
		if other != w.partition {
			o.behind = append(o.behind, &position{partition: other})
		}
	}
	for {
		last, err := o.settled(ctx)
		if err != nil {
			return nil, err
		}
		began := time.Now()
		if _, err = w.commit(ctx, b, p, nil); err == nil || !w.divisible(err) {
			return nil, err
		}
		if last || !w.violatesForeignKey(err) {
			return err, nil
		}
		w.refusedAt.Store(&began)
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(min(max(pollMin, time.Since(o.moved)), pollMax)):
		case <-renew.C:
			if err := w.renew(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// others has what a worker knows about the partitions that it waits for.
type others struct {
	*worker
	at     time.Time   // commit time of the transaction that waits
	behind []*position // they may still have to apply an earlier transaction
	moved  time.Time   // when one of them was last seen to move
}

// position is how far a partition has come.
type position struct {
	*partition
	seen bool
	mark waltz.ID
	end  waltz.ID  // of the log, when the wait began; what follows was committed after the transaction that waits
	next time.Time // commit time of the transaction after mark; zero if it is not known
}

// settled reports whether each of the other partitions has applied all that may have been committed before
// the transaction, or waits itself at a later one.
func (o *others) settled(ctx context.Context) (bool, error) {
	// This comes before the marks are read. A partition may move and be refused again in the meantime.
	since := o.moved
	waiting := !slices.ContainsFunc(o.behind, func(p *position) bool { return !p.waits(since) })
	for i := 0; i < len(o.behind); {
		p := o.behind[i]
		if err := o.look(ctx, p); err != nil {
			return false, err
		}
		switch {
		case p.mark >= p.end || p.next.After(o.at.Add(skewMax)):
			o.behind = slices.Delete(o.behind, i, i+1)
		case p.next.Before(o.at) || p.next.Equal(o.at) && p.ref.Partition < o.ref.Partition:
			return false, nil
		default:
			i++
		}
	}
	return len(o.behind) == 0 || waiting && o.moved.Equal(since), nil
}

// look brings a position up to date. It reads the mark from the database, because another instance may apply
// the partition.
func (o *others) look(ctx context.Context, p *position) (err error) {
	if !p.seen {
		if p.end, err = o.a.log.HighWaterMark(ctx, p.ref.Partition); err != nil {
			return o.a.about(p.ref.Partition, "read the end", err)
		}
	}
	row, err := p.read(ctx, o.retry)
	if err != nil {
		return err
	}
	if !p.seen || row.HighWaterMark != p.mark {
		p.seen, p.mark, p.next, o.moved = true, row.HighWaterMark, time.Time{}, time.Now()
	}
	if p.next.IsZero() && p.mark < p.end {
		p.next = p.timeOf(ctx, p.mark+1)
	}
	return nil
}

// waits reports whether the partition could not apply its next transaction since a moment.
func (p *position) waits(since time.Time) bool {
	if p.snapshotStatus().State == StateStandingBy {
		return time.Since(since) > standstillMax
	}
	refused := p.refusedAt.Load()
	return refused != nil && refused.After(since)
}

// timeOf returns the commit time of a transaction, or zero if it can't be read. The partition's own feed
// reports the trouble then.
func (p *partition) timeOf(ctx context.Context, id waltz.ID) time.Time {
	c, _ := peek(ctx, p.a.log, p.ref.Partition, id)
	return c.Time
}

// peek returns the first transaction from an ID on that the log delivers, or the zero value if there is none.
func peek(ctx context.Context, log Log, p waltz.Partition, id waltz.ID) (waltz.Committed, error) {
	for in, err := range logscan.Batches(ctx, log, waltz.SubscribeOptions{Partition: p, From: id, BufferBytes: peekBytes}, logscan.Endless, 1) {
		if err != nil {
			return waltz.Committed{}, err
		}
		if len(in.Transactions) > 0 {
			return in.Transactions[0], nil
		}
		if in.Omitted > 0 && in.HighWaterMark >= in.Committed { // the feed of a verification leaves out discards
			break
		}
	}
	return waltz.Committed{}, nil
}
