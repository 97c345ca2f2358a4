package ownsql

import (
	"context"
	"errors"
	"sync"

	"github.com/waltz-log/waltz/applier/internal/dryrun"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// dryRuns is what an instance has learned about a kind from its dry runs.
type dryRuns struct {
	*dryrun.Kind
	probes sync.Map // a *probe for the name of each entity that decisions read and no kind names
}

// transactionWork does something with a decision's transaction, as the log might have it.
type transactionWork func(ctx context.Context, tx model.View, t waltz.Committed) error

// checkFit refuses a transaction with a value that its columns can't hold.
func (c *Checker) checkFit(ctx context.Context, d Decision, r *dryRuns) error {
	if r.Fitted == nil {
		return nil
	}
	apply := func(ctx context.Context, tx model.View, t waltz.Committed) error {
		return c.Apply(ctx, tx, d.Put.Kind, t)
	}
	return c.checkResult(ctx, d.Put.Kind, c.dry.Try(ctx, r.Kind, d.transaction(), d.Put.Value, c.aside(apply)))
}

// checkResult returns why a transaction must not be appended after its dry run has ended with err.
func (c *Checker) checkResult(ctx context.Context, k *model.Kind, err error) error {
	why := c.dry.Misfit(err)
	if why == "" {
		return c.dry.Interrupted(ctx, k.Name, err)
	}
	f, _ := c.Tables.Fault(err)
	c.Logger.Once(why, k.Name, dryrun.Refused, "kind", k.Name, "reason", why, "code", f.Code, "detail", f.Text)
	return model.Invalid(errors.New("it does not fit the tables: " + why))
}

func (d Decision) transaction() waltz.Committed {
	return waltz.Committed{Partition: d.Partition, Header: d.Put.Kind.Header, Data: d.Put.Data, Key: d.Key}
}

func (c *Checker) aside(work transactionWork) dryrun.Work {
	return func(ctx context.Context, t waltz.Committed) error {
		return c.Tables.Aside(ctx, false, func(ctx context.Context, tx model.View) error { return work(ctx, tx, t) })
	}
}

// dryRun calls work in an SQL transaction that is rolled back.
func (c *Checker) dryRun(ctx context.Context, d Decision, work transactionWork) error {
	return c.dry.Run(ctx, d.transaction(), c.aside(work))
}

// rolledBack is like dryRun, for work that does not depend on the other rows, and so need not wait for the tables.
func (c *Checker) rolledBack(ctx context.Context, work func(ctx context.Context, tx model.View) error) error {
	return c.dry.Limit(ctx, func(ctx context.Context) error { return c.Tables.Aside(ctx, false, work) })
}
