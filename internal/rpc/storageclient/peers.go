package storageclient

import (
	"context"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/proto/storagepb"
)

// addresses returns the address of each storage, for a server to pass on. It returns nil if the
// directory is nil or not that of a server.
func (d *Directory) addresses() map[string]string {
	if d == nil || !d.o.CreateReplicas {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make(map[string]string, len(d.clients))
	for name, c := range d.clients {
		all[name] = c.o.Address
	}
	return all
}

// InstallAmong is like Install, and also tells the storage the members of the session.
func (c *Client) InstallAmong(ctx context.Context, m session.Install, members []string) error {
	_, err := c.api.Install(c.calling(ctx), &storagepb.InstallRequest{
		Partition: int32(m.Partition), Session: int64(m.Session), Incarnation: uint64(m.Replica.Incarnation), Start: uint64(m.Replica.Start), Last: int64(m.Last),
		Members: members,
	})
	return c.problem(err)
}

// Holdings are the replicas of a storage, and what it knows of its cluster.
type Holdings struct {
	Replicas []ReplicaReport
	Name     string            // as servers call the storage
	Storages map[string]string // address of each storage of the cluster; empty if no server has told it
}

// Holdings is like Replicas, and also returns what the storage knows of its cluster.
func (c *Client) Holdings(ctx context.Context, partitions ...txn.Partition) (Holdings, error) {
	return c.list(ctx, &storagepb.ListReplicasRequest{}, partitions...)
}

// Announcement is the random number with which a command says that it is about to remove or reset
// a replica. 0 stands for none.
type Announcement uint64

// Announce marks a replica as leaving, for a minute, and describes it. It goes on working.
func (c *Client) Announce(ctx context.Context, p txn.Partition, a Announcement) (Holdings, error) {
	return c.list(ctx, &storagepb.ListReplicasRequest{Announce: uint64(a)}, p)
}

// Withdraw undoes Announce.
func (c *Client) Withdraw(ctx context.Context, p txn.Partition, a Announcement) error {
	_, err := c.list(ctx, &storagepb.ListReplicasRequest{Withdraw: uint64(a)}, p)
	return err
}

func (c *Client) list(ctx context.Context, m *storagepb.ListReplicasRequest, partitions ...txn.Partition) (Holdings, error) {
	m.Partitions = xslices.Integers[int32](partitions)
	r, err := c.admin().ListReplicas(c.calling(ctx), m)
	if err != nil {
		return Holdings{}, c.problem(err)
	}
	h := Holdings{Name: r.GetName(), Storages: r.GetStorages()}
	for _, one := range r.GetReplicas() {
		h.Replicas = append(h.Replicas, replicaOf(one))
	}
	return h, nil
}
