package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/storage/host"
)

type storageRunFlags struct {
	options host.Options
	reserve string
}

func newStorageRun() *command {
	var flags storageRunFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "run",
		Short: "Run a storage node, which keeps replicas of partitions in a folder",
		Long: `Run a storage node, which keeps replicas of partitions in a folder. When it is ready, the
command prints one line on stdout, with its address.

A new storage node joins the cluster of the first server that calls it, unless
--cluster-key names a cluster. From then on it refuses servers of other clusters.

With --name, it also refuses servers that look for another storage node. So a mistyped
address can't put two replicas on one disk.

When only --reserve is free on the disk, the storage node refuses appends. It can still be
read and restarted, and its replicas can move to larger disks.

SIGTERM and SIGINT stop the process with exit code 0. If the disk fails, it ends with 1.
Then check the disk, and start the process again.`,
		Example: `  waltz storage run --dir /var/lib/waltz/s1 --name s1 --listen 10.0.0.1:7272 --tls-ca ca.pem --tls-cert storage.pem --tls-key storage.key
  waltz storage run --dir /var/tmp/s1 --metrics-listen 127.0.0.1:7273`,
		Args: cobra.NoArgs,
	})
	f := cmd.Flags()
	f.StringVar(&flags.options.Storage.Dir, "dir", "", "folder of the storage node; it is created if it does not exist")
	f.StringVar(&flags.options.Name, "name", "", "name of the storage node in the cluster (default: any)")
	f.StringVar(&flags.options.Storage.ClusterKey, "cluster-key", "", "key of the cluster that the storage node belongs to (default: that of the folder, or of the first server that calls)")
	f.StringVar(&flags.reserve, "reserve", "", "space that stays free on the disk, such as 1GiB, or 0 for none (default: 256MiB, less on a small disk)")
	listenFlags(cmd, "127.0.0.1:7272")
	procsFlag(cmd)
	need(cmd, "dir")
	return cmd
}

// storageReady is what storage run prints.
type storageReady struct {
	Address    string `json:"address"`
	Name       string `json:"name,omitempty"`
	ClusterKey string `json:"cluster_key,omitempty"` // empty if it belongs to no cluster yet
	Dir        string `json:"dir"`
	Metrics    string `json:"metrics,omitempty"`
}

func (flags *storageRunFlags) run(ctx context.Context, cmd *invocation, _ []string) (err error) {
	o, err := flags.storageOptions(cmd)
	if err != nil {
		return err
	}
	if err := limitProcs(cmd); err != nil {
		return err
	}
	id, err := identity(cmd)
	if err != nil {
		return err
	}
	h, err := host.New(ctx, o)
	if err != nil {
		return err
	}
	server, err := newGRPC(cmd, id, h.GRPCOptions())
	if err != nil {
		return errors.Join(err, h.Stop())
	}
	h.Register(server)
	l, err := listenGRPC(ctx, cmd)
	if err != nil {
		return errors.Join(err, h.Stop())
	}
	p := serveGRPC(l, server)
	defer p.stop() // after the host has stopped, so that servers still hear the reason
	defer func() {
		if stopped := h.Stop(); !errors.Is(err, storage.ErrFailed) { // else it is the same error
			err = errors.Join(err, stopped)
		}
	}()
	metrics, stop, err := serveMetrics(ctx, cmd, h.Healthy, slices.Concat(tlsMetrics(id), server.guard.Collectors(), []prometheus.Collector{h.Collector()})...)
	if err != nil {
		return err
	}
	defer stop()
	r := storageReady{Address: p.addr.String(), Name: o.Name, Dir: o.Storage.Dir, Metrics: metrics}
	if s := h.Storage(); s != nil {
		r.ClusterKey = s.ClusterKey()
	}
	if err := printResult(cmd, r, r.print); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case <-h.Failed():
		return h.Err()
	case err := <-p.failed:
		return err
	}
}

func (flags *storageRunFlags) storageOptions(cmd *invocation) (o host.Options, err error) {
	o = flags.options
	o.Storage.Logger = cmd.logger
	o.Storage.FS = vfs.OS{}
	if text := flags.reserve; text != "" {
		reserve, err := bytesize.Parse(text)
		if err != nil {
			return o, usagef("--reserve: %w", err)
		}
		o.Storage.ReserveBytes = cmp.Or(reserve, -1)
	}
	o.Storage.Dir, err = filepath.Abs(flags.options.Storage.Dir)
	return o, err
}

func (r storageReady) print(out io.Writer) error {
	cluster := "; it belongs to no cluster yet"
	if r.ClusterKey != "" {
		cluster = ", in cluster " + r.ClusterKey
	}
	name := r.Name
	if name != "" {
		name = " " + name
	}
	_, err := fmt.Fprintf(out, "serving storage%s on %s: folder %s%s\n", name, r.Address, r.Dir, cluster)
	return err
}
