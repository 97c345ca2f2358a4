package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
)

type serverRunFlags struct {
	limitFlags
	create     bool
	partitions int
	storages   []string
	name       string
	advertise  string
}

func newServerRun() *command {
	var flags serverRunFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "run",
		Short: "Serve the partitions of a cluster from its storage nodes",
		Long: `Serve the partitions of a cluster. The records are on the cluster's storage nodes, which
the metadata names. With metadata in ZooKeeper (--zk), several servers share the
partitions, and take over from each other. Only one server at a time can use metadata in a
folder.

When the server's partitions are open, the command prints one line on stdout, with its
address. For this, a majority of each partition's storage nodes must answer. The server
logs which ones it waits for.

With --create, the command creates the cluster if there is none. It has --partitions
partitions, and each of them has a replica on every storage node of --storages. To choose
fewer replicas, use waltz cluster create.

If the cluster has an archive (waltz cluster retention), the server reads it. For S3, it
needs credentials, as waltz backup run does.

SIGTERM and SIGINT stop the process. It gives its partitions to the other servers,
answers the requests that it has accepted, and ends with exit code 0.`,
		Example: `  waltz server run --metadata file:///var/lib/waltz/metadata --listen 10.0.0.1:7171 --tls-ca ca.pem --tls-cert server.pem --tls-key server.key
  waltz server run --zk 10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181 --listen 10.0.0.1:7171 --tls-ca ca.pem --tls-cert server.pem --tls-key server.key
  waltz server run --metadata file:///var/tmp/m --create --partitions 4 --storages s1=127.0.0.1:7272,s2=127.0.0.1:7273,s3=127.0.0.1:7274`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	metadataFlags(cmd, "the cluster's metadata")
	f.BoolVar(&flags.create, "create", false, "create the cluster if there is none")
	f.IntVar(&flags.partitions, "partitions", 1, "number of partitions of a new cluster; an existing one must have this number")
	f.StringSliceVar(&flags.storages, "storages", nil, "storage nodes of a new cluster, name=host:port,...")
	f.StringVar(&flags.name, "name", "", "with ZooKeeper: name of this server (default: from its address); with metadata in a folder: name of the cluster that --create creates (default: waltz)")
	f.StringVar(&flags.advertise, "advertise", "", "host:port at which clients and other servers reach this one (default: where it listens)")
	listenFlags(cmd, "127.0.0.1:7171")
	flags.addLimitFlags(cmd)
	procsFlag(cmd)
	config.Check(f.Lookup("advertise"), orEmpty(checkListen))
	return cmd
}

// serverReady is what server run prints.
type serverReady struct {
	Address    string `json:"address"`
	Partitions int    `json:"partitions"`
	ClusterKey string `json:"cluster_key"`
	Metadata   string `json:"metadata"`
	Metrics    string `json:"metrics,omitempty"`
	Damaged    []int  `json:"damaged_partitions,omitempty"` // partitions that stay closed
}

func (flags *serverRunFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	if err := limitProcs(cmd); err != nil {
		return err
	}
	id, err := identity(cmd)
	if err != nil {
		return err
	}
	if err := needMetadata(cmd); err != nil {
		return err
	}
	founding, missing := flags.foundingFromFlags(cmd)
	m, err := openMetadata(cmd, missing)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	c, err := flags.findCluster(ctx, cmd, m, founding, missing)
	if err != nil {
		return err
	}
	storages, err := storageclient.NewDirectory(ctx, m, storageclient.Options{ClusterKey: c.Key, CreateReplicas: true, Credentials: id.Credentials(), Logger: cmd.logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, storages.Close()) }()
	l, err := listenGRPC(ctx, cmd)
	if err != nil {
		return err
	}
	o := server.Options{
		ClusterKey: c.Key, ClusterName: c.Name, Partitions: c.Partitions, Metadata: m, Find: find(storages), Credentials: id.Credentials(), Logger: cmd.logger,
		OpenArchive: s3.Open,
	}
	if isShared(metadataAddress(cmd)) {
		o.Name, o.Address = flags.nameAndAddress(l.Addr())
		if err := (metadata.Server{Name: o.Name, Address: o.Address}).Check(); err != nil {
			return errors.Join(usagef("%w; set --name and --advertise", err), l.Close())
		}
	}
	flags.setLimits(&o)
	s, err := server.New(o)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	operator := newServerOperator(cmd, s, c, m, storages, id)
	defer operator.close()
	return serveCluster(ctx, cmd, l, id, s, operator, c)
}

// nameAndAddress returns the server's name in the cluster, and the address at which clients and
// the other servers reach it.
func (flags *serverRunFlags) nameAndAddress(listens net.Addr) (name, address string) {
	address = flags.advertise
	if address == "" {
		address = listens.String()
		if host, port, err := net.SplitHostPort(address); err == nil && net.ParseIP(host).IsUnspecified() {
			if self, err := os.Hostname(); err == nil {
				address = net.JoinHostPort(self, port)
			}
		}
	}
	return cmp.Or(flags.name, nameOfAddress(address)), address
}

