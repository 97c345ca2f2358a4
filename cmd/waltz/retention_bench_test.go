//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/waltz"
)

// BenchmarkRetentionGrowth fills a cluster that keeps 64 MiB with n and then 10 n transactions. Each
// time, it measures a storage node's folder, replaces its disk, and restores the archive with --adopt.
//
//	go test ./cmd/waltz -run '^$' -bench Retention -benchtime 1x
func BenchmarkRetentionGrowth(b *testing.B) {
	const n = 250_000
	for b.Loop() {
		dir := b.TempDir()
		archive := filepath.Join(dir, "archive")
		program, err := built.command()
		require.NoError(b, err)
		c, err := localcluster.New(localcluster.Options{
			Dir: dir, Waltz: program.Path, Partitions: 4, Servers: 3, Storages: 3, Replicas: 3, Retention: "64MiB", Archive: archive, Temporary: true,
		})
		require.NoError(b, err)
		require.NoError(b, c.Start(b.Context()))
		awaitHealthy(b, c)
		node := filepath.Join(dir, c.Storages[0].Name)
		had := 0
		for _, size := range []int{n, 10 * n} {
			log := "waltz://" + c.Servers[0].Address
			benchFill(b, log, size-had)
			had = size
			awaitTrimmed(b, 64<<20, c.ZooKeeper.Address)
			name := fmt.Sprint("-", size/n, "n")
			b.ReportMetric(folderMiB(b, node), "disk-MiB"+name)
			b.ReportMetric(folderMiB(b, filepath.Join(node, "partitions")), "segments-MiB"+name)
			b.ReportMetric(medianOf(5, func() float64 { return replaceDisk(b, c, node) }), "replace-s"+name)
			b.ReportMetric(medianOf(5, func() float64 {
				return timed(b, "restore", "--from", archive, "--adopt", "--until", "complete", "--dir", b.TempDir()).seconds
			}), "adopt-s"+name)
		}
		b.ReportMetric(0, "ns/op")
		require.NoError(b, c.Stop())
	}
}

// BenchmarkRetentionAppends compares waltz dev with and without an archive, in turns.
//
// With an archive, each byte is written twice more, to a small object and to a pack, and is read back by the
// backup and by the server. In a profile, packing takes 14% of the CPU time, writing small objects 6%, and the
// server's check 8%.
func BenchmarkRetentionAppends(b *testing.B) {
	appends := func(flags ...string) float64 {
		dir := b.TempDir()
		child, log := benchDev(b, dir, flags...)
		rate := timed(b, "bench", "append", "--log", log, "--inflight", "256", "--warmup", "3s", "--duration", "10s", "--disk", dir).TxPerSec
		require.NoError(b, child.Stop(b.Context(), syscall.SIGKILL))
		require.NoError(b, os.RemoveAll(dir))
		return rate
	}
	for b.Loop() {
		var plain, archived, discarded float64
		for range 3 {
			plain += appends()
			archived += appends("--retention", "256MiB", "--archive", b.TempDir())
			discarded += appends("--retention", "256MiB")
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(plain/3, "appends/s")
		b.ReportMetric(archived/plain, "archived/plain")
		b.ReportMetric(discarded/plain, "discarded/plain")
	}
}

// BenchmarkRetentionReads compares reading a whole log from its storage node and from its archive,
// and how long a new transaction takes to reach a follower meanwhile.
func BenchmarkRetentionReads(b *testing.B) {
	_, hot := benchDev(b, b.TempDir())
	_, cold := benchDev(b, b.TempDir(), "--retention", "64MiB", "--archive", b.TempDir())
	benchFill(b, hot, 2_000_000)
	benchFill(b, cold, 2_000_000)
	type bounds struct {
		Starts []int64 `json:"local_starts"`
	}
	awaitJSON(b, func(r bounds) bool { return len(r.Starts) > 0 && slices.Min(r.Starts) > 450_000 }, "log", "hwm", "--log", cold)
	rate := func(log string) float64 { return timed(b, "bench", "read", "--log", log).RecordsPerSec }
	for b.Loop() {
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(medianOf(5, func() float64 { return rate(cold) / rate(hot) }), "cold/hot")
		b.ReportMetric(rate(cold), "cold-tx/s")
		b.ReportMetric(medianOf(3, func() float64 { return followerDelay(b, hot) }), "follow-p99-ms-hot")
		b.ReportMetric(medianOf(3, func() float64 { return followerDelay(b, cold) }), "follow-p99-ms-cold")
	}
}

func benchDev(b *testing.B, dir string, flags ...string) (*process.Child, string) {
	child, address := benchProcess(b, slices.Concat([]string{"dev", "--dir", filepath.Join(dir, "log"), "--partitions", "4"}, flags, []string{"--listen"})...)
	timed(b, "bench", "read", "--log", "waltz://"+address) // it waits for the log
	return child, "waltz://" + address
}

func medianOf(n int, measure func() float64) float64 {
	var all []float64
	for range n {
		all = append(all, measure())
	}
	slices.Sort(all)
	return all[n/2]
}

// benchFill appends transactions of 512 bytes, in batches.
func benchFill(b *testing.B, log string, count int) {
	client, err := waltz.Dial(b.Context(), log, waltz.Options{})
	require.NoError(b, err)
	defer func() { require.NoError(b, client.Close()) }()
	var g errgroup.Group
	for p := range waltz.Partition(client.Partitions()) {
		g.Go(func() error {
			if _, err := client.HighWaterMark(b.Context(), p); err != nil { // it waits until the partition is open
				return err
			}
			batch := slices.Repeat([]waltz.Transaction{{Data: make([]byte, 512)}}, 500)
			for range count / client.Partitions() / len(batch) {
				if _, err := client.AppendBatch(b.Context(), p, batch); err != nil {
					return err
				}
			}
			return nil
		})
	}
	require.NoError(b, g.Wait())
}

// awaitJSON runs a command until its output fulfils a condition.
func awaitJSON[T any](b *testing.B, met func(T) bool, args ...string) {
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	require.NoError(b, process.Until(ctx, nil, func(context.Context) error {
		cmd, err := built.command(append(args, "--output", "json")...)
		require.NoError(b, err)
		out, _ := cmd.Output() // an exit code only says that something is unavailable
		var result T
		if json.Unmarshal(out, &result) != nil || !met(result) {
			return fmt.Errorf("not yet: %s", out)
		}
		return nil
	}))
}

// awaitTrimmed waits until no partition has more than its share and a pack.
func awaitTrimmed(b *testing.B, retention int64, zk string) {
	type partition struct{ Bytes int64 }
	awaitJSON(b, func(r struct{ Partitions []partition }) bool {
		return !slices.ContainsFunc(r.Partitions, func(p partition) bool { return p.Bytes > retention/int64(len(r.Partitions))*3/2 })
	}, "cluster", "retention", "--zk", zk)
}

func folderMiB(b *testing.B, dir string) (sum float64) {
	require.NoError(b, filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := e.Info(); err == nil { // else it was just trimmed
			sum += float64(info.Size()) / (1 << 20)
		}
		return nil
	}))
	return sum
}

