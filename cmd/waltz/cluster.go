package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

func newCluster() *command {
	return newGroup(&cobra.Command{
		Use:   "cluster",
		Short: "Create a cluster, see its state, and change its storage nodes and replicas",
		Long: `Create a cluster, see its state, and change its storage nodes and replicas.

Name the cluster by its metadata in ZooKeeper (--zk), or by one of its servers (--server).
Metadata in a folder belongs to the running server. So name that server, or, if none runs,
the folder (--metadata). --log and the variable WALTZ_LOG take the address that clients
use: zk://... or waltz://.... A log in PostgreSQL has no cluster: see waltz status.

If ZooKeeper wants a user, set the environment variable WALTZ_ZK_AUTH to user:password.`,
		Example: `  waltz cluster create --zk 10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181 --partitions 16 --storage s1=10.0.0.1:7272/rack1 --storage s2=10.0.0.2:7272/rack2 --storage s3=10.0.0.3:7272/rack3
  waltz cluster status --zk 10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181`,
	}, newClusterCreate(), newClusterStatus(), newClusterCanStop(), newClusterVerify(), newClusterStorage(), newClusterMove(), newClusterPrefer(), newClusterForget(), newClusterRebalance(),
		newClusterRetention(), newClusterRecover(), newClusterUpdate(), newClusterRebuild())
}

// operatorFlags are the flags of every command that looks at the cluster or changes it.
func operatorFlags(cmd *command) { operatorFlagsFor(cmd, 30*time.Second) }

// operatorFlagsFor is operatorFlags for a command that may take longer.
func operatorFlagsFor(cmd *command, timeout time.Duration) {
	f := cmd.Flags()
	f.StringVar(&cmd.server, "server", "", "a server of the cluster, host:port")
	metadataFlags(cmd, "the cluster's metadata; a folder only if no server runs")
	clusterLogFlag(cmd)
	f.DurationVar(&cmd.timeout, "timeout", timeout, "how long the command may take")
	tlsFlags(cmd)
}

// operatorArgs returns the flag with which cmd names its cluster, for commands in messages.
// [sameTLS] has the flags of TLS.
func operatorArgs(cmd *invocation) string {
	if cmd.server != "" {
		return "--server " + safeurl.Show(cmd.server)
	}
	return metadataArgs(metadataAddress(cmd))
}

// clusterCommand returns a command of waltz cluster for the cluster that cmd names.
func clusterCommand(cmd *invocation, name string) string {
	return "waltz cluster " + name + " " + operatorArgs(cmd) + sameTLS(cmd)
}

// operate runs f with the operator that --server or --metadata names.
func operate(ctx context.Context, cmd *invocation, f func(context.Context, admin.Operator) error) (err error) {
	server, address := cmd.server, metadataAddress(cmd)
	if (server == "") == (address == "") || address != "" && needMetadata(cmd) != nil {
		return usagef("%s needs --server, --zk or --metadata; see %[1]s --help", cmd.path)
	}
	id, err := identity(cmd)
	if err != nil {
		return err
	}
	defer func() { err = errorWithTLS(cmd, err) }()
	ctx, cancel := cmd.withTimeout(ctx)
	defer cancel()
	if server != "" {
		return operateServer(ctx, strings.TrimPrefix(server, "waltz://"), id, sameTLS(cmd), f)
	}
	m, err := openMetadata(cmd, noCluster(cmd))
	if _, locked := errors.AsType[*local.LockedError](err); locked {
		return fmt.Errorf("%w: if that is the cluster's server, name the server instead, with --server host:port", err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	c, err := findSoon(ctx, cmd, m)
	if errors.Is(err, metadata.ErrNotFound) {
		return noCluster(cmd)
	}
	if err != nil {
		return err
	}
	d, err := storageclient.NewDirectory(ctx, m, storageclient.Options{ClusterKey: c.Key, Credentials: id.Credentials(), Logger: cmd.logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	o := &admin.Cluster{Metadata: m, Storages: d, Logger: cmd.logger, OpenArchive: openArchiveAsOperator}
	if isShared(address) {
		o.Servers = &adminrpc.Servers{ClusterKey: c.Key, Credentials: id.Credentials()}
	}
	return f(ctx, admin.WithTLS(o, sameTLS(cmd)))
}

// findMax is how long a command without --timeout waits for the metadata's first answer. The address
// may be wrong, and the operator should hear that soon.
const findMax = 5 * time.Second

// findSoon reads the cluster's identity.
func findSoon(ctx context.Context, cmd *invocation, m metadata.Store) (metadata.Cluster, error) {
	if !cmd.given("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, findMax, fmt.Errorf("gave up after %s; --timeout gives it more time", findMax))
		defer cancel()
	}
	c, err := metadata.LoadCluster(ctx, m)
	if err != nil && ctx.Err() != nil && isShared(metadataAddress(cmd)) {
		err = fmt.Errorf("%w. A running server tells what it knows without ZooKeeper: waltz cluster status --server host:port%s", err, sameTLS(cmd))
	}
	return c, err
}

// operateServer runs f with a server of the cluster.
func operateServer(ctx context.Context, addr string, id *secure.Identity, tlsFlags string, f func(context.Context, admin.Operator) error) error {
	if err := checkAddress("server", addr); err != nil {
		return err
	}
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(id.Credentials()), wire.WithAwaitDeadline(), version.Announce())
	if err != nil {
		return usagef("--server %s: %w", addr, err)
	}
	defer func() { _ = conn.Close() }()
	err = f(ctx, admin.WithTLS(adminrpc.NewClient(conn), tlsFlags))
	if cause := secure.Cause(err); cause != nil {
		return fmt.Errorf("server %s: %w", addr, cause)
	}
	switch status.Code(err) {
	case codes.Unimplemented:
		return fmt.Errorf("no server of a cluster answers at %s: it is a storage node, or a log in one process such as waltz dev. "+
			"For the health of such a log, run: waltz status --log waltz://%[1]s%[2]s", addr, tlsFlags)
	case codes.Unavailable:
		return fmt.Errorf("no server of a cluster answers at %s: %w", addr, err)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && !errors.Is(err, context.Cause(ctx)) {
		return fmt.Errorf("server %s: %w (%w)", addr, err, context.Cause(ctx))
	}
	return err
}

func noCluster(cmd *invocation) error {
	address := metadataAddress(cmd)
	return fmt.Errorf("there is no cluster in %s. If there was one, and its storages still have the log, don't create another: "+
		"waltz cluster rebuild-metadata %s --storage name=host:port\nOtherwise, to create one: waltz cluster create %[2]s --storage name=host:port",
		safeurl.Show(address), metadataArgs(address)+sameTLS(cmd))
}

// outOfTime reports whether --timeout may have spoiled the last call of a command that waits. Calls give up a
// moment early (see [admin.EndEarly]), so in the last second it waits for ctx to end.
func outOfTime(ctx context.Context) bool {
	if end, limited := ctx.Deadline(); limited && time.Until(end) < time.Second {
		<-ctx.Done()
	}
	return ctx.Err() != nil
}

// names joins names of storages for a table. It returns "-" if there are none.
func names(storages []string) string { return orDash(strings.Join(storages, ",")) }

// neededPartition reads --partition, which must be given.
func neededPartition(text string) (txn.Partition, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		return 0, usagef("--partition %q: want a number, from 0", text)
	}
	return txn.Partition(n), nil
}
