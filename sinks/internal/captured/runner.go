package captured

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// Log is the part of a log that a captured sink needs. The log of [applier.FromClient] is one.
type Log interface {
	applier.Log
	applier.Descendant
	capture.Log
	Append(ctx context.Context, p waltz.Partition, tx waltz.Transaction) (waltz.ID, error)
}

// Binder resolves the sink's file against a catalog.
type Binder func(c *capture.Catalog, version int, invalid ...binding.Invalid) (*Bound, error)

// Host is the sink's file, with its database. Its functions may be called concurrently.
type Host struct {
	Bind Binder
	// Invalid returns the views that have worked, and don't fit a manifest. If mistakes remain in other views,
	// it returns those, too. It may be nil.
	Invalid func(context.Context, *registry.Registry, *capture.Manifest) ([]binding.Invalid, error)
	// Maintainer returns what maintains the views of a version that readers see.
	Maintainer func(l tables.Layout) *maintain.Maintainer
	// Waits reports whether an error means that a change has to wait for others, and logs that.
	Waits func(error) bool
	// Transient reports whether an error of the database may pass.
	Transient func(error) bool
	// CapturerProblem returns that of the capturer in this process, or "".
	CapturerProblem func() string
	// CapturerStandsBy reports whether the capturer in this process waits for that of another instance.
	CapturerStandsBy func() bool
}

// Options of a [Runner]. All are required.
type Options struct {
	Host
	Log     Log
	DB      string          // the address of the target
	Applier applier.Options // for each version, which adds its name, number and partition
	Capture capture.Name
	Shared  bool // the capturer runs in another process
	Logger  *slog.Logger
	Monitor *Monitor
}

// Runner runs a captured sink.
type Runner struct {
	Options
	store  *Store
	reader capture.Reader
	needed *atomic.Int64
	poll   time.Duration
	news   chan struct{} // gets a token when the report has changed
	// contained is the last problem of the capturer that concerned only invalid views.
	contained atomic.Value

	// Only the goroutine of Run uses the rest.
	own     string            // the ID of the last version that has fitted the file
	checked string            // the ID of the last version that was checked with the file's views
	started bool              // a version has been applied
	over    map[string]string // why the version with an ID can't continue; it has at most one entry
	asked   *request          // nil if there is none since the last version began
	stuck   waltz.ID          // the record that could not be applied, or None
	verdict verdict
	done    func(*position) bool
	target  retry.Job // fails from an error of the target until the next report of progress
}

// NewRunner returns a runner for a store. It does no I/O.
func NewRunner(s *Store, o Options) *Runner {
	return &Runner{
		Options: o, store: s, reader: capture.Reader{Log: o.Log, Name: o.Capture},
		needed: &o.Monitor.needed, news: make(chan struct{}, 1), poll: pollEvery, stuck: waltz.None,
		target: retry.Job{Name: "use its target", Logger: o.Logger},
	}
}

// Run keeps the target up to date until ctx ends, and then returns nil. It returns an error only if the file has
// a mistake that shows at its first start, or if it needs a new version from a sealed log.
// For other trouble it reports a problem, and tries again.
func (r *Runner) Run(ctx context.Context) error { return r.runUntil(ctx, nil) }

// Pauses of a runner.
const (
	pollEvery = 500 * time.Millisecond // between two reads of the state
	waitMin   = 20 * time.Millisecond  // while it waits for the capturer, or has a problem
	waitMax   = 2 * time.Second
	stuckWait = 30 * time.Second // after a record could not be applied
)

// errDone ends a run whose goal is reached.
var errDone = errors.New("done")

// mistakeError ends a run.
type mistakeError struct{ error }

func (e mistakeError) Unwrap() error { return e.error }

// mistake marks an error as one of the file, unless the file has worked before.
func (r *Runner) mistake(err error) error {
	if r.own != "" || r.Transient(err) {
		return err
	}
	return mistakeError{err}
}

