//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/rpc/version"
)

// awaitHealth waits until a release's cluster status says that all is well, and returns that status.
func awaitHealth(t *testing.T, r *release, c *localcluster.Cluster) (s admin.Status) {
	t.Helper()
	waltz := r.waltz(t)
	require.NoError(t, process.Until(patient(t), nil, func(ctx context.Context) error {
		out, err := try(ctx, waltz, "cluster", "status", "--server", c.Servers[0].Address, "-o", "json")
		if s = (admin.Status{}); err == nil {
			err = json.Unmarshal([]byte(out), &s)
		}
		for _, p := range s.States {
			// A replica that has just come back is "ok" before its session has taken it in again.
			if p.Health != admin.OK || slices.ContainsFunc(p.Replicas, func(r admin.Replica) bool { return r.Installed != p.Opened }) {
				return errors.New(out)
			}
		}
		if c.ZooKeeper != nil && (len(s.Servers) < len(c.Servers) || slices.ContainsFunc(s.Servers, func(s admin.ServerStatus) bool { return s.Problem != "" })) {
			return errors.Join(err, errors.New(out))
		}
		return err
	}))
	return s
}

// killAndStart kills all servers and storages, and starts those of a release.
func killAndStart(t *testing.T, c *localcluster.Cluster, r *release) {
	t.Helper()
	for _, p := range slices.Concat(c.Servers, c.Storages) {
		_, err := p.Kill(patient(t))
		require.NoError(t, err)
		p.Program = r.waltz(t)
	}
	require.NoError(t, c.Start(patient(t)))
}

// All servers and storages are killed, and the checkout starts on their folders and metadata.
func TestClusterData(t *testing.T) {
	eachLayout(t, checkClusterData, func(t *testing.T, old, now *release, layout localcluster.Layout) {
		c := newCluster(t, old, layout)
		require.NoError(t, c.Start(patient(t)))
		b := newBank(t, old, c.Address, newSQLite(t))
		stored, before := records(t, old, c.Address), awaitHealth(t, old, c)
		killAndStart(t, c, now)
		require.Equal(t, before.ClusterKey, awaitHealth(t, now, c).ClusterKey)
		b.goesOn(now, stored)
		awaitAgreement(t, now, c)
	})
}

// A release's programs work with today's cluster.
func TestOldClient(t *testing.T) {
	eachLayout(t, checkOldClient, func(t *testing.T, old, now *release, layout localcluster.Layout) {
		c := newCluster(t, now, layout)
		require.NoError(t, c.Start(patient(t)))
		b := newBank(t, old, c.Address, newSQLite(t))
		b.goesOn(old, records(t, now, c.Address))
		awaitHealth(t, old, c)
		for first, second := range map[*release]*release{old: now, now: old} {
			lock := []string{"log", "append", "--log", c.Address, "--write", first.name + ":1", "--hwm", "0", "data"}
			run(t, first.waltz(t), lock...)
			_, err := try(patient(t), second.waltz(t), lock...)
			require.ErrorContains(t, err, "lock conflict")
		}
	})
}

// A partition is closed for a moment in every restart and takeover. Here it is until the storages start.
func TestOldClientWaitsForAPartition(t *testing.T) {
	eachBaseline(t, checkClosedPartition, func(t *testing.T, old, now *release) {
		c := newCluster(t, now, localcluster.OneServer)
		require.NoError(t, c.Servers[0].Start())
		require.NoError(t, c.Servers[0].Await(patient(t)))
		client := start(t, old.waltz(t), "log", "append", "--log", c.Address, "--hwm", "-1", "--timeout", "5m", "payment")
		client.says(t, "partition 0", 1) // the reason for which it waits
		require.NoError(t, c.Start(patient(t)))
		require.NoError(t, client.Wait(patient(t)))
		require.Equal(t, 1, strings.Count(run(t, now.waltz(t), "log", "read", "--log", c.Address), "payment"))
	})
}

// progress is what the client prints while it works.
const progress = "100 more appends"

