package owner

import (
	"context"
	"errors"
	"runtime/pprof"

	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
)

// Job is background work of an instance.
type Job struct {
	Name string
	In   lifecycle.State // a set
	// Run is called whenever the instance enters the set, and ctx ends when it leaves the set. Calls don't overlap.
	// An error ends the instance.
	Run func(ctx context.Context) error
}

// ErrLost is the error of a job that ends the instance in the state Lost.
var ErrLost = errors.New("the log has lost transactions")

// job is a Job with its last call.
type job struct {
	Job
	cancel  context.CancelFunc // nil unless Run was called since the instance has entered the set
	running bool
}

// outcome is the result of a call of a job.
type outcome struct {
	job *job
	err error
}

// follow starts or cancels the job, as a state requires.
func (j *job) follow(ctx context.Context, state lifecycle.State, returned chan<- outcome) {
	switch wanted := state.In(j.In); {
	case !wanted && j.cancel != nil:
		j.cancel()
		j.cancel = nil

	case wanted && j.cancel == nil && !j.running:
		ctx, j.cancel = context.WithCancel(ctx)
		j.running = true
		go pprof.Do(ctx, pprof.Labels("waltz_job", j.Name), func(ctx context.Context) {
			returned <- outcome{j, j.Run(ctx)}
		})
	}
}

// finishing reports whether the job was canceled, and has not returned yet.
func (j *job) finishing() bool { return j.running && j.cancel == nil }