func awaitHealthy(b *testing.B, c *localcluster.Cluster) {
	awaitJSON(b, func(s admin.Status) bool {
		return len(s.States) > 0 && !slices.ContainsFunc(s.States, func(p admin.PartitionState) bool { return p.Health != admin.OK })
	}, "cluster", "status", "--zk", c.ZooKeeper.Address)
}

// replaceDisk returns the seconds from the start of an empty storage node until all its replicas count.
func replaceDisk(b *testing.B, c *localcluster.Cluster, dir string) float64 {
	_, err := c.Storages[0].Kill(b.Context())
	require.NoError(b, err)
	require.NoError(b, os.RemoveAll(dir))
	began := time.Now()
	require.NoError(b, c.Storages[0].Start())
	awaitHealthy(b, c)
	return time.Since(began).Seconds()
}

// followerDelay appends one transaction after the other while the whole log is read. It returns the
// 99th percentile of the milliseconds until a subscriber has one.
func followerDelay(b *testing.B, log string) float64 {
	ctx := b.Context()
	client, err := waltz.Dial(ctx, log, waltz.Options{})
	require.NoError(b, err)
	defer func() { require.NoError(b, client.Close()) }()
	mark, err := client.HighWaterMark(ctx, 0)
	require.NoError(b, err)
	feed, err := client.Subscribe(ctx, waltz.SubscribeOptions{From: mark + 1})
	require.NoError(b, err)
	defer func() { require.NoError(b, feed.Close()) }()
	cmd, err := built.command("bench", "read", "--log", log)
	require.NoError(b, err)
	reader, err := process.Start(cmd, process.Options{Log: filepath.Join(b.TempDir(), "read"), Orphan: syscall.SIGKILL})
	require.NoError(b, err)
	var delays []float64
	for reader.Alive() {
		began := time.Now()
		_, err := client.Append(ctx, 0, waltz.Transaction{})
		require.NoError(b, err)
		_, err = feed.Next(ctx, 1)
		require.NoError(b, err)
		delays = append(delays, time.Since(began).Seconds()*1000)
	}
	slices.Sort(delays)
	return delays[len(delays)*99/100]
}
