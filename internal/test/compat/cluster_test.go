package compat

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/metadata/zk"
)

// cluster is a cluster with three storages in the folder of a fixture. The fixture's system has its metadata.
type cluster struct {
	*localcluster.Cluster
	f *fixture
}

// planCluster plans a cluster on free ports. It starts nothing.
func (f *fixture) planCluster(servers int) cluster {
	o := localcluster.Options{
		Dir: f.path("cluster"), Layout: localcluster.OneServer, Temporary: true,
		Storages: 3, Servers: servers, Replicas: 3, Partitions: partitions,
	}
	if f.system == "zookeeper" {
		testrun.NeedsServer(f.t, "ZooKeeper")
		o.Layout = localcluster.WithZooKeeper
	}
	o.Waltz = f.runs.waltz(f.t)

	c, err := localcluster.New(o)
	require.NoError(f.t, err)
	f.t.Cleanup(func() {
		for _, p := range c.All() {
			_, err := p.Kill(context.Background())
			require.NoError(f.t, err)
			if f.t.Failed() {
				f.t.Log(p.LastWords())
			}
		}
	})

	var addresses []string
	for _, p := range c.Servers {
		addresses = append(addresses, p.Address)
	}
	f.log = "waltz://" + strings.Join(addresses, ",")
	return cluster{c, f}
}

// start starts the cluster, and waits until it is well.
func (c cluster) start() admin.Status {
	c.f.t.Helper()
	require.NoError(c.f.t, c.Start(patient(c.f.t)))
	return c.awaitHealth()
}

// places returns the folder and the addresses that the metadata may name.
func (c cluster) places() []string {
	places := []string{c.f.dir}
	for _, p := range slices.Concat(c.Storages, c.Servers) {
		places = append(places, p.Address)
	}
	return places
}

// kill kills all processes, and leaves only their data.
func (c cluster) kill() {
	t := c.f.t
	for _, p := range slices.Concat(c.Servers, c.All()) {
		_, err := p.Kill(patient(t))
		require.NoError(t, err)
	}

	for _, pattern := range []string{"*.log", "*.pid", "*.cfg", "cluster.json"} {
		files, err := filepath.Glob(filepath.Join(c.f.path("cluster"), pattern))
		require.NoError(t, err)
		for _, file := range files {
			require.NoError(t, os.Remove(file))
		}
	}
	c.f.note("places", c.places())
}

// storedCluster plans the cluster of a fixture. Its metadata gets the new folder and ports instead of the writer's.
func (f *fixture) storedCluster() cluster {
	c := f.planCluster(1)
	var pairs []string
	for i, place := range noted[[]string](f, "places") {
		pairs = append(pairs, place, c.places()[i])
	}

	store, err := c.openMetadata()
	require.NoError(f.t, err)
	defer store.Close()
	for _, key := range []string{metadata.StoragesKey, metadata.ServersKey, metadata.RetentionKey} {
		replaceIn(f.t, store, key, strings.NewReplacer(pairs...))
	}
	return c
}

func (c cluster) openMetadata() (metadata.Store, error) {
	t := c.f.t
	if c.ZooKeeper == nil {
		return local.Open(local.Options{Dir: c.f.path("cluster/metadata")})
	}

	require.NoError(t, c.ZooKeeper.Start())
	require.NoError(t, c.AwaitZooKeeper(patient(t)))
	o, err := zk.Parse(c.Address)
	require.NoError(t, err)
	return zk.Open(o)
}

// replaceIn replaces texts in the value of a key, and in those of all keys below it. A key may be missing, or may vanish
// with the session of a killed server.
func replaceIn(t *testing.T, store metadata.Store, key string, r *strings.Replacer) {
	ctx := patient(t)
	value, version, err := store.Get(ctx, key)
	if replaced := r.Replace(string(value)); replaced != string(value) {
		_, err = store.Set(ctx, key, []byte(replaced), version)
	}
	if !errors.Is(err, metadata.ErrNotFound) && !errors.Is(err, metadata.ErrVersion) {
		require.NoError(t, err, key)
	}

	names, err := store.List(ctx, key)
	require.NoError(t, err)
	for _, name := range names {
		replaceIn(t, store, path.Join(key, name), r)
	}
}

// command returns the arguments of a subcommand of waltz cluster.
func (c cluster) command(args ...string) []string {
	return slices.Concat([]string{"cluster"}, args, []string{"--server", c.Servers[0].Address})
}

// awaitHealth waits until the cluster's status says that all is well, and returns that status.
func (c cluster) awaitHealth() (s admin.Status) {
	c.f.t.Helper()
	await(c.f.t, func(context.Context) error {
		out, err := c.f.tryWaltz(c.command("status", "-o", "json")...)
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
	})
	return s
}

// awaitAgreement waits until all replicas have caught up, and are equal.
func (c cluster) awaitAgreement() {
	c.f.t.Helper()
	await(c.f.t, func(context.Context) error {
		_, err := c.f.tryWaltz(c.command("verify")...)
		return err
	})
}

// With metadata in a folder, --name is that of the new cluster.
func TestNameOfACluster(t *testing.T) {
	t.Parallel()
	c := newFixture(t, "folder", checkout).planCluster(1)
	c.Servers[0].Args = append(c.Servers[0].Args, "--name", "orders")
	require.Equal(t, "orders", c.start().ClusterName)
}
