package service

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// steps carries out what the state machine of an instance asks for.
type steps struct {
	start     lifecycle.Start
	checks    *preflight.Start
	tables    *tables
	reactions *reactions
	takeover  takeover.Steps
}

func newSteps(checks *preflight.Start, t *tables, r *reactions) *steps {
	e := t.env
	start := lifecycle.Start{
		Deferred: t.metadata.Deferred(), RemovesIndex: t.indexes.Removes(), Building: t.metadata.Building(), Terms: checks.Terms,
		CatchUpFirst: t.empty && e.partitioner.Count > 1 || checks.Version > 1 || len(e.program.Tables) > 0,
	}

	return &steps{
		start: start, checks: checks, tables: t, reactions: r,
		takeover: takeover.Steps{Start: start, Fences: t.fences, Log: e.log, Tables: t, Logger: e.logger.Logger},
	}
}

func (s *steps) facts() lifecycle.Facts {
	standing, records := s.tables.fences.Standing()
	return lifecycle.Facts{Standing: standing, Records: records, IndexesReady: s.tables.indexes.Ready()}
}

func (s *steps) do(ctx context.Context, step lifecycle.Step, takesOver bool) (err error) {
	switch step {
	case lifecycle.Inspect:
		err = s.inspect(ctx)
	case lifecycle.CatchUp:
		err = s.catchUp(ctx)
	case lifecycle.CountLetters:
		_, err = s.takeover.CountLetters(ctx)
	case lifecycle.Fill:
		err = s.tables.indexes.Fill(ctx)
	case lifecycle.ReachAll:
		err = s.takeover.ReachAll(ctx)
	case lifecycle.Check:
		err = s.check(ctx, takesOver)
	case lifecycle.Commit:
		err = s.commit(ctx, takesOver)
	case lifecycle.Seal:
		err = s.tables.indexes.Seal(ctx)
	case lifecycle.Qualify:
		err = s.takeover.Qualify(ctx)
	case lifecycle.Raise:
		err = s.takeover.Raise(ctx)
	case lifecycle.Begin:
		s.tables.member.Begin(ctx)
		s.reactions.serve()
	}
	return err
}

func (s *steps) inspect(ctx context.Context) error {
	fences := s.tables.fences
	switch {
	case s.start.Deferred: // perhaps nobody applies the log
		if err := fences.ReadToEnd(ctx, s.checks.Log); err != nil {
			return err
		}
		if refusal := fences.Refusal(); refusal != nil {
			return lifecycle.Blocked{Reason: refusal}
		}

	case s.start.DecidesEarly(): // this only spares a fenced instance its checks, so no partition may hold it up
		limited, cancel := context.WithTimeout(ctx, checkMax)
		defer cancel()
		_ = fences.Refresh(limited)
	}

	return s.tables.indexes.Resume(ctx)
}

func (s *steps) catchUp(ctx context.Context) error {
	if err := s.takeover.CatchUp(ctx); err != nil {
		return err
	}
	if s.tables.metadata.Loading() {
		if err := s.finishLoading(ctx); err != nil {
			return err
		}
		return s.catchUp(ctx) // the batches have waited for the indexes
	}
	return s.tables.indexes.Resume(ctx) // a rebuild has only now reached the fence that has its indexes
}

// finishLoading builds the SQL indexes of new tables, and lets their reports be filled.
func (s *steps) finishLoading(ctx context.Context) error {
	t := s.tables
	if !t.metadata.Loading() {
		return nil
	}
	return withDB(t.database, func(db *sql.DB) error { return t.metadata.FinishLoading(ctx, db, t.Store) })
}

func (s *steps) check(ctx context.Context, takesOver bool) error {
	if err := s.finishLoading(ctx); err != nil { // an instance that may not apply the log yet has skipped catchUp
		return err
	}

	in := preflight.Instance{TakesOver: takesOver, Tables: s.tables.Store, AwaitedReport: s.tables.reports.awaited}
	if s.reactions != nil {
		in.Reactor = s.reactions.Reactor
	}
	return s.checks.BeforeServing(ctx, in)
}

func (s *steps) commit(ctx context.Context, takesOver bool) error {
	t := s.tables
	seen := s.checks.Peers
	seen.Raises = s.facts().Standing == fence.Raising

	// This can still refuse the release, if another service has deployed since Open.
	if err := t.member.Join(ctx, seen); err != nil {
		return err
	}
	if seen.Raises {
		if err := t.member.AwaitDatabases(ctx); err != nil {
			return err
		}
	}

	if t.metadata.Deferred() {
		if err := withDB(t.database, func(db *sql.DB) error { return t.metadata.Complete(ctx, db) }); err != nil {
			return err
		}
	}

	// The release is stored before its first decision, so that a rollback is also checked after a kill.
	return t.remember(ctx)
}
