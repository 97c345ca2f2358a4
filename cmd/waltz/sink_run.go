package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/safeurl"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

func newSinkRun() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run FILE|FOLDER...",
		Short: "Keep the tables of sinks up to date",
		Long: `Keep the tables of sinks up to date, until the process is stopped. The tables are
created if they don't exist. For a folder, all its .yaml files are run.

You can stop or kill the process at any time, and start it again: the tables stay exact.
Any number of processes may run the same file. A process with other rules and the same
version is refused.`,
		Example: `  waltz sink run balances.yaml
  waltz sink run reports/ --metrics-listen 127.0.0.1:9090`,
		Args: cobra.MinimumNArgs(1),
		RunE: runSinkRun,
	}
	sinkFlags(cmd, true)
	cmd.Flags().String("metrics-listen", "", "address of Prometheus metrics at /metrics and of health at /healthz, host:port (default: none)")
	config.Check(cmd.Flag("metrics-listen"), orEmpty(checkListen))
	config.AddFlags(cmd.Flags())
	return cmd
}

func newSinkRebuild() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebuild FILE",
		Short: "Build the tables of a new version beside the old ones",
		Long: `Build the tables of a new version beside the old ones, and end when they have everything
that is in the log. Readers see the old tables until you promote the new ones:
  waltz sink rebuild balances.yaml && waltz sink promote balances.yaml

If the command is stopped, the next one goes on where it was.`,
		Example: "  waltz sink rebuild balances.yaml",
		Args:    cobra.ExactArgs(1),
		RunE:    runSinkRebuild,
	}
	sinkFlags(cmd, true)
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
		in, err := filepath.Glob(filepath.Join(arg, "*.yaml"))
		if err != nil || len(in) == 0 {
			return nil, errors.Join(err, fmt.Errorf("%s has no .yaml files", arg))
		}
		files = append(files, in...)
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
	var all []*sinks.Sink
	for _, file := range files {
		s, err := loadSink(cmd, file)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(all, func(o *sinks.Sink) bool { return o.Name() == s.Name() && o.DB() == s.DB() }); i >= 0 {
			return fmt.Errorf("%s and %s are both the sink %s", files[i], file, s.Name())
		}
		all = append(all, s)
	}
	l, err := listenMetrics(cmd)
	if err != nil {
		return err
	}
	running := make([]*runningSink, len(all))
	for i, s := range all {
		running[i] = &runningSink{Sink: s}
	}
	err = runSinks(cmd, running, l, log)
	if cmd.Context().Err() != nil && errors.Is(err, context.Canceled) {
		return nil // it was stopped while it was still connecting
	}
	return err
}

// runningSink is a sink that this process runs. Until its tables exist, it has no view.
type runningSink struct {
	*sinks.Sink
	view   atomic.Pointer[sinks.View]
	failed atomic.Pointer[error] // why it has ended, or nil
}

// Status implements [metrics.View].
func (r *runningSink) Status() []applier.PartitionStatus {
	if v := r.view.Load(); v != nil {
		return (*v).Status()
	}
	return nil
}

// sinkPages returns /metrics, and /healthz, which fails if a sink needs somebody. A sink that is
// only behind is healthy.
func sinkPages(all []*runningSink) *http.ServeMux {
	views := make([]metrics.View, len(all))
	for i, r := range all {
		views[i] = r
	}
	return pages(func() error { return healthySinks(all) }, metrics.New(views...), foldMetrics(all))
}

// foldMetrics shows how much writing the sinks save by folding the changes of a row.
func foldMetrics(all []*runningSink) prometheus.Collector {
	made := prometheus.NewDesc("waltz_sink_changes_total", "Changes of rows that the rules have made.", []string{"view"}, nil)
	folded := prometheus.NewDesc("waltz_sink_folded_rows_total", "Rows into which these changes were folded before they were written.", []string{"view"}, nil)
	return prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		for _, r := range all {
			changes, rows := r.Folds()
			to <- prometheus.MustNewConstMetric(made, prometheus.CounterValue, float64(changes), r.Name())
			to <- prometheus.MustNewConstMetric(folded, prometheus.CounterValue, float64(rows), r.Name())
		}
	})
}

