package materialize

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Fill implements [report.Keeper].
func (k *keeper) Fill(ctx context.Context) error {
	return k.leased(ctx, func(ctx context.Context) error {
		job := retry.Job{Name: "fill its reports", Logger: k.Logger.Logger, Pauses: retry.Backoff{Min: k.LookEvery, Max: 10 * k.LookEvery}}
		defer job.Reset()
		for {
			err := k.complete(ctx)
			if errors.Is(err, fill.ErrOvertaken) { // that lasts while an instance without reports is running
				err = k.postpone(ctx)
			}
			if err == nil || !k.passes(err) {
				return err
			}
			pause := k.LookEvery
			if failure := k.reportable(err); failure != nil {
				pause = job.Failed(ctx, failure)
			} else {
				job.Reset()
			}
			if retry.Sleep(ctx, pause) != nil {
				return err
			}
		}
	})
}

// postpone creates everything that the reports need, and leaves their fill to a running instance.
func (k *keeper) postpone(ctx context.Context) error {
	err := k.Locked(ctx, k.db, func(ctx context.Context) error {
		if err := k.filler.Create(ctx, true); err != nil {
			return err
		}
		return k.filler.Postpone(ctx, outdatedReason)
	})
	if err != nil {
		return err
	}
	return k.settle(ctx)
}

// complete fills the reports that the database lacks or that are outdated, and settles them.
func (k *keeper) complete(ctx context.Context) error {
	seen, err := k.look(ctx, sqltable.Standard(k.db))
	if err != nil {
		return err
	}
	lacks, err := k.filler.Lacks(ctx, seen.stored, nil)
	if err != nil {
		return err
	}
	failures := slices.Collect(maps.Values(seen.states(k.plan).Broken))
	if lacks || !seen.keepsAll(k.plan) || slices.ContainsFunc(failures, isOutdated) {
		if err := k.fill(ctx); err != nil {
			return err
		}
	}
	err = k.settle(ctx)
	if k.refused(err) && k.published(ctx) { // only the sweep is missing, and Run warns of that
		return nil
	}
	return err
}

// restoreIndexes creates the indexes that somebody has dropped, before a batch fails without them. On PostgreSQL
// a batch is only slower, so the start leaves them to [worker.fillOrRepair].
func (k *keeper) restoreIndexes(ctx context.Context) error {
	if k.Dialect == sqldialect.PostgreSQL {
		return nil
	}
	seen, err := k.look(ctx, sqltable.Standard(k.db))
	if err != nil || !seen.keepsAll(k.plan) { // then the fill creates them
		return err
	}

	dropped, err := k.filler.DroppedIndexes(ctx)
	if err != nil || len(dropped) == 0 {
		return err
	}
	return k.Locked(ctx, k.db, func(ctx context.Context) error { return k.filler.RestoreIndexes(ctx, dropped) })
}

func isOutdated(f upkeep.Failure) bool { return f.Reason == outdatedReason }

// refused reports whether the database refuses a statement, as it does if the user lacks a privilege.
func (k *keeper) refused(err error) bool {
	fault, known := k.Tables.Fault(err)
	return known && fault.Class == driver.ClassConfiguration
}

// fill makes the database keep the reports, beside those that it keeps already. It also fills the
// broken ones again.
func (k *keeper) fill(ctx context.Context) error {
	var job *fill.Job
	err := k.Locked(ctx, k.db, func(ctx context.Context) (err error) {
		job, err = k.claim(ctx)
		return err
	})
	if job != nil && err == nil {
		return job.Run(ctx)
	}
	if !k.refused(err) {
		return err
	}
	// A user who may not create tables can still fill those that exist, while the batches wait.
	if missing, failed := k.filler.Missing(ctx); failed != nil || len(missing) > 0 {
		return errors.Join(err, failed)
	}
	return k.filler.Locked(ctx, false)
}

// claim returns a job for the fill. If that is not worth a job, it fills the reports itself and returns nil.
func (k *keeper) claim(ctx context.Context) (*fill.Job, error) {
	if err := k.filler.Vacate(ctx); err != nil {
		return nil, err
	}
	online, err := k.needsJob(ctx)
	if err != nil {
		return nil, err
	}
	if online {
		return k.filler.Claim(ctx)
	}
	if err := k.filler.Create(ctx, true); err != nil {
		return nil, err
	}
	return nil, k.filler.Locked(ctx, false)
}

