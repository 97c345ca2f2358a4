package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/waltz-log/waltz/internal/bench/measure"
	"github.com/waltz-log/waltz/internal/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

func newBench() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "bench",
		Short:   "Measure a log and appliers",
		Example: "  waltz bench append --log waltz://127.0.0.1:7171 --inflight 256 --duration 10s",
	}
	asGroup(cmd)
	cmd.AddCommand(newBenchAppend(), newBenchRead(), newBenchApply(), newBenchSink())
	return cmd
}

// cpuMeter adds up the CPU time of this process and of the server, if the server is a
// process on this machine. A process that has ended in the meantime is left out.
type cpuMeter struct {
	server int // process ID; 0 if the server is part of this process or can't be measured
	of     cpuMeters
}

// newCPUMeter finds the process of the server at an address. An embedded server is part
// of this process.
func newCPUMeter(addr string, stderr io.Writer) *cpuMeter {
	m := &cpuMeter{}
	servers, ok := strings.CutPrefix(strings.ToLower(addr), "waltz://")
	if !ok {
		return m
	}
	servers, _, _ = strings.Cut(servers, "?")
	first, _, several := strings.Cut(servers, ",")
	pid, err := measure.Listener(first)
	if err != nil || several {
		fmt.Fprintln(stderr, "the CPU figures are without the servers: they can be measured only if there is one, on this machine")
		return m
	}
	if pid != os.Getpid() {
		m.server = pid
	}
	return m
}

func (m *cpuMeter) begin() {
	m.of = metersOf(m.server)
	m.of.begin()
}

func (m *cpuMeter) used() (all time.Duration) {
	for _, cpu := range m.of.used() {
		all += cpu
	}
	return all
}

// cpuMeters measure several processes of this machine separately.
type cpuMeters []processMeter

type processMeter struct {
	name  string
	pid   int // 0 for this process
	start time.Duration
}

// checkCPUOf checks the values of --cpu-of, a list of name=host:port.
func checkCPUOf(list []string) error {
	for _, entry := range list {
		_, addr, _ := strings.Cut(entry, "=")
		if checkAddress("cpu-of", addr) != nil {
			return usagef("--cpu-of %q: want name=host:port", safeurl.Show(entry))
		}
	}
	return nil
}

// newCPUMeters returns meters for this process, for the server's process if there is one,
// and for the processes that listen on the addresses of a list of name=host:port.
func newCPUMeters(server int, list []string) (cpuMeters, error) {
	all := metersOf(server)
	for _, entry := range list {
		name, addr, _ := strings.Cut(entry, "=")
		pid, err := measure.Listener(addr)
		if err != nil {
			return nil, fmt.Errorf("--cpu-of %s: %w", entry, err)
		}
		all = append(all, processMeter{name: name, pid: pid})
	}
	return all, nil
}

// metersOf returns meters for this process, and for the server's process if there is one.
func metersOf(server int) cpuMeters {
	all := cpuMeters{{name: "client"}}
	if server != 0 {
		all = append(all, processMeter{name: "server", pid: server})
	}
	return all
}

func (m *processMeter) total() time.Duration {
	if m.pid == 0 {
		return measure.OwnCPU()
	}
	cpu, err := measure.ProcessCPU(m.pid)
	if err != nil {
		return m.start // it has ended
	}
	return cpu
}

func (all cpuMeters) begin() {
	for i := range all {
		all[i].start = all[i].total()
	}
}

func (all cpuMeters) used() map[string]time.Duration {
	used := map[string]time.Duration{}
	for i := range all {
		used[all[i].name] = all[i].total() - all[i].start
	}
	return used
}

// profile writes a CPU profile of this process to a file until stop is called. It does
// nothing if file is empty.
func profile(file string) (stop func() error, err error) {
	if file == "" {
		return func() error { return nil }, nil
	}
	f, err := os.Create(file)
	if err != nil {
		return nil, fmt.Errorf("write a CPU profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(fmt.Errorf("write a CPU profile: %w", err), f.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return f.Close()
	}, nil
}

// progress keeps one line on stderr up to date while a command works. The line must be ASCII, and is
// cut to the width of the terminal. progress prints nothing if stderr is not a terminal.
func progress(ctx context.Context, stderr io.Writer, line func() string) (stop func()) {
	f, ok := stderr.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				text := line()
				if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
					text = text[:min(len(text), width-1)] // a line that wraps can't be drawn again
				}
				fmt.Fprintf(stderr, "\r%s\x1b[K", text)
			case <-ctx.Done():
				fmt.Fprint(stderr, "\r\x1b[K")
				return
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

const (
	latencyMax     = 10 * time.Minute
	latencyDigits  = 3
	latencyShards  = 64 // number of histograms; workers share them, so that more workers need no more memory
	histogramFloor = time.Microsecond
)

// latencies collects times from many workers.
type latencies struct {
	shards []latencyShard
}

type latencyShard struct {
	mu sync.Mutex
	h  *hdrhistogram.Histogram
	_  [40]byte // puts the locks of two shards on different cache lines
}

func newLatencies(workers int) *latencies {
	l := &latencies{shards: make([]latencyShard, max(1, min(workers, latencyShards)))}
	for i := range l.shards {
		l.shards[i].h = newHistogram()
	}
	return l
}

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, int64(latencyMax/histogramFloor), latencyDigits)
}

func (l *latencies) record(worker int, d time.Duration) {
	s := &l.shards[worker%len(l.shards)]
	s.mu.Lock()
	// A time outside the range counts as the nearest end of the range.
	_ = s.h.RecordValue(min(max(int64(d/histogramFloor), 1), int64(latencyMax/histogramFloor)))
	s.mu.Unlock()
}

// ms returns latencies in milliseconds, one for each quantile from 0 to 100.
func (l *latencies) ms(quantiles ...float64) []float64 {
	all := newHistogram()
	for i := range l.shards {
		l.shards[i].mu.Lock()
		all.Merge(l.shards[i].h)
		l.shards[i].mu.Unlock()
	}
	out := make([]float64, len(quantiles))
	for i, q := range quantiles {
		out[i] = millis(time.Duration(all.ValueAtQuantile(q)) * histogramFloor)
	}
	return out
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// benchPartitions returns how many partitions to use: n, or all if n is 0. It fails if
// the log has fewer than n.
func benchPartitions(c *waltz.Client, n int) (int, error) {
	switch {
	case n == 0:
		return c.Partitions(), nil
	case n > c.Partitions():
		return 0, fmt.Errorf("--partitions %d: the log has %d", n, c.Partitions())
	}
	return n, nil
}
