package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

func newSinkRun() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run FILE|FOLDER...",
		Short: "Keep the tables of sinks up to date",
		Long: `Keep the tables of sinks up to date, until the process is stopped. The tables are
created if they don't exist. For a folder, all its .yaml files are run. A sink waits for a
log or a database that is down, and the other sinks continue meanwhile.

You can stop or kill the process at any time, and start it again: the tables stay exact.
Any number of processes may run the same file. A process with other rules and the same
version is refused. After waltz sink rebuild --replace, it reads its file again, and
continues with the new tables. One process can run several versions of a sink, or a sink
for several databases. Then their metrics also have the labels version and db.

For a file with source.postgres, it also copies the tables that the views read, and
follows their changes. If the source is not set up for that, it prints the SQL for an
administrator and exits. The source keeps a replication slot until you run waltz source
remove.`,
		Example: `  waltz sink run balances.yaml
  waltz sink run reports/ --metrics-listen 127.0.0.1:9090`,
		Args: cobra.MinimumNArgs(1),
		RunE: runSinkRun,
	}
	sinkFlags(cmd, true)
	postgresFlag(cmd)
	partitionSetFlag(cmd)
	cmd.Flags().String("metrics-listen", "", "address of Prometheus metrics at /metrics and of health at /healthz, host:port (default: none)")
	config.Check(cmd.Flag("metrics-listen"), orEmpty(checkListen))
	pprofFlag(cmd)
	config.AddFlags(cmd.Flags())
	return cmd
}

// sinkFiles returns the files, and those in the folders.
func sinkFiles(args []string) ([]string, error) {
	var files []string
	for _, arg := range args {
		if err := checkSinkFile(arg); err != nil {
			return nil, err
		}
		info, err := os.Stat(arg)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, arg)
			continue
		}
		in, err := fs.Glob(os.DirFS(arg), "*.yaml") // the folder's name is no pattern
		if err != nil || len(in) == 0 {
			return nil, errors.Join(err, fmt.Errorf("%s has no .yaml files", arg))
		}
		for _, name := range in {
			files = append(files, filepath.Join(arg, name))
		}
	}
	return files, nil
}

func runSinkRun(cmd *cobra.Command, args []string) error {
	files, err := sinkFiles(args)
	if err != nil {
		return err
	}
	log, err := logger(cmd)
	if err != nil {
		return err
	}
	running, err := loadRunning(cmd, files)
	if err != nil {
		return err
	}
	l, err := listenMetrics(cmd)
	if err != nil {
		return err
	}
	err = runSinks(cmd, running, l, log)
	if stoppedBy(cmd.Context(), err) {
		return nil // it was stopped while it was still connecting
	}
	return err
}

// loadRunning loads the sinks that one process is to run.
func loadRunning(cmd *cobra.Command, files []string) ([]*runningSink, error) {
	labels := func(r *runningSink) map[string]string {
		return map[string]string{"version": strconv.Itoa(r.Version()), "db": safeurl.Show(r.DB())}
	}
	var all []*runningSink
	for _, file := range files {
		s, err := loadSink(cmd, file)
		if err != nil {
			return nil, err
		}
		r := &runningSink{Sink: s, load: func() (*sinks.Sink, error) { return loadSink(cmd, file) }}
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
	return all, nil
}

// runningSink is a sink that this process runs. Until its tables exist, it has no view.
type runningSink struct {
	*sinks.Sink
	labels map[string]string // tell it from other sinks with its name; nil if there are none
	view   atomic.Pointer[sinks.View]
	failed atomic.Pointer[error] // why it has ended, or nil

	load     func() (*sinks.Sink, error) // reads the file again
	reloaded atomic.Pointer[sinks.Sink]  // nil until its tables are replaced

	connected atomic.Bool // its log has answered once
	logSilent atomic.Bool // a partition of its log has not answered the last probe
}

// String returns the name, and more if another sink has the same.
func (r *runningSink) String() string {
	if r.labels == nil {
		return r.Name()
	}
	return fmt.Sprintf("%s (version %d in %s)", r.Name(), r.Version(), r.labels["db"])
}

// Status implements [metrics.View].
func (r *runningSink) Status() []applier.PartitionStatus {
	if v := r.view.Load(); v != nil {
		return (*v).Status()
	}
	return nil
}

// up reports whether the sink has started, has not ended, and reaches its log.
func (r *runningSink) up() bool {
	return r.view.Load() != nil && r.failed.Load() == nil && !r.logSilent.Load()
}

// runSinks runs sinks until the process is stopped, or all of them have ended. Sinks don't wait for
// the log or the database of another sink. A log that refuses the connection for good ends them all.
func runSinks(cmd *cobra.Command, all []*runningSink, l net.Listener, log *slog.Logger) error {
	if l != nil {
		defer serveHTTP(l, sinkPages(all))()
	}
	byLog := map[string][]*runningSink{}
	for _, r := range all {
		byLog[r.Log()] = append(byLog[r.Log()], r)
	}
	logs, ctx := errgroup.WithContext(cmd.Context())
	closed := make(chan error, len(byLog)) // not returned to the group, which would end other sinks
	for _, together := range byLog {
		logs.Go(func() error {
			c, err := dialToRun(ctx, cmd, sinksOf(together)...)
			if err != nil {
				return err
			}
			err = runOnLog(ctx, c, together, log, len(all) > 1)
			closed <- errors.Join(err, c.Close())
			return nil
		})
	}
	failed := []error{logs.Wait()}
	close(closed)
	for err := range closed {
		failed = append(failed, err)
	}
	for _, r := range all {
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

	watching, stopWatching := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { watchLog(watching, c, together, logProbeEvery, log) })
	defer watcher.Wait()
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

// run runs the sink until ctx ends or the sink fails. Being stopped while starting is no failure.
func (r *runningSink) run(ctx context.Context, shared applier.Log, c *waltz.Client, log *slog.Logger) error {
	if r.Captured() {
		log.Info("sink begins", "sink", r.Name(), "capture", r.Capture(), "db", safeurl.Show(r.DB()))
	} else {
		log.Info("sink begins", "sink", r.Name(), "version", r.Version(), "db", safeurl.Show(r.DB()))
	}
	if r.labels != nil {
		log = log.With("db", r.labels["db"])
	}
	err := r.Run(ctx, shared, applier.Options{Logger: log}, r.opened)
	for errors.Is(err, sinks.ErrReplaced) {
		err = r.runReplacement(ctx, c, log)
	}
	if stoppedBy(ctx, err) {
		return nil
	}
	if _, wrong := errors.AsType[sinks.Mistakes](err); wrong {
		return fmt.Errorf("sink %s can't be run:\n%w", r.Name(), err)
	}
	return err
}

// stoppedBy reports whether an error comes from the end of ctx.
func stoppedBy(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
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

// partitions returns the partitions that the sink applies, or all while it has no view.
func (r *runningSink) partitions(c *waltz.Client) (set partset.Set) {
	for _, p := range r.Status() {
		set = append(set, p.Partition)
	}
	return set.In(c.Partitions())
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
