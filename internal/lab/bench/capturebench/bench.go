// Package capturebench measures a sink over a captured PostgreSQL database under pgbench's workload, and
// compares it with COPY and with PostgreSQL's own subscriber. The sink is a waltz sink run in a process of its
// own, so its CPU time and memory are those that a user sees.
//
// The first copy needs about 10 µs of CPU for a row. The source has 13% of that, and the target 53%, because it
// looks each key up and then inserts from arrays. Waltz has 34%: half for decoding the rows from its log and
// encoding them for the target, and half for reading the source and storing the log. COPY has no such step
// between, and can't resume.
package capturebench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench"
)

// Options of a benchmark. All must be set.
type Options struct {
	// Source and Target are addresses of superusers of PostgreSQL servers on this machine. The benchmark
	// creates databases there, and drops them.
	Source, Target string
	Program        string // the file of the command waltz
	Dir            string // folder for the temporary log

	Accounts int // rows of the large table, and of the large transaction
	Backlog  int // source transactions in a round
	Rounds   int
	Rate     int           // source transactions per second, while the delay is measured
	Duration time.Duration // of that

	Progress func(string)
}

// Figures are the results.
type Figures struct {
	Copy  CopyFigures  `json:"first_copy"`
	CPU   CPUFigures   `json:"cpu"`
	Delay DelayFigures `json:"delay"`
	Large LargeFigures `json:"large_transaction"`
}

// rig is a source with its two followers. At most one of them runs at a time.
type rig struct {
	Options
	source     *database
	sink       *sink
	subscriber *subscriber
	marker     int64 // the last value that was written into the source's table marker
}

// Run measures everything. It fails if a follower's tables differ from the source's.
func Run(ctx context.Context, o Options) (f Figures, err error) {
	r := &rig{Options: o}
	err = withDatabases(ctx, []string{o.Source, o.Target, o.Target}, func(all []*database) error {
		r.source = all[0]
		r.subscriber = &subscriber{source: r.source, db: all[1]}
		return bench.WithFolder(o.Dir, func(dir string) error {
			r.sink = &sink{program: o.Program, dir: dir, source: r.source, db: all[2]}
			f, err = r.run(ctx)
			ctx, cancel := cleanUp(ctx)
			defer cancel()
			r.sink.kill()
			return errors.Join(err, r.subscriber.drop(ctx))
		})
	})
	return f, err
}

func (r *rig) run(ctx context.Context) (f Figures, err error) {
	r.Progress(fmt.Sprintf("filling the source with %d accounts", r.Accounts))
	if err := createBank(ctx, r.source, r.Accounts); err != nil {
		return f, err
	}
	if f.Copy, err = r.measureCopy(ctx); err != nil {
		return f, fmt.Errorf("measure the first copy: %w", err)
	}
	if f.CPU, err = r.measureCPU(ctx); err != nil {
		return f, fmt.Errorf("measure the CPU time: %w", err)
	}
	if f.Delay, err = r.measureDelay(ctx); err != nil {
		return f, fmt.Errorf("measure the delay: %w", err)
	}
	if f.Large, err = r.measureLarge(ctx); err != nil {
		return f, fmt.Errorf("measure the large transaction: %w", err)
	}
	r.Progress("comparing the views with the source")
	return f, r.sink.check(ctx)
}

// mark raises the marker in one transaction with some statements. A follower that shows the new value has all
// that the source had committed before.
func (r *rig) mark(ctx context.Context, statements string) error {
	r.marker++
	return r.source.exec(ctx, fmt.Sprintf("SET LOCAL synchronous_commit = on; %s; UPDATE marker SET n = %d", statements, r.marker))
}

// cleanUp returns a context for removing things, also after ctx has ended.
func cleanUp(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
}
