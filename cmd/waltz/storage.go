package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

func newStorage() *command {
	return newGroup(&cobra.Command{
		Use:   "storage",
		Short: "Run storage nodes, and work on the replicas that they keep",
		Example: `  waltz storage run --dir /var/lib/waltz/s1 --name s1 --listen 10.0.0.1:7272 --tls-ca ca.pem --tls-cert storage.pem --tls-key storage.key
  waltz storage list --storage 10.0.0.1:7272`,
	}, newStorageRun(), newStorageList(), newStorageInspect(), newStorageCreate(), newStorageRemove(), newStorageAvailability(),
		newStorageReset(), newStorageChecksum(), newStorageScrub(), newStorageRepair())
}

// storageFlags are the flags of every command that talks to one storage.
func storageFlags(cmd *command) {
	cmd.Flags().StringVar(&cmd.storage, "storage", "", "address of the storage node, host:port")
	cmd.Flags().DurationVar(&cmd.timeout, "timeout", 10*time.Second, "how long to wait for the storage node to answer")
	need(cmd, "storage")
	tlsFlags(cmd)
}

// onStorage connects to the storage that the flags name, calls do, and closes the
// connection.
func onStorage(ctx context.Context, cmd *invocation, do func(context.Context, *storageclient.Client) error) (err error) {
	if err := checkAddress("storage", cmd.storage); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cmd.timeout)
	defer cancel()
	c, err := dialStorage(ctx, cmd, cmd.storage)
	if err != nil {
		return inTime(ctx, err, cmd.timeout)
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	return inTime(ctx, do(ctx, c), cmd.timeout)
}

// inTime adds --timeout to an error that was caused by it.
func inTime(ctx context.Context, err error, timeout time.Duration) error {
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%w (--timeout is %s)", err, timeout)
	}
	return err
}

// checkAddress returns an error if addr is not host:port.
func checkAddress(flag, addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || n == 0 || safeurl.Show(addr) != addr {
		return usagef("--%s %q: want host:port", flag, safeurl.Show(addr))
	}
	return nil
}

// replicaFlags are the flags of every command about one replica. --partition is
// required, because some of these commands delete data.
func replicaFlags(cmd *command) {
	storageFlags(cmd)
	partitionFlag(cmd)
	need(cmd, "partition")
}

// dialStorage connects to a storage of any cluster.
func dialStorage(ctx context.Context, cmd *invocation, addr string) (*storageclient.Client, error) {
	id, err := identity(cmd)
	if err != nil {
		return nil, err
	}
	o := storageclient.Options{Address: addr, Credentials: id.Credentials()}
	who, err := storageclient.Identify(ctx, o)
	if err != nil {
		return nil, err
	}
	if o.ClusterKey = who.ClusterKey; o.ClusterKey == "" {
		return nil, errors.New("the storage at " + addr + " belongs to no cluster yet, so it has no replicas")
	}
	return storageclient.New(o)
}

// damageRow is one damaged range, as the commands print it.
type damageRow struct {
	Partition int32  `json:"partition"`
	First     txn.ID `json:"first"`
	Last      txn.ID `json:"last"`
	File      string `json:"file"`
	Offset    int64  `json:"offset"`
	Reason    string `json:"reason"`
}

func (d damageRow) String() string {
	return fmt.Sprintf("partition %d from %d to %d: %s at %d: %s", d.Partition, d.First, d.Last, d.File, d.Offset, d.Reason)
}

func damageRows(all []storagewire.Damage) []damageRow {
	rows := []damageRow{}
	for _, d := range all {
		rows = append(rows, damageRow{int32(d.Partition), d.First, d.Last, d.File, d.Offset, d.Reason})
	}
	return rows
}
