package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/internal/viewfit"
)

// Replay compares the tables of a candidate's version with a replay of the log. It also returns their deploy metadata.
func Replay(ctx context.Context, c *Candidate) (result *replay.Result, record *registry.Record, _ error) {
	err := withReplayable(ctx, c, func(f *inspection) error {
		record = f.own.Record
		if err := findVoids(ctx, f); err != nil {
			return err
		}
		r, err := replay.Start(ctx, f.replayOf(f.own))
		if err == nil {
			result, err = r.Finish(ctx)
		}
		return err
	})
	return result, record, err
}

// WithTables calls do with the options for a replay of a candidate's version. Like a start, it refuses tables
// with events that the log has lost, and functions that contradict their samples.
func WithTables(ctx context.Context, c *Candidate, do func(replay.Options) error) error {
	return withReplayable(ctx, c, func(f *inspection) error {
		rows, err := viewfit.Rows(ctx, f.own.State(), viewstate.Service(f.Name))
		if err != nil {
			return err
		}
		if worst := viewfit.Worst(viewfit.Check(ctx, f.Log, rows)); worst.Err != nil {
			return worst.Err
		}

		f.planning = false // a plan would replay all rows
		err = f.compareFunctions(ctx, f.own)
		if err := cmp.Or(err, f.found.Err()); err != nil {
			return fmt.Errorf("use the build that serves: %w", err)
		}
		return do(f.replayOf(f.own))
	})
}

func withReplayable(ctx context.Context, c *Candidate, do func(*inspection) error) error {
	f, err := inspect(ctx, c, inPlan)
	if err != nil {
		return fmt.Errorf("read the database: %w", err)
	}
	defer f.close()

	if err := checkRowSecurity(ctx, f); err != nil {
		return err
	}
	if err := cmp.Or(f.found.Err(), f.replayable(f.own)); err != nil {
		return err
	}
	return do(f)
}

// ErrNoTables means that the program's version has never started in the database.
var ErrNoTables = errors.New("the database has no tables of this version: check the address and Options.Version, or start the service first")

// replayable returns why the transactions of a version can't be replayed, or nil.
func (f *inspection) replayable(v *survey.Version) error {
	switch {
	case !v.Opened():
		return ErrNoTables
	case v.Record.Format == 0:
		return errors.New("the database has no deploy metadata that this user may read: start the service once, and see waltz migrate grants")
	case !v.Follows(f.Log.LogID()):
		return errors.New("the tables were built from another log: check the addresses; after a restore, start the service first")
	}
	return nil
}

// replayOf describes a replay of the transactions that a version has applied.
func (f *inspection) replayOf(v *survey.Version) replay.Options {
	return replay.Options{
		Service: f.Name, Program: f.Program, Fence: f.Terms.Number, Version: v.Number, Rebuild: v != f.own,
		Scan: &f.scan,
		Snapshot: func(ctx context.Context, read func(context.Context, model.View) error) error {
			return f.snapshot(ctx, v, read)
		},
	}
}

// OwnSQLUnchecked says that a replay can't judge a kind with its own SQL.
func OwnSQLUnchecked(k *model.Kind) string {
	return fmt.Sprintf("the own SQL of the kind %q and its tables: a replay runs no SQL, unless it is one of verify --scratch", k.Name)
}

// ExcusedRows says why some rows that differ from a replay are not judged.
func ExcusedRows(t *replay.Table, excuse replay.Excuse) string {
	return fmt.Sprintf("a rebuild would change %s of the table %s; such rows are not judged, because %s", plural.Count(t.Excused[excuse], "row"), t.Name, excuse)
}
