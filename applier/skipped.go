package applier

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// checkSkipped refuses a view that an earlier release of Waltz has let skip a kind with locks. It would start, and
// then wait at the next transaction of that kind, in all instances at once.
func (a *engine) checkSkipped(ctx context.Context) error {
	if a.o.Internal.Hosted || a.kinds.Release.HandlesAll {
		return nil
	}

	var facts viewstate.KindFacts
	err := a.db.ReadState(ctx, func(s viewstate.Store) (err error) {
		facts, err = s.OptionalKindFacts(ctx, a.kinds.View)
		return err
	})
	if err != nil {
		return fmt.Errorf("view %s: %w", a.o.Name, err)
	}
	if !facts.AwaitsVerification() {
		return nil
	}

	var refusals error
	for _, h := range facts.With(viewstate.Skipped) {
		if _, handles := a.kinds.Release.Handles[h]; !handles && !facts.Has(h, viewstate.Handled) { // those are late handlers
			refusals = errors.Join(refusals, a.checkSkippedKind(ctx, facts, h))
		}
	}
	return refusals
}

// checkSkippedKind judges the transaction that the view has noted for a kind, if the log still has it.
func (a *engine) checkSkippedKind(ctx context.Context, facts viewstate.KindFacts, h waltz.Header) error {
	r := a.newReading(facts)
	if r.ignoresKind(h) {
		return nil
	}

	p, id := facts.SkippedAt(h)
	c, found, err := a.fetch(ctx, p, id)
	if err != nil {
		return fmt.Errorf("view %s: read the skipped transaction %d:%d: %w", a.o.Name, p, id, err)
	}

	if !found || c.Header != h || r.maySkip(&c) || a.learnKind(ctx, h) {
		return nil
	}
	kind := concern.KindName(ctx, a.log, h)
	text := fmt.Sprintf("view %s has skipped transactions of the kind %q, such as %d:%d, and would wait at the next one, because its locks may guard the view's rows: "+
		"if the kind does not concern the tables, add %[2]q to Options.Ignore; otherwise add a handler, and rebuild the view in a new schema or database", a.o.Name, kind, p, id)
	return &worded{text, []error{ErrOutdated}}
}

// fetch returns a transaction, unless the log has trimmed or lost it.
func (a *engine) fetch(ctx context.Context, p waltz.Partition, id waltz.ID) (_ waltz.Committed, found bool, _ error) {
	end, err := a.log.HighWaterMark(ctx, p)
	if err != nil || end < id {
		return waltz.Committed{}, false, err
	}

	c, err := peek(ctx, a.log, p, id)
	if errors.Is(err, waltz.ErrTrimmed) {
		return waltz.Committed{}, false, nil
	}
	return c, err == nil, err
}