func healthySinks(all []*runningSink) error {
	var wrong []error
	for _, r := range all {
		if err := r.failed.Load(); err != nil {
			wrong = append(wrong, fmt.Errorf("sink %s has ended; the log of this process says why", r.Name()))
			continue
		}
		for _, p := range r.Status() {
			if p.NeedsSomebody() {
				wrong = append(wrong, fmt.Errorf("sink %s, partition %d: %s, %s %s", r.Name(), p.Partition, p.State, p.Fault.Code, p.Fault.Text))
			}
		}
	}
	return errors.Join(wrong...)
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
			failed[i] = r.Run(cmd.Context(), logs[r.Log()], applier.Options{Logger: log}, func(v sinks.View) { r.view.Store(&v) })
			if failed[i] != nil && len(all) > 1 {
				r.failed.Store(&failed[i])
				log.Error("sink has stopped, the others go on", "sink", r.Name(), "error", failed[i])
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

func runSinkRebuild(cmd *cobra.Command, args []string) error {
	s, err := loadSink(cmd, args[0])
	if err != nil {
		return err
	}
	c, err := reachSink(cmd, s)
	if err != nil {
		return err
	}
	out, err := rebuild(cmd, s, c)
	if err = errors.Join(err, c.Close()); err != nil {
		return err
	}
	return printObject(cmd, out)
}

type rebuildResult struct {
	Sink         string  `json:"sink"`
	Version      int     `json:"version"`
	Transactions int64   `json:"transactions"`
	Seconds      float64 `json:"seconds"`
}

// rebuild applies everything that is in the log now.
func rebuild(cmd *cobra.Command, s *sinks.Sink, c *waltz.Client) (out rebuildResult, err error) {
	log, err := logger(cmd)
	if err != nil {
		return out, err
	}
	v, err := s.Open(cmd.Context(), c, applier.Options{Logger: log})
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	ends := make([]waltz.ID, c.Partitions())
	var total, begin int64
	for p := range ends {
		if ends[p], err = c.HighWaterMark(cmd.Context(), waltz.Partition(p)); err != nil {
			return out, err
		}
		total += int64(ends[p]) + 1
	}
	begin = applied(v)
	ctx, stop := context.WithCancel(cmd.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	reached := make(chan struct{})
	go func() {
		defer close(reached)
		for p, end := range ends {
			if v.WaitFor(ctx, waltz.Partition(p), end) != nil {
				<-ctx.Done() // Run has ended, and returns the reason
			}
		}
	}()
	start, tick := time.Now(), time.NewTicker(500*time.Millisecond)
	defer tick.Stop()
	for done := false; !done; {
		select {
		case <-reached:
			done = true
		case err := <-ended:
			return out, errors.Join(err, context.Cause(cmd.Context()))
		case <-tick.C:
			showRebuild(cmd.ErrOrStderr(), begin, applied(v), total, time.Since(start))
		}
	}
	stop()
	if empty, err := s.Empty(cmd.Context()); err == nil && empty && total > 0 {
		log.Warn("the tables are empty: if you expected rows, look at headers, when and start in the file, and at waltz dead list", "sink", s.Name())
	}
	out = rebuildResult{s.Name(), s.Version(), applied(v) - begin, time.Since(start).Seconds()}
	return out, errors.Join(<-ended, context.Cause(cmd.Context()))
}

// applied returns how many transactions a view has, in all partitions.
func applied(v sinks.View) (n int64) {
	for _, p := range v.Status() {
		n += int64(p.HighWaterMark) + 1
	}
	return n
}

// showRebuild shows the progress in one line, if somebody is looking.
func showRebuild(w io.Writer, begin, now, total int64, took time.Duration) {
	w, is := terminalOf(w)
	if !is {
		return
	}
	rate := float64(now-begin) / took.Seconds()
	left := "?"
	if rate > 0 {
		left = time.Duration(float64(total-now) / rate * float64(time.Second)).Round(time.Second).String()
	}
	fmt.Fprintf(w, "\r\033[K%d of %d transactions, %.0f a second, %s left", now, total, rate, left)
	if now >= total {
		fmt.Fprintln(w)
	}
}
