package capturer

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/waltz"
)

// pauseMin is the first wait before another attempt. It doubles up to [Options.Poll].
const pauseMin = 20 * time.Millisecond

// Capturer writes the records of one capture. Its methods may be called concurrently.
type Capturer struct {
	options Options
	source  *pgsource.Source
	board   *board
}

// New checks the options. It does no I/O.
func New(o Options) (*Capturer, error) {
	o, err := o.filled()
	if err != nil {
		return nil, err
	}
	source, err := pgsource.New(o.Source, o.Name)
	if err != nil {
		return nil, err
	}
	o.Logger = o.Logger.With("capture", string(o.Name))
	return &Capturer{options: o, source: source, board: newBoard(o.Logger, o.Poll)}, nil
}

// Run captures until ctx ends, and then returns nil. Call it once.
//
// If the log has nothing of this capture yet, Run returns any problem of the set-up or of the needs before it
// changes the source. Later it retries whatever may pass, and [Capturer.Status] says why.
func (c *Capturer) Run(ctx context.Context) error {
	defer c.board.enter(Stopped, "")
	source, unfollow := c.source.Follow(c.options.Logger)
	defer unfollow()
	observer := &observer{source: source, board: c.board}
	observer.open, observer.close = context.WithCancelCause(ctx)
	stop := parallel.Start(ctx, observer.run)
	defer stop()
	stopReporting := parallel.Start(ctx, (&reporter{source: source, observer: observer, board: c.board}).run)
	defer stopReporting()
	start := opener{Options: &c.options, source: source, board: c.board, observer: observer}
	pauses := retry.Backoff{Min: pauseMin, Max: c.options.Poll}
	for {
		began := time.Now()
		err := observer.whileOpen(ctx, start.attempt)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, errRekey) {
			continue
		}
		if start.hopeless(err) {
			if failed := start.retract(ctx); failed != nil {
				c.options.Logger.Warn("the publication or the replication slot remains, and a slot holds WAL: run waltz source remove", "error", failed)
			}
			return err
		}
		c.board.retry(err)
		if time.Since(began) > 10*c.options.Poll {
			pauses.Reset()
		}
		if pauses.Wait(ctx) != nil {
			return nil
		}
	}
}

// attempt runs one session, and returns why it has ended.
func (o *opener) attempt(ctx context.Context) error {
	defer o.hangUp(ctx)
	s, err := o.open(ctx)
	if err != nil {
		return err
	}
	err = s.run(ctx, o.replication)
	switch {
	case s.stuck:
		o.spoiled = verdict{reason: "the source can't read the replication slot", manifest: s.manifest.ID}
	case errors.Is(err, errOtherHistory):
		o.spoiled = verdict{reason: errOtherHistory.Error(), manifest: s.manifest.ID}
	}
	o.empty = o.empty && s.manifest.ID == waltz.None
	return err
}

// hopeless reports whether Run should end with an error.
func (o *opener) hopeless(err error) bool {
	switch {
	case errors.Is(err, waltz.ErrClosed), errors.Is(err, waltz.ErrSealed), errors.Is(err, capture.ErrFormat):
		return true
	case !o.empty || overtaken(err):
		return false
	}
	return !o.reached || !pgsource.Transient(err)
}

// Started is closed when the log has a manifest for this capturer's needs, or when the capturer stands by
// or retries for the first time.
func (c *Capturer) Started() <-chan struct{} { return c.board.started }

// Status returns what the capturer is doing. It does no I/O.
func (c *Capturer) Status() Status { return c.board.read() }

// Needed returns the lowest ID in [capture.Partition] that the capture still needs: that of the newest
// manifest, or the beginning of an unfinished transaction or copy. It is 0 until the capturer has read the log.
func (c *Capturer) Needed() waltz.ID { return waltz.ID(c.board.needed.Load()) }
