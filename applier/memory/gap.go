package memory

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/waltz"
)

// Limits of one search for a gap.
const (
	gapSpan    = 10_000 // transactions that are read from the log
	gapLookups = 256    // keys that are looked up in the tables
)

// keyed is a transaction with an idempotency key.
type keyed struct {
	id  waltz.ID
	key string
}

// findGap returns a transaction up to last that changes an entity and that the tables have skipped, or
// waltz.None if it finds none. The proof is the transaction's idempotency key. An applier stores it in
// the SQL transaction that moves the mark, whatever the handlers do, and even for a dead letter.
func (p *partition[S]) findGap(ctx context.Context, e entity, last waltz.ID) (waltz.ID, error) {
	if p.v.o.KeyExpired == nil {
		return waltz.None, nil
	}
	candidates, err := p.keyedChanges(ctx, e, max(p.start, last-gapSpan), last)
	if err != nil {
		return waltz.None, err
	}
	for _, c := range slices.Backward(candidates) {
		at, err := p.ofTables(ctx, c.key)
		if err != nil {
			return waltz.None, err
		}
		if at.Done != waltz.None || at.Mark < c.id {
			continue
		}
		if expired, err := p.mayHaveExpired(ctx, c.id); err != nil || expired {
			return waltz.None, err
		}
		return c.id, nil
	}
	return waltz.None, nil
}

// keyedChanges returns the last transactions of a range that change an entity and have a key.
func (p *partition[S]) keyedChanges(ctx context.Context, e entity, after, last waltz.ID) (found []keyed, _ error) {
	o := waltz.SubscribeOptions{Partition: p.number, From: after + 1, Headers: p.v.o.Headers}
	for b, err := range logscan.Batches(ctx, p.v.log, o, last, int(last-after)) {
		if err != nil {
			return nil, err
		}
		for _, c := range b.Transactions {
			if c.ID > last || c.Key == "" || c.Skipped {
				continue
			}
			changes, _ := p.changes(&c) // a transaction that can't be read is no candidate
			if slices.ContainsFunc(changes, func(change Change) bool { return change.entity == e }) {
				found = append(found, keyed{c.ID, strings.Clone(c.Key)})
			}
		}
	}
	return found[max(0, len(found)-gapLookups):], nil
}

// mayHaveExpired calls Options.KeyExpired, once Options.Changes has seen the whole log.
func (p *partition[S]) mayHaveExpired(ctx context.Context, id waltz.ID) (bool, error) {
	end, err := p.v.log.HighWaterMark(ctx, p.number)
	if err != nil {
		return false, err
	}
	if err := p.waitFor(ctx, end); err != nil {
		return false, err
	}
	return p.v.o.KeyExpired(p.number, id), nil
}

// gapReporter is implemented by an *applier.Applier.
type gapReporter interface {
	ReportGap(ctx context.Context, p waltz.Partition) error
}

// reportGap tells the tables that they lack a transaction. It returns the error that ends the view.
func (p *partition[S]) reportGap(ctx context.Context, id waltz.ID) error {
	reason := applier.ErrInconsistent
	if tables, can := p.v.tables.(gapReporter); can {
		reason = tables.ReportGap(ctx, p.number)
	}
	return fmt.Errorf("transaction %d of partition %d was never applied: %w", id, p.number, reason)
}
