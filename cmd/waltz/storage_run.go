package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/storage/host"
)

func newStorageRun() *cobra.Command {
	cmd := &cobra.Command{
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
		Example: `  waltz storage run --dir /var/lib/waltz/s1 --name s1 --listen 10.0.0.1:7272
  waltz storage run --dir /var/tmp/s1 --metrics-listen 127.0.0.1:7273`,
		Args: cobra.NoArgs,
		RunE: runStorage,
	}
	f := cmd.Flags()
	f.String("dir", "", "folder of the storage node; it is created if it does not exist")
	f.String("name", "", "name of the storage node in the cluster (default: any)")
	f.String("cluster-key", "", "key of the cluster that the storage node belongs to (default: that of the folder, or of the first server that calls)")
	f.String("reserve", "", "space that stays free on the disk, such as 1GiB, or 0 for none (default: 256MiB, less on a small disk)")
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

func runStorage(cmd *cobra.Command, _ []string) (err error) {
	o, err := storageOptions(cmd)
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
	h, err := host.New(cmd.Context(), o)
	if err != nil {
		return err
	}
	server, err := newGRPC(cmd, id, h.GRPCOptions())
	if err != nil {
		return errors.Join(err, h.Stop())
	}
	h.Register(server)
	l, err := listenGRPC(cmd)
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
	metrics, stop, err := serveMetrics(cmd, h.Healthy, slices.Concat(tlsMetrics(id), server.guard.Collectors(), []prometheus.Collector{h.Collector()})...)
	if err != nil {
		return err
	}
	defer stop()
	r := storageReady{Address: p.addr.String(), Name: o.Name, Dir: o.Storage.Dir, Metrics: metrics}
	if s := h.Storage(); s != nil {
		r.ClusterKey = s.ClusterKey()
	}
	if err := printStorageReady(cmd, r); err != nil {
		return err
	}
	select {
	case <-cmd.Context().Done():
		return nil
	case <-h.Failed():
		return h.Err()
	case err := <-p.failed:
		return err
	}
}

func storageOptions(cmd *cobra.Command) (o host.Options, err error) {
	if o.Storage.Logger, err = logger(cmd); err != nil {
		return o, err
	}
	f := cmd.Flags()
	o.Name = f.Lookup("name").Value.String()
	o.Storage.ClusterKey = f.Lookup("cluster-key").Value.String()
	o.Storage.FS = vfs.OS{}
	if text := f.Lookup("reserve").Value.String(); text != "" {
		reserve, err := bytesize.Parse(text)
		if err != nil {
			return o, usagef("--reserve: %w", err)
		}
		o.Storage.ReserveBytes = cmp.Or(reserve, -1)
	}
	o.Storage.Dir, err = filepath.Abs(f.Lookup("dir").Value.String())
	return o, err
}

func printStorageReady(cmd *cobra.Command, r storageReady) error {
	f, err := format(cmd)
	if err != nil {
		return err
	}
	if f == "json" {
		return printObject(cmd, r)
	}
	cluster := "; it belongs to no cluster yet"
	if r.ClusterKey != "" {
		cluster = ", in cluster " + r.ClusterKey
	}
	name := r.Name
	if name != "" {
		name = " " + name
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "serving storage%s on %s: folder %s%s\n", name, r.Address, r.Dir, cluster)
	return err
}