// runUntil runs until done returns true, which is asked while readers see the newest version. If done is not nil,
// a problem ends the run, too.
func (r *Runner) runUntil(ctx context.Context, done func(*position) bool) error {
	r.done = done
	stop := parallel.Start(ctx, r.keepReporting)
	defer stop()
	pauses := retry.Backoff{Min: waitMin, Max: waitMax}
	for {
		err := r.step(ctx)
		_, wrong := errors.AsType[mistakeError](err)
		wait, waits := errors.AsType[waitError](err)
		switch {
		case ctx.Err() != nil, errors.Is(err, errDone):
			return nil
		case err == nil, errors.Is(err, errChanged):
			pauses.Reset()
		case waits:
			r.target.Reset()
			r.tell(Waiting, wait.what)
		case r.Transient(err):
			r.target.Failed(ctx, err)
			r.tell(Waiting, "the target does not answer: "+err.Error())
		case wrong, done != nil:
			return err
		default:
			r.fail(err)
		}
		if r.stuck != waltz.None {
			r.awaitChange(ctx, stuckWait)
		} else if err != nil {
			_ = pauses.Wait(ctx)
		}
	}
}

// step follows the newest version for as long as that is possible, or adds another one.
func (r *Runner) step(ctx context.Context) error {
	if err := r.store.create(ctx); err != nil {
		return r.mistake(err)
	}
	st, err := r.read(ctx)
	if err != nil {
		return r.mistake(err)
	}
	if st.paused() {
		r.tell(Paused, "")
		if r.done != nil {
			return errPaused
		}
		_ = retry.Sleep(ctx, r.poll)
		return nil
	}
	newest := st.newest()
	if newest == nil {
		return r.replace(ctx, st, "the sink has none")
	}
	v, err := r.store.load(ctx, newest)
	if err != nil {
		return r.mistake(err)
	}
	b, err := r.Bind(&v.catalog.Catalog, v.Version, v.Invalid...)
	if err != nil || !v.fits(b) || r.lacksObjects(ctx, v, b) {
		return r.succeed(ctx, st, "the views use other columns")
	}
	if r.over[v.ID] == reasonOtherLog {
		return r.succeed(ctx, st, reasonOtherLog)
	}
	if reason := r.whyOver(st, v); reason != "" {
		r.own = v.ID
		return r.replace(ctx, st, reason)
	}
	return r.follow(ctx, v, b)
}

// succeed replaces a version of another file or log. An instance does that only once. Otherwise two of them would
// take turns forever.
func (r *Runner) succeed(ctx context.Context, st *state, reason string) error {
	if r.own != "" && r.own != st.newest().ID {
		return fmt.Errorf("an instance with another file or log has begun version %d: stop this one, or start it again with the file that is to apply", st.newest().Version)
	}
	return r.replace(ctx, st, reason)
}

// whyOver says why the newest version needs a successor, or returns "".
func (r *Runner) whyOver(st *state, v *version) string {
	switch {
	case r.over[v.ID] != "":
		return r.over[v.ID]
	case v.Rebuilds < st.rebuilds:
		return reasonRebuild
	case v.Ended:
		return fmt.Sprintf("version %d has ended", v.Version)
	case v.Seeded && !v.Installed:
		return fmt.Sprintf("version %d was dropped", v.Version)
	case !v.Seeded && v.Parent != 0 && !st.has(v.Parent):
		return fmt.Sprintf("version %d was dropped", v.Parent)
	}
	return ""
}

// end remembers that a version can't continue.
func (r *Runner) end(v *version, reason string) {
	r.over = map[string]string{v.ID: reason}
	r.stuck = waltz.None
}

// read reads the state, and shows it in the monitor.
func (r *Runner) read(ctx context.Context) (*state, error) {
	st, err := r.store.read(ctx)
	if err != nil {
		return nil, err
	}
	progress, err := r.store.progress(ctx, st)
	if err != nil {
		return nil, err
	}
	r.Monitor.show(progress, st.rebuilds)
	if p := st.newest(); p == nil || p.Record >= r.stuck || p.Ended || p.Rebuilds < st.rebuilds {
		r.stuck = waltz.None
	}
	return st, nil
}

// awaitChange waits while the sink is stuck, for at most some time.
func (r *Runner) awaitChange(ctx context.Context, most time.Duration) {
	for end := time.Now().Add(most); r.stuck != waltz.None && time.Now().Before(end) && retry.Sleep(ctx, r.poll) == nil; {
		if _, err := r.read(ctx); err != nil {
			return
		}
	}
}
