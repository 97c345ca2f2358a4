package preflight

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
)

// Instance has the parts of an open instance that checks examine.
type Instance struct {
	TakesOver bool // it is about to stop the serving release
	Tables    *store.Store
	Reactor   *reactor.Reactor // nil without reactions
	// AwaitedReport says for which report the instance must wait, or returns "".
	AwaitedReport func(ctx context.Context, takesOver bool) (string, error)
}

type openInstance struct {
	*Start
	Instance
}

// BeforeServing runs the checks that Open can't finish. It returns a *model.Stop if they refuse the release.
// After another error, call it again.
func (c *Start) BeforeServing(ctx context.Context, in Instance) error {
	now := beforeServing
	if in.TakesOver {
		now = beforeTakeover
	}

	open := &openInstance{c, in}
	for _, one := range checksFor(now) {
		if err := one.running(ctx, open); err != nil {
			return err
		}
	}
	return nil
}

// finishChecks repeats the checks that the log has not answered during Open. An ordinary restart does not wait for them.
func finishChecks(ctx context.Context, c *openInstance) error {
	newVersion := c.Metadata.Building() && c.Version > 1
	if len(c.unfinished) == 0 || !c.TakesOver && !newVersion {
		return nil
	}

	if err := c.repeat(ctx, c.unfinished...); err != nil {
		return err
	}
	c.unfinished = nil
	return nil
}

// checkReadable keeps a new release from serving until its reports can be read. A release that resumes does not
// wait, because nobody would decide meanwhile.
func checkReadable(ctx context.Context, c *openInstance) error {
	reason, err := c.AwaitedReport(ctx, c.TakesOver)
	if reason == "" {
		return err
	}

	stored, err := c.Metadata.Stored(ctx, c.Tables)
	if err != nil || !c.TakesOver && stored.Releases.Resumes(c.Metadata.Release(c.Terms)) {
		return err
	}
	return lifecycle.Waiting(reason)
}

// checkSnapshots reads each partition as a decision would. That ends the instance if the serving release has
// left out a value of a new column since Open.
func checkSnapshots(ctx context.Context, c *openInstance) error {
	for _, p := range c.partitions() {
		err := c.Tables.Snapshot(ctx, p, "", func(context.Context, model.View, txcontext.State) error { return nil })
		if err != nil {
			return err
		}
	}
	return nil
}

// checkWritable refuses a user who may not write a table. The instance would end at the table's first
// transaction, which no earlier release can apply either.
func checkWritable(ctx context.Context, c *openInstance) error {
	d := c.Tables.Dialect
	if d == sqldialect.SQLite {
		return nil
	}

	all := xslices.Map(c.Program.Tables, func(t *model.Table) *sqltable.Table { return t.In(d) })
	if len(c.Program.Indexes()) > 0 {
		all = append(all, index.Table(d))
	}

	for _, t := range all {
		err := c.Tables.Aside(ctx, false, func(ctx context.Context, tx model.View) error {
			return t.TryWrites(ctx, tx.Conn())
		})
		fault, known := c.Tables.Fault(err)
		if known && fault.Class == applier.ClassConfiguration {
			return &model.Stop{Text: deploy.WithGrants(fmt.Errorf("the service can't write the table %s: %w", t.Name, err), "").Error()}
		}

		// A service may never need the command for which a policy is missing.
		if lacksPolicy := fault.Code == "42501"; err != nil && !lacksPolicy {
			return err
		}
	}
	return nil
}
