package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
)

// takeoverChecks returns the checks that Open can't finish, in their order.
func takeoverChecks(s *instance) []takeover.Check {
	c := &instanceChecks{environment: s.environment, tables: s.tables, whole: s.whole, finish: s.checks.finish}
	return []takeover.Check{
		c.checkRetention,
		c.finishPreflight,
		c.checkReadable,
		c.checkSnapshots,
		c.checkWritable,
		func(ctx context.Context, raises bool) error {
			return c.asEditionWaits(ctx, func(ctx context.Context) error { return s.reactions.recheck(ctx, s.checks.candidate, raises) })
		},
		c.completeStart,
		c.rememberFirst, // must be last
	}
}

// instanceChecks checks an open instance against its log and its tables.
type instanceChecks struct {
	*environment
	tables *tables
	whole  bool                        // Open has learnt that the log discards nothing
	finish func(context.Context) error // repeats the unfinished checks of Open
}

// checkRetention refuses a log that discards, if the log has not answered Open in time.
func (c *instanceChecks) checkRetention(ctx context.Context, raises bool) error {
	if c.whole || !raises {
		return nil
	}
	return c.asEditionWaits(ctx, func(ctx context.Context) error {
		err := checkWholeLog(ctx, c.log)
		if errors.Is(err, errLogDiscards) {
			return &model.Stop{Text: err.Error()}
		}
		return err
	})
}

// finishPreflight repeats the checks that the log has not answered during Open. An ordinary restart does not wait for them.
func (c *instanceChecks) finishPreflight(ctx context.Context, raises bool) error {
	newVersion := c.tables.metadata.Building() && c.tables.metadata.Version > 1
	if !raises && !newVersion {
		return nil
	}
	return c.asEditionWaits(ctx, c.finish)
}

// asEditionWaits runs a check that needs the log. Edition 1 takes over without the result, if ZooKeeper or
// the archive is away.
func (c *instanceChecks) asEditionWaits(ctx context.Context, check func(context.Context) error) error {
	if c.rules.CompleteChecks {
		return check(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, preflightWait)
	defer cancel()
	err := check(limited)
	if _, stops := errors.AsType[*model.Stop](err); err == nil || stops || ctx.Err() != nil {
		return err
	}
	c.logger.Warn(uncheckedRelease, "error", err)
	return nil
}

// checkReadable keeps a new release from serving until its reports can be read. A release that resumes does not
// wait, because nobody would decide meanwhile.
func (c *instanceChecks) checkReadable(ctx context.Context, raises bool) error {
	reason, err := c.tables.reports.awaited(ctx, raises)
	if reason == "" {
		return err
	}
	served, err := c.tables.metadata.Releases(ctx, c.tables.Store)
	if err != nil || !raises && served.Resumes(c.tables.release) {
		return err
	}
	return takeover.NotReady(reason)
}

// checkSnapshots reads each partition as a decision would. That ends the instance if the serving release has
// left out a value of a new column since Open.
func (c *instanceChecks) checkSnapshots(ctx context.Context, raises bool) error {
	if !raises {
		return nil
	}
	for _, p := range c.partitions() {
		err := c.tables.Snapshot(ctx, p, "", func(context.Context, model.View, txcontext.State) error { return nil })
		if err != nil {
			return err
		}
	}
	return nil
}

// checkWritable refuses a user who may not write a table. The instance would end at the table's first
// transaction, which no earlier release can apply either.
func (c *instanceChecks) checkWritable(ctx context.Context, _ bool) error {
	d := c.tables.Dialect
	if !c.rules.CheckPrivileges || d == sqldialect.SQLite || !c.tables.HasAside() {
		return nil
	}
	all := xslices.Map(c.program.Tables, func(t *model.Table) *sqltable.Table { return t.In(d) })
	if len(c.program.Indexes()) > 0 {
		all = append(all, index.Table(d))
	}
	for _, t := range all {
		err := c.tables.Aside(ctx, false, func(ctx context.Context, tx model.View) error {
			return t.TryWrites(ctx, tx.Conn())
		})
		if fault, known := c.tables.Fault(err); known && fault.Class == applier.ClassConfiguration {
			return &model.Stop{Text: withGrants(fmt.Errorf("the service can't write the table %s: %w", t.Name, err), "").Error()}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// completeStart ends a deferred start. That may stop the serving release, so no check that can refuse follows.
func (c *instanceChecks) completeStart(ctx context.Context, _ bool) error {
	if !c.tables.metadata.Deferred() {
		return nil
	}
	return withDB(c.tables.database, func(db *sql.DB) error { return c.tables.metadata.Complete(ctx, db) })
}

// rememberFirst stores the release before it has any effect, so that a rollback is also checked after a kill.
func (c *instanceChecks) rememberFirst(ctx context.Context, raises bool) error {
	if !raises && !c.rules.RememberReleases {
		return nil
	}
	return c.tables.remember(ctx)
}
