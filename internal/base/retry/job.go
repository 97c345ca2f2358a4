package retry

import (
	"context"
	"log/slog"
	"time"
)

const (
	// A failure is persistent after attemptsMin attempts in a row that span persistentAfter.
	attemptsMin     = 3
	persistentAfter = 10 * time.Second
	// An attempt that has run for recoveredAfter, such as a long fill, hides the failures before it.
	recoveredAfter = 90 * time.Second
	// warnEvery is the least time between two warnings about one job.
	warnEvery = time.Minute
)

// Job is background work that is tried until it succeeds. If it keeps failing, it gets growing pauses, a
// warning, and an entry on the [Board] of its context. It is not safe for concurrent use.
//
//	job := retry.Job{Name: "fill the index by_email", Logger: logger, Pauses: retry.Backoff{Min: first, Max: most}}
//	defer job.Reset()
//	for err := fill(ctx); err != nil; err = fill(ctx) {
//		if err := job.Wait(ctx, err); err != nil {
//			return err
//		}
//	}
type Job struct {
	Name   string       // continues the words "It can't"
	Logger *slog.Logger // nil if the caller warns by itself
	Pauses Backoff

	board    *Board
	attempts int
	since    time.Time
	warnedAt time.Time
}

// Failed records a failed attempt, and returns the pause before the next one.
func (j *Job) Failed(ctx context.Context, err error) time.Duration {
	if ctx.Err() != nil {
		return 0
	}
	if j.attempts == 0 {
		j.since = time.Now()
		j.board = boardOf(ctx)
	}
	j.attempts++
	pause := j.Pauses.Next()
	if j.attempts < attemptsMin {
		return pause
	}
	if next := time.Now().Add(pause); next.Sub(j.since) >= persistentAfter {
		j.board.set(j, Failure{Job: j.Name, Error: err.Error(), Attempts: j.attempts, Since: j.since}, next.Add(recoveredAfter))
	}
	if j.Logger != nil && time.Since(j.warnedAt) >= warnEvery {
		j.warnedAt = time.Now()
		j.Logger.WarnContext(ctx, "a job keeps failing, and is tried again", "job", j.Name, "attempts", j.attempts, "error", err)
	}
	return pause
}

// Wait records a failed attempt, and sleeps until the next one, like [Sleep].
func (j *Job) Wait(ctx context.Context, err error) error { return Sleep(ctx, j.Failed(ctx, err)) }

// Reset forgets the failures. Call it after a success, and when the work ends.
func (j *Job) Reset() {
	if j.attempts == 0 {
		return
	}
	j.board.remove(j)
	j.attempts = 0
	j.Pauses.Reset()
}