// nameOfAddress returns a name for a server that has none. If the address is too long for that, a
// hash stands for its end.
func nameOfAddress(address string) string {
	const nameMax, hashBytes = 64, 6
	name := strings.Trim(strings.NewReplacer(":", "-", "[", "", "]", "", "%", "-").Replace(address), "-")
	if len(name) <= nameMax {
		return name
	}
	hash := sha256.Sum256([]byte(address))
	return fmt.Sprintf("%s-%x", name[:nameMax-1-2*hashBytes], hash[:hashBytes])
}

// serveCluster serves until the process is told to stop, or until serving fails.
func serveCluster(ctx context.Context, cmd *invocation, l net.Listener, id *secure.Identity, s *server.Server, o *serverOperator, c metadata.Cluster) (err error) {
	g, err := newGRPC(cmd, id, s.GRPCOptions())
	if err != nil {
		return errors.Join(err, l.Close())
	}
	s.Register(g)
	adminrpc.Register(g, o)
	p := serveGRPC(l, g)
	defer p.stop()
	s.Start()
	defer func() { err = errors.Join(err, drain(ctx, cmd, s.Stop)) }()
	metrics, stop, err := serveMetrics(ctx, cmd, s.Healthy, append(slices.Concat(tlsMetrics(id), g.guard.Collectors(), o.metrics), s.Collector())...)
	if err != nil {
		return err
	}
	defer stop()
	ready := serverReady{
		Address: "waltz://" + p.addr.String(), Partitions: c.Partitions, ClusterKey: c.Key,
		Metadata: safeurl.Show(metadataAddress(cmd)), Metrics: metrics,
	}
	if err := awaitReady(ctx, cmd, s, &ready); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-p.failed:
		return err
	}
}

// awaitReady waits until all partitions are open, except damaged ones, and prints the
// line that says so.
func awaitReady(ctx context.Context, cmd *invocation, s *server.Server, r *serverReady) error {
	err := s.Ready(ctx)
	if d, ok := errors.AsType[*server.DamagedError](err); ok {
		r.Damaged = xslices.Integers[int](d.Partitions)
		err = nil
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the process was told to stop, which is not an error
	}
	if err != nil {
		return err
	}
	if cmd.wantsJSON() {
		return printObject(cmd, *r)
	}
	closed := ""
	if len(r.Damaged) > 0 {
		closed = fmt.Sprintf("; closed because of damage: partitions %v", r.Damaged)
	}
	_, err = fmt.Fprintf(cmd.stdout, "serving %s: %s of the cluster in %s%s\n", r.Address, counted(r.Partitions, "partition"), r.Metadata, closed)
	return err
}

// findCluster reads the cluster's identity from its metadata. If there is no cluster, it
// creates one, or returns missing if that is set.
func (flags *serverRunFlags) findCluster(ctx context.Context, cmd *invocation, m metadata.Store, founding admin.Founding, missing error) (metadata.Cluster, error) {
	c, err := metadata.LoadCluster(ctx, m)
	if err == nil && cmd.given("partitions") && flags.partitions != c.Partitions {
		return c, fmt.Errorf("the cluster has %s, not %d: the number can't be changed; leave out --partitions", counted(c.Partitions, "partition"), flags.partitions)
	}
	if !errors.Is(err, metadata.ErrNotFound) {
		return c, err
	}
	if missing != nil {
		return c, missing
	}
	c, _, err = admin.Found(ctx, m, founding)
	return c, err
}

// foundingFromFlags returns the cluster that --create creates if there is none. Its
// partitions have replicas on all storages. The error says why it can't be created.
func (flags *serverRunFlags) foundingFromFlags(cmd *invocation) (f admin.Founding, err error) {
	if !flags.create {
		return f, noCluster(cmd)
	}
	if len(flags.storages) == 0 {
		return f, usagef("--create needs --storages name=host:port,...")
	}
	f.Partitions = flags.partitions
	if f.Storages, err = parseStorages(flags.storages); err != nil {
		return f, err
	}
	f.Name, f.Replicas = "waltz", len(flags.storages)
	if name := flags.name; name != "" && !isShared(metadataAddress(cmd)) {
		f.Name = name // a server that is alone needs no name of its own
	}
	if err := f.Check(); err != nil {
		return f, usagef("%w", err)
	}
	return f, nil
}

// find returns the function with which a server finds its storages.
func find(d *storageclient.Directory) server.FindFunc {
	return func(storage string) (server.Storage, bool) {
		c, ok := d.Find(storage)
		return c, ok
	}
}
