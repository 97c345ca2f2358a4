package fill

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// Host owns the tables that views read, and knows which plan is in force.
type Host interface {
	// Lock waits for the running batches, and keeps others out until the transaction ends. It
	// returns the stored plan, or nil.
	Lock(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error)
	// Hold is like Lock, but only keeps the stored plan from changing. Some batches may continue.
	Hold(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error)
	// Save makes a plan the stored one, within a transaction that has called Lock. plan may be nil.
	Save(ctx context.Context, tx *sql.Tx, plan *ivm.Plan) error
	// SamePlan returns a guard that is true while the stored plan is that of a transaction.
	SamePlan(ctx context.Context, tx *sql.Tx) (sqlviews.Guard, error)
	// Published reports whether the SQL views of readers are those of the wanted plan.
	Published(ctx context.Context, tx *sql.Tx) (bool, error)
	// Briefly executes DDL that has to lock a table, and gives way to transactions that use it.
	Briefly(ctx context.Context, table string, statements []string, guards ...sqlviews.Guard) error
	// Check returns an error if the tables of the steps lack the types that the plan assumes.
	Check(ctx context.Context) error
	// BuildIndex builds an index on PostgreSQL without locking writers out.
	BuildIndex(ctx context.Context, index *ivm.Index) error
}

// Filler changes which views a database keeps. Only one may work on a set of views at a time, except
// within [Job.Run].
type Filler struct {
	upkeep.Store
	DB   *sql.DB
	Host Host
	Log  *slog.Logger

	Plan   *ivm.Plan   // the views that are wanted; nil if there are none
	Tables []ivm.Table // that they may read

	HostTables []string // have the prefix, but belong to the host
	Private    []string // tables whose rows default privileges must not open
	ClockInUse bool     // steps of another plan read the clock, so a fill must not move it
}

// Stale returns the steps of the plan that a stored one, which may be nil, lacks or skips.
func (f *Filler) Stale(stored *ivm.Plan, broken upkeep.Broken) []*ivm.Step {
	return slices.DeleteFunc(slices.Clone(f.Plan.Steps), func(s *ivm.Step) bool {
		kept := stored.Step(s.Name)
		return kept != nil && !broken.Skips(kept)
	})
}

// Keeps reports whether a stored plan, which may be nil, has exactly the views and steps of the plan.
func (f *Filler) Keeps(stored *ivm.Plan) bool {
	if stored == nil || f.Plan == nil {
		return false
	}
	text := func(p ivm.Plan) string {
		p.Reads = nil              // a job may have added some
		text, _ := json.Marshal(p) // it consists of strings and numbers
		return string(text)
	}
	return text(*withoutLogging(f.Prefix, stored)) == text(*f.Plan)
}

// Transaction calls do in a transaction without time limits, and commits it if do succeeds.
func (f *Filler) Transaction(ctx context.Context, do func(*sql.Tx) error) error {
	return f.transaction(ctx, f.DB, do)
}

// Exclusive calls do in a transaction during which no batch runs. stored may be nil.
func (f *Filler) Exclusive(ctx context.Context, do func(tx *sql.Tx, stored *ivm.Plan) error) error {
	return f.Transaction(ctx, func(tx *sql.Tx) error {
		stored, err := f.Host.Lock(ctx, tx)
		if err != nil {
			return err
		}
		return do(tx, stored)
	})
}

// Prune stores the plan without the other views that the database has kept beside it. It returns
// [ErrOvertaken] if a failover has lost the fill, or the publication of the SQL views. The guard is
// for [Filler.Sweep].
func (f *Filler) Prune(ctx context.Context) (sqlviews.Guard, error) {
	return f.ChangePlan(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		if f.Plan != nil && len(f.Stale(stored, nil)) > 0 {
			return ErrOvertaken
		}
		published, err := f.Host.Published(ctx, tx)
		if err != nil {
			return err
		}
		unwanted := func(s *ivm.Step) bool { return f.Plan.Step(s.Name) == nil && !logging(f.Prefix, s) }
		if !published && stored != nil && slices.ContainsFunc(stored.Steps, unwanted) {
			return ErrOvertaken
		}
		return f.Host.Save(ctx, tx, f.Plan)
	})
}

