// Package sinkrun supervises the sinks of waltz sink run, and reports their health and metrics.
//
// The set of files is fixed, tables are never rebuilt, and a sink that fails stays down. Package sinkfolder
// has the opposite rules, for a person who edits files.
package sinkrun

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// Supervisor runs the sinks of one process. Use [Load] to make one.
type Supervisor struct {
	// SetLog gets the client of each sink's log when that has answered, and nil before it is closed. Of
	// several files with one name, the first counts. It may be nil.
	SetLog func(sink string, c *waltz.Client)

	sinks []*runningSink
}

// Dial connects to the log of some sinks.
type Dial func(ctx context.Context, together ...*sinks.Sink) (*waltz.Client, error)

// Load loads some files. A file is loaded again when another process has replaced its tables.
func Load(files []string, load func(file string) (*sinks.Sink, error)) (*Supervisor, error) {
	labels := func(r *runningSink) map[string]string {
		return map[string]string{"version": strconv.Itoa(r.Version()), "db": safeurl.Show(r.DB())}
	}
	var all []*runningSink
	for _, file := range files {
		s, err := load(file)
		if err != nil {
			return nil, err
		}
		r := &runningSink{Sink: s, load: func() (*sinks.Sink, error) { return load(file) }}
		for i, other := range all {
			if other.Name() != r.Name() {
				continue
			}
			if r.labels, other.labels = labels(r), labels(other); maps.Equal(r.labels, other.labels) {
				return nil, fmt.Errorf("%s and %s are both the sink %s, in version %d and for the same database", files[i], file, s.Name(), s.Version())
			}
		}
		all = append(all, r)
	}
	return &Supervisor{sinks: all}, nil
}

// Sinks returns the sinks, in the order of their files.
func (s *Supervisor) Sinks() []*sinks.Sink { return sinksOf(s.sinks) }

// announce calls SetLog for the sinks of the log at an address.
func (s *Supervisor) announce(address string, c *waltz.Client) {
	seen := map[string]bool{}
	for _, r := range s.sinks {
		if s.SetLog != nil && r.Log() == address && !seen[r.Name()] {
			s.SetLog(r.Name(), c)
		}
		seen[r.Name()] = true
	}
}

// Run runs the sinks until ctx ends, or all of them have ended. Sinks don't wait for
// the log or the database of another sink. A log that refuses the connection for good ends them all.
func (s *Supervisor) Run(ctx context.Context, dial Dial, log *slog.Logger) error {
	byLog := map[string][]*runningSink{}
	for _, r := range s.sinks {
		byLog[r.Log()] = append(byLog[r.Log()], r)
	}
	logs, ctx := errgroup.WithContext(ctx)
	closed := make(chan error, len(byLog)) // not returned to the group, which would end other sinks
	for address, together := range byLog {
		logs.Go(func() error {
			c, err := dial(ctx, sinksOf(together)...)
			if err != nil {
				return err
			}
			s.announce(address, c)
			err = runOnLog(ctx, c, together, log, len(s.sinks) > 1)
			s.announce(address, nil)
			closed <- errors.Join(err, c.Close())
			return nil
		})
	}
	failed := []error{logs.Wait()}
	close(closed)
	for err := range closed {
		failed = append(failed, err)
	}
	for _, r := range s.sinks {
		if err := r.failed.Load(); err != nil {
			failed = append(failed, *err)
		}
	}
	return errors.Join(failed...)
}

func sinksOf(running []*runningSink) (all []*sinks.Sink) {
	for _, r := range running {
		all = append(all, r.Sink)
	}
	return all
}

// runOnLog runs sinks that read one log together, until all of them have ended. Their errors are in
// their field failed. several says whether the process has more than one sink.
func runOnLog(ctx context.Context, c *waltz.Client, together []*runningSink, log *slog.Logger, several bool) error {
	for _, r := range together {
		r.connected.Store(true)
	}
	shared := sinks.Share(c, sinksOf(together)...)

	stopWatching := parallel.Start(ctx, func(ctx context.Context) { watchLog(ctx, c, together, logProbeEvery, log) })
	defer stopWatching()

	var running sync.WaitGroup
	for _, r := range together {
		running.Go(func() {
			err := r.run(ctx, shared, c, log)
			if err == nil {
				return
			}
			r.failed.Store(&err)
			if several {
				log.Error("sink has stopped, the others continue", "sink", r.Name(), "version", r.Version(), "error", err)
			}
		})
	}
	running.Wait()
	return shared.Close()
}

// logProbeEvery is how often a process asks whether the log of its sinks answers, and how long it
// waits for each answer.
const logProbeEvery = 10 * time.Second

// watchLog tells sinks whether their log answers, until ctx ends. A sink that has lost its log has
// no lag, because it does not hear of new transactions.
func watchLog(ctx context.Context, c *waltz.Client, together []*runningSink, every time.Duration, log *slog.Logger) {
	for {
		if retry.Sleep(ctx, every) != nil {
			return
		}
		probed := map[waltz.Partition]error{}
		for _, r := range together {
			err := probeLog(ctx, c, r.partitions(c), every, probed)
			if ctx.Err() != nil {
				return
			}
			wasSilent := r.logSilent.Swap(err != nil)
			if err != nil && !wasSilent {
				log.Warn("the log does not answer", "sink", r.Name(), "error", err)
			}
		}
	}
}

// probeLog returns an error if one of some partitions does not answer in time. It asks only those that
// are not in probed, and adds them.
func probeLog(ctx context.Context, c *waltz.Client, set partset.Set, timeout time.Duration, probed map[waltz.Partition]error) error {
	for _, p := range set {
		err, known := probed[p]
		if !known {
			asking, cancel := context.WithTimeout(ctx, timeout)
			_, err = c.HighWaterMark(asking, p)
			cancel()
			probed[p] = err
		}
		if err != nil {
			return err
		}
	}
	return nil
}
