package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
)

// Operate returns the operator's interface to the cluster. The first call adds the
// storages to the metadata, each in a group of its own. The operator asks the front
// server about partitions, and has its own links to the storages.
func (c *Cluster) Operate() *admin.Cluster {
	c.t.Helper()
	if c.operator != nil {
		return c.operator
	}
	ways := map[string]*Link{}
	for _, s := range c.Storages {
		_, err := metadata.SaveStorage(c.t.Context(), c.Meta, metadata.Storage{Name: s.Name, Address: s.Name + ":1"}, metadata.Absent)
		require.NoError(c.t, err)
		l := newLink()
		if s.Running() {
			l.lead(s.net)
		}
		s.links = append(s.links, l)
		ways[s.Name] = l
	}
	_, err := metadata.SaveReplication(c.t.Context(), c.Meta, metadata.Replication{Replicas: len(c.M(0).Target)}, metadata.Absent)
	require.NoError(c.t, err)
	d, err := storageclient.NewDirectory(c.t.Context(), c.Meta, storageclient.Options{
		ClusterKey: c.o.key(), Logger: c.o.Logger,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			name, _, _ := net.SplitHostPort(addr)
			if ways[name] == nil {
				return nil, fmt.Errorf("no storage %s", name)
			}
			return ways[name].Dial(ctx, addr)
		},
	})
	require.NoError(c.t, err)
	c.t.Cleanup(func() { require.NoError(c.t, d.Close()) })
	c.operator = &admin.Cluster{Metadata: c.Meta, Storages: d, Leaders: frontLeaders{c}, Logger: c.o.Logger}
	return c.operator
}

type frontLeaders struct{ c *Cluster }

func (f frontLeaders) Leaders(ctx context.Context) ([]admin.ServerStatus, map[txn.Partition]*admin.Leader, error) {
	s := f.c.Front()
	if s == nil {
		return nil, nil, nil
	}
	return s.Leaders(ctx)
}

// sourceFor returns a function that reads a partition's records for a repair. It reads
// from any storage except one.
func (c *Cluster) sourceFor(without *Storage, p txn.Partition) func(context.Context, txn.ID, txn.ID) (record.Frame, error) {
	return func(ctx context.Context, first, last txn.ID) (record.Frame, error) {
		err := errNoSource
		for _, s := range c.Storages {
			client, ok := c.Operate().Storages.Find(s.Name)
			if s == without || !ok {
				continue
			}
			f, failed := client.Read(ctx, p, first, last, 1<<20)
			if failed == nil {
				return f, nil
			}
			err = errors.Join(err, failed)
		}
		return nil, err
	}
}
