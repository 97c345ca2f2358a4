//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/waltz"
)

// retained is a partition in the result of cluster retention.
type retained struct {
	LocalStart int    `json:"local_start"`
	WaitsFor   string `json:"trim_waits_for"`
}

// awaitRetention waits until the state of partition 0 is as wanted, and returns it.
func awaitRetention(t *testing.T, now *release, c *localcluster.Cluster, want func(retained) bool) (p retained) {
	t.Helper()
	require.NoError(t, process.Until(patient(t), nil, func(context.Context) error {
		out, err := try(t.Context(), now.waltz(t), "cluster", "retention", "--server", c.Servers[0].Address, "-o", "json")
		if err != nil {
			return err
		}
		if p = decode[struct{ Partitions []retained }](t, out).Partitions[0]; !want(p) {
			return errors.New(out)
		}
		return nil
	}))
	return p
}

// exceedRetention appends 40 transactions to partition 0, which is more than a log of 2 MiB keeps.
func exceedRetention(t *testing.T, log string) {
	t.Helper()
	client, err := waltz.Dial(patient(t), log, waltz.Options{})
	require.NoError(t, err)
	defer client.Close()
	for n := range 40 {
		data := fmt.Append(nil, n, strings.Repeat("x", 64<<10))
		_, err := client.Append(patient(t), 0, waltz.Transaction{Data: data})
		require.NoError(t, err)
	}
}

// awaitTrim waits until a storage node has deleted the first transaction of partition 0.
func awaitTrim(t *testing.T, r *release, storage *localcluster.Process) {
	t.Helper()
	require.NoError(t, process.Until(patient(t), nil, func(ctx context.Context) error {
		_, err := try(ctx, r.waltz(t), "storage", "checksum", "--storage", storage.Address, "--partition", "0", "--from", "0", "--to", "0")
		if err == nil || !strings.Contains(err.Error(), "trimmed") {
			return errors.Join(errors.New(storage.Name+" has not trimmed yet"), err)
		}
		return nil
	}))
}

// A release trims a log, and is killed. The checkout reads the beginning from its archive, and
// continues to archive and to trim.
func TestTrimmedLog(t *testing.T) {
	eachLayout(t, checkTrimmedLog, func(t *testing.T, old, now *release, layout localcluster.Layout) {
		c := newCluster(t, old, layout)
		c.Servers = c.Servers[:1]
		require.NoError(t, c.Start(patient(t)))
		archive := filepath.Join(t.TempDir(), "archive")
		run(t, old.waltz(t), "cluster", "retention", "--server", c.Servers[0].Address, "--retention", "2MiB", "--archive", archive)
		pay(t, old, c.Address, 0)
		pay(t, old, c.Address, 1)
		exceedRetention(t, "waltz://"+c.Servers[0].Address)
		stored := records(t, old, c.Address)
		run(t, old.waltz(t), "backup", "run", "--log", c.Address, "--to", archive)
		for _, p := range c.Storages {
			awaitTrim(t, old, p)
		}
		killAndStart(t, c, now)

		require.True(t, slices.Equal(stored, records(t, now, c.Address)), "the checkout reads other transactions")
		_, err := try(patient(t), now.waltz(t), "log", "append", "--log", c.Address, "--write", "account:0", "--hwm", "-1", "late")
		require.ErrorContains(t, err, "high-water mark is stale", "the lock is below the local start")
		exceedRetention(t, "waltz://"+c.Servers[0].Address)
		stored = records(t, now, c.Address)
		require.Equal(t, 40, report(t, now, "backup", "run", "--log", c.Address, "--to", archive).Added)
		awaitRetention(t, now, c, func(r retained) bool { return r.LocalStart > 40 })
		require.True(t, slices.Equal(stored, records(t, now, c.Address)), "the archive has other transactions")
		awaitAgreement(t, now, c)
	})
}

// A log without an archive keeps its end, and still refuses to read what a release has discarded.
func TestTrimmedLogWithoutArchive(t *testing.T) {
	eachBaseline(t, checkTrimmedLog, func(t *testing.T, old, now *release) {
		dir := t.TempDir()
		server, log := startLog(t, old, dir, "--retention", "2MiB")
		read := func(r *release, id string) (string, error) {
			return try(patient(t), r.waltz(t), "log", "read", "--log", log, "--partition", "0", "--from", id, "--to", id, "-o", "json")
		}
		transaction := func(r *release, id string) record {
			out, err := read(r, id)
			require.NoError(t, err)
			return decode[struct{ Transactions []record }](t, out).Transactions[0]
		}
		awaitDiscard := func(r *release, id string) {
			server.until(t, func(context.Context) error {
				if _, err := read(r, id); err == nil || !strings.Contains(err.Error(), "discarded") {
					return errors.Join(errors.New("the log still has transaction "+id), err)
				}
				return nil
			})
		}
		exceedRetention(t, log)
		awaitDiscard(old, "0")
		last := transaction(old, "39")
		server.stop(t)

		server, log = startLog(t, now, dir)
		_, err := read(now, "0")
		require.ErrorContains(t, err, "discarded")
		require.Equal(t, last, transaction(now, "39"))
		exceedRetention(t, log)
		awaitDiscard(now, "39")
	})
}

// Trimming waits for the processes of the last release without retention. Afterwards they refuse
// the data by name, and that release's clients still read the whole log.
func TestRetention(t *testing.T) {
	t.Parallel()
	old, now := find(t, thirdRelease), find(t, checkout)
	c := newCluster(t, now, localcluster.WithZooKeeper)
	c.Servers = c.Servers[:2]
	late := map[string]*localcluster.Process{"upgrade-waltz-to-serve-or-operate-it": c.Servers[1], "newer format": c.Storages[2]}
	for _, p := range late {
		p.Program = old.waltz(t)
	}
	require.NoError(t, c.Start(patient(t)))
	archive := filepath.Join(t.TempDir(), "archive")
	run(t, now.waltz(t), "cluster", "retention", "--server", c.Servers[0].Address, "--retention", "2MiB", "--archive", archive)

	exceedRetention(t, "waltz://"+c.Servers[0].Address)
	pay(t, now, c.Address, 1)
	stored := records(t, old, c.Address)
	start(t, now.waltz(t), "backup", "run", "--log", c.Address, "--to", archive, "--follow")

	for _, p := range []*localcluster.Process{c.Servers[1], c.Storages[2]} {
		waiting := awaitRetention(t, now, c, func(r retained) bool { return strings.Contains(r.WaitsFor, " "+p.Name) })
		require.Contains(t, waiting.WaitsFor, "must run a release that can trim")
		require.Zero(t, waiting.LocalStart)
		require.NoError(t, c.Restart(patient(t), p.Name, now.waltz(t)))
	}
	awaitRetention(t, now, c, func(r retained) bool { return r.LocalStart > 0 })
	require.True(t, slices.Equal(stored, records(t, old, c.Address)), "the old client reads other transactions")

	awaitTrim(t, now, c.Storages[2])
	for refusal, p := range late {
		_, err := p.Kill(patient(t))
		require.NoError(t, err)
		p.Program = old.waltz(t)
		require.NoError(t, p.Start())
		require.NoError(t, process.Until(patient(t), nil, func(context.Context) error {
			if _, running := p.Pid(); running || !strings.Contains(p.LastWords(), refusal) {
				return fmt.Errorf("%s has not refused: %s", p.Name, p.LastWords())
			}
			return nil
		}))
	}
}