// One process after the other is upgraded, under load from clients of both releases. They end with an
// error if a call fails, or if the feed does not have each of their appends exactly once.
func TestRollingUpgrade(t *testing.T) {
	eachLayout(t, checkRollingUpgrade, func(t *testing.T, old, now *release, layout localcluster.Layout) {
		t.Run("storages_first", func(t *testing.T) {
			c := newCluster(t, old, layout)
			rollOut(t, old, now, c, slices.Concat(c.Storages, c.Servers))
		})
		if old.name != firstRelease { // see TestStoragesOfTheFirstRelease
			t.Run("servers_first", func(t *testing.T) {
				c := newCluster(t, old, layout)
				rollOut(t, old, now, c, slices.Concat(c.Servers, c.Storages))
			})
		}
	})
}

func rollOut(t *testing.T, old, now *release, c *localcluster.Cluster, order []*localcluster.Process) {
	require.NoError(t, c.Start(patient(t)))
	awaitHealth(t, old, c)
	for p := range partitions {
		run(t, old.waltz(t), "log", "append", "--log", c.Address, "--partition", fmt.Sprint(p), "first")
	}
	var clients []*daemon
	var addresses []string
	for _, p := range c.Servers {
		addresses = append(addresses, p.Address)
	}
	for _, r := range []*release{old, now} {
		clients = append(clients, start(t, r.application(t, "client"), "waltz://"+strings.Join(addresses, ",")))
	}
	working := func() {
		for _, client := range clients {
			client.says(t, progress, client.said(progress)+2)
		}
	}
	working()
	for _, p := range order {
		require.NoError(t, c.Restart(patient(t), p.Name, now.waltz(t)))
		status := awaitHealth(t, now, c)
		if c.Servers[0].Program == now.waltz(t) { // an old server does not pass versions on
			requireVersions(t, now, c, status)
		}
		working()
	}
	for _, client := range clients {
		client.stop(t)
	}
	awaitAgreement(t, now, c)
}

// awaitAgreement waits until all replicas have caught up, and are equal.
func awaitAgreement(t *testing.T, now *release, c *localcluster.Cluster) {
	t.Helper()
	require.NoError(t, process.Until(patient(t), nil, func(ctx context.Context) error {
		_, err := try(ctx, now.waltz(t), "cluster", "verify", "--server", c.Servers[0].Address)
		return err
	}))
}

// requireVersions checks that a status has the version of each process.
func requireVersions(t *testing.T, now *release, c *localcluster.Cluster, s admin.Status) {
	told := map[string]version.Version{c.Servers[0].Name: s.Server}
	for _, one := range s.Servers {
		told[one.Name] = one.Version
	}
	for _, one := range s.Storages {
		told[one.Name] = one.Version
	}
	for _, p := range slices.Concat(c.Servers, c.Storages) {
		if p.Program == now.waltz(t) {
			require.Equal(t, version.Protocol, told[p.Name].Protocol, p.Name)
			require.NotEmpty(t, told[p.Name].Release, p.Name)
		} else {
			require.Positive(t, told[p.Name].Protocol, p.Name)
		}
	}
}

// They lack a check that today's server relies on. It says so, and serves once they are upgraded.
func TestStoragesOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	old, now := find(t, firstRelease), find(t, checkout)
	c := newCluster(t, old, localcluster.OneServer)
	require.NoError(t, c.Start(patient(t)))
	awaitHealth(t, old, c)
	require.NoError(t, c.Restart(patient(t), c.Servers[0].Name, now.waltz(t)))
	require.NoError(t, process.Until(patient(t), nil, func(ctx context.Context) error {
		out, _ := try(ctx, now.waltz(t), "cluster", "status", "--server", c.Servers[0].Address)
		require.NotContains(t, out, "update-metadata")
		if !strings.Contains(out, "upgrade the storages before the servers") {
			return fmt.Errorf("the status does not name the cause:\n%s", out)
		}
		return nil
	}))
	for _, p := range c.Storages {
		require.NoError(t, c.Restart(patient(t), p.Name, now.waltz(t)))
	}
	awaitHealth(t, now, c)
}
