package sinkfolder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/shell"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

const (
	retryMin = time.Second
	retryMax = 30 * time.Second
	// progressEvery is how often a long build says how far it is.
	progressEvery = 2 * time.Second
)

// runner builds and runs the versions of one file. Only [runner.file] may be called concurrently.
type runner struct {
	path    string
	o       *Options
	speaker *speaker

	build task // brings wanted to the end of the log, and then starts run
	run   task // applies good; it belongs to build while that exists

	mu       sync.Mutex
	wanted   *sinks.Sink // the last version without mistakes
	good     *sinks.Sink // the last version that was built
	refusal  error       // why the saved file is not wanted
	buildErr error
	runErr   error
	said     string // the last failure that was printed
}

func (r *runner) file() File {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := File{Path: r.path, Sink: cmp.Or(r.good, r.wanted), Problem: cmp.Or(r.refusal, r.buildErr)}
	f.Building = r.wanted != r.good && r.buildErr == nil
	if !f.Building { // otherwise the build may have replaced the tables of the good version
		f.Problem = cmp.Or(f.Problem, r.runErr)
	}
	return f
}

// has reports whether the runner builds or runs a sink.
func (r *runner) has(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wanted != nil && r.wanted.Name() == name || r.good != nil && r.good.Name() == name
}

// refuse notes that the saved file can't be run. Everything continues.
func (r *runner) refuse(err error) {
	r.mu.Lock()
	again := r.refusal != nil && r.refusal.Error() == err.Error()
	r.refusal = err
	r.mu.Unlock()
	if !again {
		r.complain(err)
	}
}

// accept builds and runs a version of the file, unless it does so already.
func (r *runner) accept(ctx context.Context, s *sinks.Sink) {
	r.mu.Lock()
	r.refusal = nil
	same := r.wanted == s
	r.mu.Unlock()
	if same {
		return
	}
	r.build.stop()
	r.mu.Lock()
	r.wanted = s
	r.buildErr = nil
	r.said = ""
	r.mu.Unlock()
	r.build = parallel.Start(ctx, func(building context.Context) {
		repeat(building, func() bool {
			ready, err := r.prepare(building, s)
			if ready {
				r.switchTo(ctx, s)
			}
			if err != nil && building.Err() == nil {
				r.buildFailed(ready, err)
			}
			return ready
		})
	})
}

func (r *runner) stop() {
	r.build.stop()
	r.run.stop()
}

// prepare does all that can be done while the last good version runs. If readers see s, it is ready, also after
// an error.
func (r *runner) prepare(ctx context.Context, s *sinks.Sink) (ready bool, err error) {
	if s.Captured() { // it makes its versions while it runs
		err := r.checkCaptured(ctx, s)
		return err == nil, err
	}
	err = r.onLog(ctx, s, func(c *waltz.Client) error {
		built, err := s.Build(ctx, c, sinks.BuildOptions{Applier: r.applierOptions(), Replace: true, Progress: r.progress()})
		ready = built.Version != 0
		if built.Replaced != 0 && ready {
			r.speaker.say("%s: the rules have changed, so the tables were built again", r.path)
		}
		return err
	})
	if errors.Is(err, sinks.ErrIncomplete) {
		err = fmt.Errorf("%w\nTo replace the tables anyway: waltz sink rebuild %s --replace --allow-incomplete", err, shell.Quote(r.path))
	}
	return ready, err
}

// checkCaptured tries the SELECTs of a captured sink.
func (r *runner) checkCaptured(ctx context.Context, s *sinks.Sink) error {
	check := func(c *waltz.Client) error {
		if s.Resumes(ctx, c) {
			return nil
		}
		preview, err := s.Preview(ctx, c)
		if err != nil {
			return err
		}
		return preview.Check(ctx, 1)
	}
	if s.Postgres() != "" { // the running version may be the only one that can open its log
		return check(nil)
	}
	return r.onLog(ctx, s, check)
}

func (r *runner) progress() func(begin, now, total int64) {
	said := time.Now()
	return func(_, now, total int64) {
		if time.Since(said) >= progressEvery {
			r.speaker.say("%s: %d of %d transactions", r.path, now, total)
			said = time.Now()
		}
	}
}

// switchTo runs s instead of the last good version.
func (r *runner) switchTo(ctx context.Context, s *sinks.Sink) {
	r.run.stop()
	r.mu.Lock()
	r.good = s
	r.buildErr = nil
	r.runErr = nil
	r.mu.Unlock()
	r.run = parallel.Start(ctx, func(ctx context.Context) {
		repeat(ctx, func() bool {
			err := r.onLog(ctx, s, func(c *waltz.Client) error {
				return s.Run(ctx, applier.FromClient(c), r.applierOptions(), func(sinks.View) { r.runFailed(nil) })
			})
			if ctx.Err() == nil && !errors.Is(err, sinks.ErrReplaced) { // the next attempt tells whether that matters
				r.runFailed(err)
			}
			return false
		})
	})
	r.speaker.say("%s: sink %s is running", r.path, s.Name())
}

func (r *runner) applierOptions() applier.Options { return applier.Options{Logger: r.o.Sink.Logger} }

func (r *runner) onLog(ctx context.Context, s *sinks.Sink, do func(*waltz.Client) error) error {
	c, release, err := r.o.Connect(ctx, s)
	if err != nil {
		return err
	}
	return errors.Join(do(c), release())
}

// buildFailed notes the error of a build. If the version is ready all the same, only its clean-up has failed.
func (r *runner) buildFailed(ready bool, err error) {
	if ready {
		r.speaker.say("%s: warning: %v", r.path, err)
		return
	}
	r.mu.Lock()
	r.buildErr = err
	news := r.isNewsLocked(err)
	r.mu.Unlock()
	if news {
		r.complain(err)
	}
}

// runFailed notes why the good version has stopped, or with nil that it runs. While another version is built,
// that is no news: the build may have replaced its tables.
func (r *runner) runFailed(err error) {
	r.mu.Lock()
	r.runErr = err
	news := err != nil && r.wanted == r.good && r.isNewsLocked(err)
	r.mu.Unlock()
	if news {
		r.speaker.say("%s: the sink has stopped, and is tried again:\n%v", r.path, err)
	}
}

func (r *runner) isNewsLocked(err error) bool {
	news := r.said != err.Error()
	r.said = err.Error()
	return news
}

// complain prints why the saved file does not run.
func (r *runner) complain(err error) {
	r.mu.Lock()
	note := ""
	if r.good != nil && r.runErr == nil {
		note = ", so its last good version keeps running"
	}
	r.mu.Unlock()
	r.speaker.say("%s can't be run%s:\n%v", r.path, note, err)
}

// repeat calls attempt with growing pauses, until it is done or ctx ends.
func repeat(ctx context.Context, attempt func() (done bool)) {
	pauses := retry.Backoff{Min: retryMin, Max: retryMax}
	for {
		began := time.Now()
		if attempt() {
			return
		}
		if time.Since(began) > retryMax { // it has worked for a while
			pauses.Reset()
		}
		if pauses.Wait(ctx) != nil {
			return
		}
	}
}

// task is the stop function of a goroutine, or nil.
type task func()

// stop returns when the task has ended.
func (t task) stop() {
	if t != nil {
		t()
	}
}