// needsJob reports whether a table that the reports read has rows, and a job can fill them. A job
// replaces the quoted names of tables, so no string of a SELECT may look like one.
func (k *keeper) needsJob(ctx context.Context) (needs bool, _ error) {
	for table := range k.plan.Reads {
		quoted := k.Dialect.Quote(table)
		if slices.ContainsFunc(k.Program.Reports, func(r *model.Report) bool { return inString(k.Dialect, r.Query.SQL(), quoted) }) {
			return false, nil
		}
		var some int
		if err := sqltable.First(ctx, sqltable.Standard(k.db), "SELECT 1 FROM "+quoted+" LIMIT 1", &some); err != nil {
			return false, err
		}
		needs = needs || some > 0
	}
	return needs, nil
}

// inString reports whether some SQL has a quoted name within a string.
func inString(d sqldialect.Dialect, sql, quoted string) bool {
	return slices.ContainsFunc(sqllex.Scan(d, sql), func(t sqllex.Token) bool {
		return t.Kind == sqllex.String && strings.Contains(t.Text, quoted)
	})
}

// published reports whether the SQL views are known to be those of the program.
func (k *keeper) published(ctx context.Context) bool {
	published, err := k.publishedIn(ctx, k.state())
	return err == nil && published
}

func (k *keeper) publishedIn(ctx context.Context, state viewstate.Reports) (bool, error) {
	digests, err := state.Views(ctx)
	return maps.Equal(digests, report.Digests(k.views)), err
}

// hasViews reports whether the reports of any program have been published.
func (k *keeper) hasViews(ctx context.Context) (bool, error) {
	digests, err := k.state().Views(ctx)
	return slices.ContainsFunc(slices.Collect(maps.Values(digests)), func(digest string) bool { return digest != "" }), err
}

// settle gives SQL readers the reports of the program, if it has started last. If it runs alone, settle
// also removes all others.
func (k *keeper) settle(ctx context.Context) error {
	if due, _, err := k.unsettled(ctx); err != nil || !due {
		return err
	}
	return k.Rename(ctx, func() error {
		return k.Locked(ctx, k.db, func(ctx context.Context) error {
			due, alone, err := k.unsettled(ctx) // another instance may have come between
			if err != nil || !due {
				return err
			}
			if err := k.publish(ctx); err != nil || !alone {
				return err
			}
			return k.prune(ctx)
		})
	})
}

// unsettled reports whether settle has something to do, and whether no other program is running.
func (k *keeper) unsettled(ctx context.Context) (due, alone bool, _ error) {
	seen, err := k.look(ctx, sqltable.Standard(k.db))
	if err != nil || seen.stamp == k.stamp || !seen.keepsAll(k.plan) {
		return false, false, err
	}
	if k.StandsBy() { // it may only publish the first reports, which take nothing from anybody
		if some, err := k.hasViews(ctx); err != nil || some {
			return false, false, err
		}
	}
	programs, err := k.state().Programs(ctx)
	if err != nil || len(programs) == 0 || programs[0] != k.stamp {
		return false, false, err
	}
	alone = len(programs) == 1
	return alone || !k.published(ctx), alone, nil
}

// publish makes the reports of the program those of the stored plan, and those of the SQL views.
func (k *keeper) publish(ctx context.Context) error {
	kept, err := k.filler.ChangePlan(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		if seen := (&look{stored: stored}); !seen.keepsAll(k.plan) {
			return fill.ErrOvertaken
		}
		return k.filler.Host.Save(ctx, tx, k.plan.With(stored))
	})
	if err != nil {
		return err
	}
	return k.Publish(ctx, k.db, k.views, kept)
}

// renewViews calls [report.Site.Renew], unless an earlier call has succeeded or has lacked a privilege.
func (k *keeper) renewViews(ctx context.Context) error {
	if k.renewed {
		return nil
	}
	err := k.Renew(ctx, k.db, k.views)
	k.renewed = err == nil || sqlviews.MayNotRenew(err)
	k.warn(ctx, "the SQL views of the reports could not be renewed: a dropped view stays missing, and on MySQL a view fails if its creator is dropped", err)
	return err
}

// prune makes the database keep only the reports of the program. The SQL views must be its own.
func (k *keeper) prune(ctx context.Context) error {
	if err := k.filler.Vacate(ctx); err != nil {
		return err
	}
	pruned, err := k.filler.Prune(ctx)
	if err != nil {
		return err
	}
	if err := k.filler.Sweep(ctx, pruned); err != nil {
		return err
	}
	return k.filler.Exclusive(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		if !k.filler.Keeps(stored) {
			return fill.ErrOvertaken
		}
		return k.State(sqltable.Standard(tx)).SetStamp(ctx, k.stamp)
	})
}
