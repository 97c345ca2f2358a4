package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/index"
	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/applier/service/internal/takeover"
	"github.com/waltz-log/waltz/internal/base/edition"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
)

// takeoverChecks returns the checks that Open can't finish, in their order.
func (s *Service) takeoverChecks() []takeover.Check {
	return []takeover.Check{
		s.checkRetention,
		s.finishPreflight,
		s.checkReadable,
		s.checkSnapshots,
		s.checkWritable,
		func(ctx context.Context, raises bool) error {
			return s.reactions.recheck(ctx, s.checks.candidate, raises)
		},
		s.rememberFirst, // must be last
	}
}

// checkRetention refuses a log that discards, if the log has not answered Open in time.
func (s *Service) checkRetention(ctx context.Context, raises bool) error {
	if s.whole || !raises {
		return nil
	}
	err := checkWholeLog(ctx, s.log)
	if errors.Is(err, errLogDiscards) {
		return &model.Stop{Text: err.Error()}
	}
	return err
}

// finishPreflight repeats the checks that the log has not answered during Open. An ordinary restart does not wait for them.
func (s *Service) finishPreflight(ctx context.Context, raises bool) error {
	newVersion := s.takeover.Building && s.tables.metadata.Version > 1
	if !raises && !newVersion {
		return nil
	}
	return s.checks.finish(ctx)
}

// checkReadable keeps a new release from serving until its reports can be read. A release that resumes does not
// wait, because nobody would decide meanwhile.
func (s *Service) checkReadable(ctx context.Context, raises bool) error {
	reason, err := s.tables.reports.awaited(ctx, raises)
	if reason == "" {
		return err
	}
	served, err := s.tables.metadata.Releases(ctx, s.tables.Store)
	if err != nil || !raises && served.Resumes(s.ownRelease()) {
		return err
	}
	return takeover.NotReady(reason)
}

// checkSnapshots reads each partition as a decision would. That ends the instance if the serving release has
// left out a value of a new column since Open.
func (s *Service) checkSnapshots(ctx context.Context, raises bool) error {
	if !raises {
		return nil
	}
	for _, p := range s.partitions() {
		err := s.tables.Snapshot(ctx, p, "", func(context.Context, model.View, txcontext.State) error { return nil })
		if err != nil {
			return err
		}
	}
	return nil
}

// checkWritable refuses a user who may not write a table. The instance would end at the table's first
// transaction, which no earlier release can apply either.
func (s *Service) checkWritable(ctx context.Context, _ bool) error {
	d := s.tables.Dialect
	if s.edition < edition.Second || d == sqldialect.SQLite || !s.tables.HasAside() {
		return nil
	}
	all := xslices.Map(s.program.Tables, func(t *model.Table) *sqltable.Table { return t.In(d) })
	if len(s.program.Indexes()) > 0 {
		all = append(all, index.Table(d))
	}
	for _, t := range all {
		err := s.tables.Aside(ctx, false, func(ctx context.Context, tx model.View) error {
			return t.TryWrites(ctx, tx.Conn())
		})
		if fault, known := s.tables.Fault(err); known && fault.Class == applier.ClassConfiguration {
			return &model.Stop{Text: withGrants(fmt.Errorf("the service can't write the table %s: %w", t.Name, err), "").Error()}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rememberFirst stores the release before it has any effect, so that a rollback is also checked after a kill.
func (s *Service) rememberFirst(ctx context.Context, raises bool) error {
	if !raises && s.edition < edition.Second {
		return nil
	}
	return s.remember(ctx)
}
