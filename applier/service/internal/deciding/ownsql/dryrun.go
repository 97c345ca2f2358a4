package ownsql

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/envelope"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// dryRuns is what an instance has learned about a kind from its dry runs.
type dryRuns struct {
	turn   chan struct{}      // one decision at a time makes one, so those that wait can use its result
	fitted *envelope.Envelope // nil if everything fits
	probes sync.Map           // a *probe for the name of each entity that decisions read and no kind names
}

func (r *dryRuns) lock(ctx context.Context) error {
	select {
	case r.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (r *dryRuns) unlock() { <-r.turn }

const (
	// dryRunMax limits one dry run, and catchUpMax the wait for the tables before it.
	dryRunMax  = 3 * time.Second
	catchUpMax = 500 * time.Millisecond
	// farAhead is added to the ID in a dry run, so that it meets no row of a transaction that commits
	// meanwhile.
	farAhead = 100_000
)

// checkFit refuses a transaction with a value that its columns can't hold.
func (c *Checker) checkFit(ctx context.Context, d Decision, r *dryRuns) error {
	put := d.Put
	if r.fitted == nil || r.fitted.Holds(put.Value) {
		return nil
	}
	if err := r.lock(ctx); err != nil {
		return err
	}
	defer r.unlock()
	if r.fitted.Holds(put.Value) {
		return nil
	}
	apply := func(ctx context.Context, tx model.View, t waltz.Committed) error {
		return c.Apply(ctx, tx, put.Kind, t)
	}
	err := c.dryRun(ctx, d, farAhead, apply)
	if c.misfit(err) != "" { // a sum may be out of range only because the tables are behind
		if _, err := c.Tables.CatchUp(ctx); err != nil {
			return err
		}
		err = c.dryRun(ctx, d, 1, apply)
	}
	if err == nil {
		r.fitted.Widen(put.Value)
	}
	return c.checkResult(ctx, put.Kind, err)
}

// checkResult returns why a transaction must not be appended after its dry run has ended with err.
func (c *Checker) checkResult(ctx context.Context, k *model.Kind, err error) error {
	why := c.misfit(err)
	if why == "" {
		return c.checkFinished(ctx, k, err)
	}
	f, _ := c.Tables.Fault(err)
	c.Logger.Once(why, k.Name, "a request was refused, because it does not fit the tables: let the decision check that, or change the column or its index", "kind", k.Name, "reason", why, "code", f.Code, "detail", f.Text)
	return model.Invalid(errors.New("it does not fit the tables: " + why))
}

// checkFinished fails a request whose dry run has ended with err because the database was slow or
// unavailable. The caller can send it again.
func (c *Checker) checkFinished(ctx context.Context, k *model.Kind, err error) error {
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if !c.Tables.Transient(err) && !errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return fmt.Errorf("the dry run of the kind %q was interrupted, or took more than %s: %w", k.Name, dryRunMax, err)
}

// dryRun calls work in an SQL transaction that is rolled back. t is the decision's transaction as
// the log might have it.
func (c *Checker) dryRun(ctx context.Context, d Decision, ahead waltz.ID, work func(ctx context.Context, tx model.View, t waltz.Committed) error) error {
	ctx, cancel := context.WithTimeout(ctx, dryRunMax)
	defer cancel()
	waiting, stop := context.WithTimeout(ctx, catchUpMax)
	defer stop()
	end, err := c.Log.HighWaterMark(waiting, d.Partition)
	if err == nil && end != waltz.None {
		_ = c.Tables.WaitFor(waiting, d.Partition, end) // tables that are behind still know their types
	}
	t := waltz.Committed{
		Partition: d.Partition, ID: max(end, waltz.None) + ahead, Time: time.Now().UTC().Truncate(time.Microsecond),
		Header: d.Put.Kind.Header, Data: d.Put.Data, Key: d.Key,
	}
	return c.rolledBack(ctx, func(ctx context.Context, tx model.View) error { return work(ctx, tx, t) })
}

// rolledBack is like dryRun, for work that does not depend on the other rows, and so need not wait for the tables.
func (c *Checker) rolledBack(ctx context.Context, work func(ctx context.Context, tx model.View) error) error {
	ctx, cancel := context.WithTimeout(ctx, dryRunMax)
	defer cancel()

	err := c.Tables.Aside(ctx, false, work)
	if err != nil && ctx.Err() != nil && c.misfit(err) == "" { // each driver reports a timeout in its own way
		return ctx.Err()
	}
	return err
}
