package fill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

const (
	// pauseMax is how long after it has locked the batches out a job may begin another round.
	pauseMax = 250 * time.Millisecond
	// stallMax is how long a job tries to gain on the batches without slowing them down.
	stallMax = 3 * time.Second
	// conflictsMax is the largest number of transactions in a row that may fail for a passing cause.
	conflictsMax = 100
)

// catchUp applies the logs, and ends when the batches keep the new steps.
func (j *Job) catchUp(ctx context.Context) error {
	program := upkeep.NewProgram(&ivm.Plan{Steps: j.steps})
	nearest := int64(math.MaxInt64)
	gained := time.Now()
	reported := time.Now()
	near := false
	for conflicts := 0; ; {
		var err error
		var finished bool
		if near || time.Since(gained) > stallMax {
			finished, err = j.tryToFinish(ctx, program)
			near = false
		} else {
			err = j.writeSteps(ctx, func(tx *sql.Tx) (err error) {
				near, err = j.round(ctx, sqltable.Standard(tx), program)
				return err
			})
			if j.behind < nearest {
				nearest = j.behind
				gained = time.Now()
			}
		}
		fault, _ := j.Fault(err)
		switch {
		case err == nil && finished:
			return nil
		case err == nil, j.failed.Add(err):
			conflicts = 0
		case (fault.Class == driver.ClassRetry || fault.Locked) && conflicts < conflictsMax:
			conflicts++
		default:
			if _, is := errors.AsType[*upkeep.ViewError](err); is {
				return fmt.Errorf("fill the %w", err)
			}
			return err
		}
		j.reached("round")
		if time.Since(reported) >= reportEvery {
			j.Log.Info("a materialized view is catching up", "view", j.views(), "batches_behind", j.behind)
			reported = time.Now()
		}
	}
}

// round applies a part of the logs, and reports whether that was all.
func (j *Job) round(ctx context.Context, c sqltable.Conn, program *upkeep.Program) (all bool, err error) {
	began := time.Now()
	s, err := j.nextSpan(ctx, c, j.pace.Rows())
	if err != nil {
		return false, err
	}
	if s.to == s.from {
		return true, j.tick(ctx, c, program)
	}
	b := &upkeep.Batch{Store: j.Store, Program: program, Conn: c, Keys: s, Broken: j.failed}
	if err := b.Run(ctx, func() error { return s.apply(ctx, c, j.copies) }); err != nil {
		return false, err
	}
	if took := time.Since(began); s.full || took > j.pace.Target {
		j.pace.Took(took)
	}
	if err := j.markDone(ctx, c, s); err != nil {
		return false, err
	}
	return !s.full, j.tick(ctx, c, program)
}

// tick moves the copy of the clock to the time of its original.
func (j *Job) tick(ctx context.Context, c sqltable.Conn, program *upkeep.Program) error {
	clock := j.Plan.Clock()
	if j.copies[clock] == "" {
		return nil
	}
	now, err := j.Clock(ctx, c, clock)
	if err != nil {
		return err
	}
	own, err := j.Clock(ctx, c, j.copies[clock])
	if err != nil || own.Equal(now) {
		return err
	}
	b := &upkeep.Batch{Store: j.Store, Program: program, Conn: c, Keys: upkeep.Tick(j.Dialect, j.Plan), Broken: j.failed}
	return b.Run(ctx, func() error { return j.SetClock(ctx, c, j.copies[clock], now) })
}

// tryToFinish applies the logs for a moment while the batches wait. If it gets to their end, it hands
// the steps over to the batches.
func (j *Job) tryToFinish(ctx context.Context, program *upkeep.Program) (finished bool, err error) {
	err = j.exclusive(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		c := sqltable.Standard(tx)
		if err := j.checkStored(ctx, c, stored); err != nil {
			return err
		}
		for began := time.Now(); time.Since(began) < pauseMax; {
			finished, err = j.round(ctx, c, program)
			if err != nil {
				return err
			}
			if finished {
				return j.adopt(ctx, tx, stored, j.stale, j.failed)
			}
		}
		return nil
	})
	return finished, err
}

// checkStored returns [ErrOvertaken] unless the batches have written the logs all the time, have kept
// each step that the job relies on, and keep none of those that it fills.
func (j *Job) checkStored(ctx context.Context, c sqltable.Conn, stored *ivm.Plan) error {
	if stored.Step(j.name) == nil {
		return ErrOvertaken
	}
	broken, err := j.BrokenIn(ctx, c, stored)
	if err != nil {
		return err
	}
	stale := j.Stale(stored, broken)
	for _, s := range j.stale {
		if !slices.Contains(stale, s) {
			return ErrOvertaken
		}
		delete(broken, s.Name)
	}
	maps.Copy(broken, j.failed) // now it has the views that are broken after the job
	for _, s := range stale {
		if !slices.Contains(j.stale, s) && !broken.Skips(s) {
			return ErrOvertaken
		}
	}
	return nil
}
