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
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/safeurl"
	"github.com/waltz-log/waltz/sinks"
)

func newSinkRun() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run FILE|FOLDER...",
		Short: "Keep the tables of sinks up to date",
		Long: `Keep the tables of sinks up to date, until the process is stopped. The tables are
created if they don't exist. For a folder, all its .yaml files are run.

You can stop or kill the process at any time, and start it again: the tables stay exact.
Any number of processes may run the same file. A process with other rules and the same
version is refused. One process can run several versions of a sink, or a sink for
several databases. Then their metrics also have the labels version and db.`,
		Example: `  waltz sink run balances.yaml
  waltz sink run reports/ --metrics-listen 127.0.0.1:9090`,
		Args: cobra.MinimumNArgs(1),
		RunE: runSinkRun,
	}
	sinkFlags(cmd, true)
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
	if cmd.Context().Err() != nil && errors.Is(err, context.Canceled) {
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
		r := &runningSink{Sink: s}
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

// runSinks runs sinks until the process is stopped, or none of them can go on. Those of one log read
// it together.
func runSinks(cmd *cobra.Command, all []*runningSink, l net.Listener, log *slog.Logger) (err error) {
	logs, closeLogs, err := sharedLogs(cmd, all)
	defer func() { err = errors.Join(err, closeLogs()) }()
	if err != nil {
		return errors.Join(err, closeListener(l))
	}
	if l != nil {
		defer serveHTTP(l, sinkPages(all))()
	}
	var running sync.WaitGroup
	failed := make([]error, len(all))
	for i, r := range all {
		running.Go(func() {
			log.Info("sink begins", "sink", r.Name(), "version", r.Version(), "db", safeurl.Show(r.DB()))
			log := log
			if r.labels != nil {
				log = log.With("db", r.labels["db"])
			}
			failed[i] = r.Run(cmd.Context(), logs[r.Log()], applier.Options{Logger: log}, func(v sinks.View) { r.view.Store(&v) })
			if failed[i] != nil && len(all) > 1 {
				r.failed.Store(&failed[i])
				log.Error("sink has stopped, the others go on", "sink", r.Name(), "version", r.Version(), "error", failed[i])
			}
		})
	}
	running.Wait()
	return errors.Join(failed...)
}

// sharedLogs connects to the logs of sinks. Call closeAll in any case.
func sharedLogs(cmd *cobra.Command, all []*runningSink) (logs map[string]sinks.SharedLog, closeAll func() error, err error) {
	var open []func() error
	closeAll = func() error {
		var err error
		for _, c := range slices.Backward(open) {
			err = errors.Join(err, c())
		}
		return err
	}
	logs = map[string]sinks.SharedLog{}
	for _, r := range all {
		if logs[r.Log()] != nil {
			continue
		}
		c, err := dialSink(cmd.Context(), cmd, r.Sink)
		if err != nil {
			return nil, closeAll, err
		}
		var together []*sinks.Sink
		for _, other := range all {
			if other.Log() == r.Log() {
				together = append(together, other.Sink)
			}
		}
		logs[r.Log()] = sinks.Share(c, together...)
		open = append(open, c.Close, logs[r.Log()].Close)
	}
	return logs, closeAll, nil
}
