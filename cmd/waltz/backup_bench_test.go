//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
)

// BenchmarkBackup compares backup and restore with waltz bench read, and appends with and without a
// following backup. Each command is a process of its own, and its start counts.
//
//	go test ./cmd/waltz -run '^$' -bench Backup -benchtime 1x
//
// It starts waltz dev with 4 partitions, unless WALTZ_BENCH_LOG has the address of a log. It restores into
// a folder. WALTZ_BENCH_DURATION is the time of each of the six runs of appends; default 4s.
func BenchmarkBackup(b *testing.B) {
	dir, log, duration := b.TempDir(), os.Getenv("WALTZ_BENCH_LOG"), os.Getenv("WALTZ_BENCH_DURATION")
	if log == "" {
		log = benchLog(b, dir)
	}
	if duration == "" {
		duration = "4s"
	}
	appends := func() float64 {
		return timed(b, "bench", "append", "--log", log, "--inflight", "256", "--duration", duration, "--disk", dir).TxPerSec
	}
	for round := 0; b.Loop(); round++ {
		at := func(name string) string { return filepath.Join(dir, fmt.Sprint(name, round)) }
		var alone, followed, lag float64
		for range 3 { // in turns, so that a change of the machine's speed hits both
			alone += appends()
			timed(b, "backup", "run", "--log", log, "--to", at("followed"))
			stop := benchFollow(b, log, at("followed"))
			followed += appends()
			lag = max(lag, stop())
		}
		read := timed(b, "bench", "read", "--log", log)
		backup := timed(b, "backup", "run", "--log", log, "--to", at("backup"))
		restore := timed(b, "restore", "--from", at("backup"), "--dir", at("restored"))
		require.Equal(b, backup.Transactions, restore.Transactions)
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(backup.Bytes/1e6, "log-MB")
		b.ReportMetric(read.RecordsPerSec, "read-tx/s")
		b.ReportMetric(backup.Transactions/backup.seconds/read.RecordsPerSec, "backup/read")
		b.ReportMetric(restore.Transactions/restore.seconds/read.RecordsPerSec, "restore/read")
		b.ReportMetric(backup.residentMB, "backup-RSS-MB")
		b.ReportMetric(restore.residentMB, "restore-RSS-MB")
		b.ReportMetric(alone/3, "appends/s")
		b.ReportMetric(followed/alone, "followed/alone")
		b.ReportMetric(lag, "lag-max-s")
	}
}

type timedRun struct {
	TxPerSec            float64 `json:"tx_per_sec"`
	RecordsPerSec       float64 `json:"records_per_sec"`
	Transactions        float64 `json:"transactions"`
	Bytes               float64 `json:"bytes"`
	seconds, residentMB float64
}

func timed(b *testing.B, args ...string) (r timedRun) {
	cmd, err := built.command(append(args, "--output", "json")...)
	require.NoError(b, err)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	began := time.Now()
	out, err := cmd.Output()
	r.seconds = time.Since(began).Seconds()
	require.NoError(b, err, stderr.String())
	require.NoError(b, json.Unmarshal(out, &r))
	if usage, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		r.residentMB = float64(usage.Maxrss) / 1e3
	}
	return r
}

// benchProcess starts waltz with a free address as its last argument.
func benchProcess(b *testing.B, args ...string) (child *process.Child, address string) {
	ports, err := process.FreePorts(1)
	require.NoError(b, err)
	address = process.Address(ports[0])
	cmd, err := built.command(append(args, address)...)
	require.NoError(b, err)
	child, err = process.Start(cmd, process.Options{Log: filepath.Join(b.TempDir(), "log"), Orphan: syscall.SIGKILL})
	require.NoError(b, err)
	b.Cleanup(func() { child.Kill() })
	return child, address
}

func benchLog(b *testing.B, dir string) string {
	_, address := benchProcess(b, "dev", "--dir", filepath.Join(dir, "log"), "--partitions", "4", "--listen")
	return "waltz://" + address
}

// benchFollow starts a following backup. stop returns the highest lag that its metric has shown.
func benchFollow(b *testing.B, log, to string) (stop func() float64) {
	child, metrics := benchProcess(b, "backup", "run", "--log", log, "--to", to, "--follow", "--metrics-listen")
	highest := make(chan float64, 1)
	go func() {
		var lag, most float64
		scrape := time.NewTicker(170 * time.Millisecond)
		defer scrape.Stop()
		for counts := false; child.Alive(); <-scrape.C {
			page, _ := getPage(b.Context(), "http://"+metrics+"/metrics")
			_, rest, _ := strings.Cut(string(page), "\nwaltz_backup_lag_seconds ")
			value, _, _ := strings.Cut(rest, "\n")
			lag, _ = strconv.ParseFloat(value, 64)
			// Until its first object, the lag is the age of the backup before it.
			if counts = counts || !strings.Contains(string(page), "\nwaltz_backup_written_objects_total 0\n") && lag > 0; counts {
				most = max(most, lag)
			}
		}
		highest <- most
	}()
	return func() float64 {
		require.NoError(b, child.Stop(b.Context(), syscall.SIGTERM))
		return <-highest
	}
}