// ChangePlan is like [Filler.Exclusive]. The guard is true while the stored plan is as change has left it.
func (f *Filler) ChangePlan(ctx context.Context, change func(tx *sql.Tx, stored *ivm.Plan) error) (guard sqlviews.Guard, err error) {
	err = f.Exclusive(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		if err := change(tx, stored); err != nil {
			return err
		}
		guard, err = f.Host.SamePlan(ctx, tx)
		return err
	})
	return guard, err
}

// limitIdle returns the statements that make a server end a transaction whose process has stopped or
// vanished. Its locks would keep the batches of all other instances waiting. A user's limit stays.
func limitIdle(d sqldialect.Dialect) []string {
	switch d {
	case sqldialect.PostgreSQL: // behind a pooler, a connection has no limit of its own
		return []string{"SELECT set_config(name, '10s', true) FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout' AND setting = '0'"}
	case sqldialect.MySQL:
		return []string{"SET SESSION /*M! idle_write_transaction_timeout = IF(@@idle_write_transaction_timeout = 0, 30, @@idle_write_transaction_timeout) */" +
			" /*!80000 wait_timeout = CAST(LEAST(@@wait_timeout, 30) AS UNSIGNED) */"}
	}
	return nil
}

func (f *Filler) transaction(ctx context.Context, db sqltable.Beginner, do func(*sql.Tx) error) error {
	options := &sql.TxOptions{Isolation: sql.LevelReadCommitted}
	if f.Dialect == sqldialect.SQLite {
		options = nil
	}
	tx, err := db.BeginTx(ctx, options)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it does nothing after the commit
	if err := sqltable.ExecAll(ctx, sqltable.Standard(tx), append(upkeep.Unlimited(f.Dialect), limitIdle(f.Dialect)...)...); err != nil {
		return err
	}
	if err := do(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// Locked fills the stale steps, or with again all steps, while the batches wait. Afterwards the
// database keeps the views of the plan, beside those that it has kept before.
func (f *Filler) Locked(ctx context.Context, again bool) error {
	failed := upkeep.Broken{}
	for {
		err := f.Exclusive(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
			return f.fillLocked(ctx, tx, stored, again, failed)
		})
		if !failed.Add(err) {
			return err
		}
	}
}

func (f *Filler) fillLocked(ctx context.Context, tx *sql.Tx, stored *ivm.Plan, again bool, failed upkeep.Broken) error {
	if err := f.requireObjects(ctx, tx, f.wanted()); err != nil {
		return err
	}
	c := sqltable.Standard(tx)
	broken, err := f.BrokenIn(ctx, c, stored)
	if err != nil {
		return err
	}
	steps := f.Stale(stored, broken)
	if again {
		steps = f.Plan.Steps
		if err := f.ForgetSettings(ctx, c); err != nil {
			return err
		}
	}
	if err := f.startClock(ctx, c, stored); err != nil {
		return err
	}
	working := slices.DeleteFunc(slices.Clone(steps), failed.Skips)
	if err := f.compute(ctx, c, working); err != nil {
		return err
	}
	if err := f.try(ctx, c, working); err != nil {
		return fmt.Errorf("fill the %w", err)
	}
	return f.adopt(ctx, tx, stored, steps, failed)
}

// startClock sets the clock, unless a view that is kept reads it.
func (f *Filler) startClock(ctx context.Context, c sqltable.Conn, stored *ivm.Plan) error {
	if f.Plan.Clock() == "" || stored.Clock() != "" || f.ClockInUse {
		return nil
	}
	now, err := f.Now(ctx, c)
	if err != nil {
		return err
	}
	return f.SetClock(ctx, c, f.Plan.Clock(), upkeep.LastTick(f.Plan, now))
}

// compute replaces the rows of some steps.
func (f *Filler) compute(ctx context.Context, c sqltable.Conn, steps []*ivm.Step) error {
	if len(steps) == 0 {
		return nil
	}
	for _, table := range slices.Sorted(maps.Keys(f.Plan.Reads)) {
		if !slices.ContainsFunc(steps, func(s *ivm.Step) bool { return strings.Contains(s.Fill, table) }) {
			continue
		}
		if err := f.analyze(ctx, c, table); err != nil {
			return err
		}
	}
	for i, s := range steps {
		if s.Fill == "" {
			continue
		}
		stop := f.reportStep(steps, i)
		err := sqltable.ExecAll(ctx, c, "DELETE FROM "+f.Dialect.Quote(s.Name), s.Fill)
		if err == nil {
			err = f.analyze(ctx, c, s.Name)
		}
		stop()
		if err != nil {
			return fmt.Errorf("fill the %w", f.Failed(s, err))
		}
	}
	return nil
}

// analyze gives PostgreSQL statistics of rows that were just written.
func (f *Filler) analyze(ctx context.Context, c sqltable.Conn, table string) error {
	if f.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	var some int
	err := sqltable.First(ctx, c, "SELECT 1 FROM "+f.Dialect.Quote(table)+" LIMIT 1", &some)
	if err != nil || some == 0 {
		return err
	}
	return sqltable.ExecAll(ctx, c, "ANALYZE (SKIP_LOCKED) "+f.Dialect.Quote(table))
}

// try runs all statements of some steps without changes. What the database refuses must show now,
// and not in a batch.
func (f *Filler) try(ctx context.Context, c sqltable.Conn, steps []*ivm.Step) error {
	none := &upkeep.Changes{Dialect: f.Dialect, Trial: true}
	for _, t := range f.Tables {
		none.Add(t.Name, upkeep.Rows{Key: t.KeyTypes()})
	}
	if clock := f.Plan.Clock(); clock != "" {
		none.Add(clock, upkeep.Rows{})
	}
	trial := &upkeep.Batch{Store: f.Store, Program: upkeep.NewProgram(&ivm.Plan{Steps: steps}), Conn: c, Keys: none, Trial: true}
	return trial.Run(ctx, func() error { return nil })
}

// adopt stores a plan with the wanted views and the stored ones. Of the steps that were filled, those
// of the failed views are stale.
func (f *Filler) adopt(ctx context.Context, tx *sql.Tx, stored *ivm.Plan, filled []*ivm.Step, failed upkeep.Broken) error {
	both := f.Plan.With(withoutLogging(f.Prefix, stored))
	if both.Isolates() {
		var repaired []string
		for _, s := range filled {
			if _, broken := failed[s.Name]; !broken && !failed.Skips(s) {
				repaired = append(repaired, s.Name)
			}
		}
		c := sqltable.Standard(tx)
		if err := f.Unmark(ctx, c, repaired); err != nil {
			return err
		}
		if err := f.Mark(ctx, c, failed); err != nil {
			return err
		}
	}
	return f.Host.Save(ctx, tx, both)
}

// reportEvery is how often the log output says that long work continues.
const reportEvery = 5 * time.Second

// report logs a message now and then, until stop is called.
func (f *Filler) report(message string, args ...any) (stop func()) {
	began := time.Now()
	return parallel.Start(context.Background(), func(ctx context.Context) {
		for pause := time.Second; retry.Sleep(ctx, pause) == nil; pause = reportEvery {
			f.Log.Info(message, append(slices.Clip(args), "seconds", int(time.Since(began).Seconds()))...)
		}
	})
}

func (f *Filler) reportStep(steps []*ivm.Step, i int) (stop func()) {
	return f.report("filling a materialized view", "view", strings.Join(steps[i].Views, ", "), "step", i+1, "of", len(steps))
}
