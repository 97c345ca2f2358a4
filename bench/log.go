package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/logbench"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// load is one case: the number of concurrent appends, and of locks in each of them.
type load struct{ inflight, locks int }

const startMax = 30 * time.Second

// onCluster calls do with a new log: waltz dev, or a server with its storages.
func (o options) onCluster(ctx context.Context, partitions int, do func(*localcluster.Cluster) error) error {
	if _, err := os.Stat(o.waltz); err != nil {
		return fmt.Errorf("%w: make build makes it", err)
	}
	layout := localcluster.Dev
	if o.storages > 0 {
		layout = localcluster.OneServer
	}
	return bench.WithFolder(o.dir, func(dir string) error {
		c, err := localcluster.New(localcluster.Options{Dir: dir, Waltz: o.waltz, Layout: layout, Storages: o.storages, Partitions: partitions, Temporary: true})
		if err != nil {
			return err
		}
		if err = start(ctx, c); err == nil {
			err = do(c)
		}
		return errors.Join(err, c.Stop())
	})
}

// start starts the processes that are not running.
func start(ctx context.Context, c *localcluster.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	return c.Start(ctx)
}

// measureLogs runs every case. It starts a new log for each round and each number of partitions.
func (o options) measureLogs(ctx context.Context, stdout, stderr io.Writer) error {
	p := &printer{out: stdout, bench: o.format == "bench", details: o.details}
	counts := []int{o.partitions}
	if o.partitions == 0 {
		counts = []int{1, 64}
	}
	for _, partitions := range slices.Repeat(counts, o.count) {
		err := o.onCluster(ctx, partitions, func(c *localcluster.Cluster) error { return o.measureLog(ctx, c, partitions, p, stderr) })
		if err != nil {
			return err
		}
	}
	return p.flush()
}

func (o options) measureLog(ctx context.Context, c *localcluster.Cluster, partitions int, p *printer, stderr io.Writer) error {
	// The client is the binary, too, so that -waltz measures all of another build.
	waltzBench := func(figures any, args ...string) error {
		cmd := exec.CommandContext(ctx, c.Servers[0].Program, slices.Concat([]string{"bench"}, args, []string{"--log", c.Address, "--output", "json", "--log-level", "error"})...)
		cmd.Stderr = stderr
		out, err := cmd.Output()
		if err != nil {
			return fmt.Errorf("waltz bench %s: %w", strings.Join(args, " "), err)
		}
		return json.Unmarshal(out, figures)
	}
	loads := []load{{1, 1}, {64, 1}, {256, 1}, {1024, 1}}
	if o.storages > 0 {
		loads = append(loads, load{48, 2})
	}
	args := []string{"append", "--size", fmt.Sprint(o.size), "--duration", o.duration.String(), "--disk", o.dir}
	if runtime.GOOS == "linux" { // elsewhere, waltz says that it measures only its own CPU time
		for _, s := range c.Storages {
			args = append(args, "--cpu-of", s.Name+"="+s.Address)
		}
	}
	for _, l := range loads {
		var f logbench.AppendFigures
		if err := waltzBench(&f, append(args, "--inflight", fmt.Sprint(l.inflight), "--locks", fmt.Sprint(l.locks))...); err != nil {
			return err
		}
		p.append(l, partitions, f)
	}
	var f logbench.ReadFigures
	if err := waltzBench(&f, "read"); err != nil {
		return err
	}
	p.read(partitions, f)
	return nil
}
