package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Watch reads the metadata again and again, for a server that shares it with others. It keeps the
// list of the cluster's servers up to date, knows whether the metadata answers, and remembers enough
// for a status without it. All methods may be called concurrently.
type Watch struct {
	store   metadata.Store
	cluster metadata.Cluster
	log     *slog.Logger
	wake    chan struct{} // readable when a server may have come or gone
	stop    func()

	mu      sync.Mutex
	last    *recollection // nil before the first one
	problem error         // why the last attempt has failed
}

// recollection is what a Watch has read. It never changes.
type recollection struct {
	layout
	entries, missing []metadata.Server
	unable           int // number of servers that have an entry, but can't be relied on
}

// watchEvery is how often a Watch reads the metadata without a reason.
const watchEvery = 2 * time.Second

// errLost: the metadata answers, but does not have the cluster.
var errLost = errors.New("ZooKeeper answers, but does not have this cluster any more")

// NewWatch begins to watch the metadata of a cluster, until Close.
func NewWatch(m metadata.Store, cluster metadata.Cluster, log *slog.Logger) *Watch {
	w := &Watch{store: impatient{m}, cluster: cluster, log: log, wake: make(chan struct{}, 1)}
	w.stop = parallel.Start(context.Background(), w.follow, w.run)
	return w
}

func (w *Watch) run(ctx context.Context) {
	for ctx.Err() == nil {
		w.refresh(ctx)
		select {
		case <-ctx.Done():
		case <-w.wake:
		case <-time.After(watchEvery):
		}
	}
}

// Close ends the watch, and returns when its goroutines have ended.
func (w *Watch) Close() { w.stop() }

// follow makes wake readable whenever a server may have come or gone.
func (w *Watch) follow(ctx context.Context) {
	for ctx.Err() == nil {
		changes, err := w.store.Watch(ctx, metadata.ServersKey)
		for open := err == nil; open; _, open = <-changes {
			parallel.Wake(w.wake)
		}
		_ = retry.Sleep(ctx, watchEvery)
	}
}

func (w *Watch) refresh(ctx context.Context) {
	seen, err := w.read(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.problem = err; err == nil {
		w.last = seen
	}
}

// read reads the metadata, and adds new servers to the roster.
func (w *Watch) read(ctx context.Context) (*recollection, error) {
	if err := w.find(ctx); err != nil {
		return nil, err
	}
	l, err := loadLayout(ctx, w.store, w.cluster)
	if err != nil {
		return nil, err
	}
	// The roster comes first. If a server is forgotten after it was listed here, the save fails.
	r, version, err := loadRoster(ctx, w.store)
	if err != nil {
		return nil, err
	}
	entries, d, err := listServers(ctx, w.store)
	if err != nil {
		return nil, err
	}
	next := r.with(entries)
	if !slices.Equal(next.Servers, r.Servers) && r.FormatVersion <= rosterVersion {
		// All servers try this. If none succeeds, they try again at their next refresh.
		if err := next.save(ctx, w.store, version); err != nil && !errors.Is(err, metadata.ErrVersion) && ctx.Err() == nil {
			w.log.Warn("the list of servers was not saved, trying again", "error", err)
		}
	}
	return &recollection{l, entries, next.missing(entries), len(d.unable)}, nil
}

// find returns an error if the metadata does not answer, or does not have the cluster.
func (w *Watch) find(ctx context.Context) error {
	cluster, err := metadata.LoadCluster(ctx, w.store)
	if errors.Is(err, metadata.ErrNotFound) || err == nil && cluster.Key != w.cluster.Key {
		return errLost
	}
	return err
}

// state returns what was read last, which may be nil, and why the metadata can't be read now.
func (w *Watch) state() (*recollection, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last, w.problem
}

// Metrics returns the metrics of what the watch sees.
func (w *Watch) Metrics() []prometheus.Collector {
	gauge := func(name, help string, value func() int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	return []prometheus.Collector{
		gauge("waltz_server_metadata_connected", "1 if the server can read the cluster's metadata in ZooKeeper. While it can't, it opens no partition.", func() int {
			if last, problem := w.state(); last == nil || problem != nil {
				return 0
			}
			return 1
		}),
		gauge("waltz_server_cluster_partitions", "Partitions of the whole cluster.", func() int { return w.cluster.Partitions }),
		gauge("waltz_server_cluster_stopped_servers", "Servers that have run, and are not registered in ZooKeeper now.", func() int {
			if last, _ := w.state(); last != nil {
				return len(last.missing)
			}
			return 0
		}),
		gauge("waltz_server_cluster_unable_servers", "Servers that run, but don't reach storage nodes that others reach, or that the others don't reach.", func() int {
			if last, _ := w.state(); last != nil {
				return last.unable
			}
			return 0
		}),
	}
}

// impatient is a store whose calls give up if they are not answered soon.
type impatient struct{ metadata.Store }

func (impatient) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, askDefault, fmt.Errorf("no answer within %s", askDefault))
}

// Get implements [metadata.Store].
func (s impatient) Get(ctx context.Context, key string) ([]byte, metadata.Version, error) {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.Store.Get(ctx, key)
}

// List implements [metadata.Store].
func (s impatient) List(ctx context.Context, key string) ([]string, error) {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.Store.List(ctx, key)
}

// Set implements [metadata.Store].
func (s impatient) Set(ctx context.Context, key string, value []byte, version metadata.Version) (metadata.Version, error) {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	return s.Store.Set(ctx, key, value, version)
}

// Survey implements [Operator].
func (c *Cluster) Survey(ctx context.Context, partitions []txn.Partition) (Status, error) {
	if c.Watch == nil {
		return c.Status(ctx, partitions)
	}
	last, err := c.Watch.state()
	if last == nil {
		return c.Status(ctx, partitions)
	}
	if err == nil { // the watch may not have noticed yet
		err = c.Watch.find(ctx)
	}
	if err == nil {
		hasty := *c
		hasty.Metadata = impatient{c.Metadata}
		var s Status
		if s, err = hasty.Status(ctx, partitions); !metadata.IsStoreError(err) {
			return s, err
		}
	}
	if ctx.Err() != nil {
		return Status{}, err
	}
	return c.withoutMetadata(ctx, last, partitions, err)
}

// withoutMetadata returns a status from the storages and servers that were known last. The state of a
// partition is what its server has seen of it.
func (c *Cluster) withoutMetadata(ctx context.Context, last *recollection, partitions []txn.Partition, why error) (Status, error) {
	partitions, err := last.chosen(partitions)
	if err != nil {
		return Status{}, err
	}

	// In a site that is cut off, both questions take their whole time.
	var found map[string]answer
	var asking sync.WaitGroup
	asking.Go(func() { found = c.ask(ctx, last.storages, partitions) })
	servers := c.askListed(ctx, last.entries, last.missing, doubts{})
	asking.Wait()

	states := make([]metadata.PartitionState, last.cluster.Partitions)
	for p, l := range servers.leaders {
		if l.Details != nil && p >= 0 && int(p) < len(states) {
			states[p] = l.Details.State
		}
	}
	s := c.compose(last.layout, states, partitions, found, servers)
	s.MetadataProblem, s.MetadataLost = why.Error(), errors.Is(why, errLost)
	for i := range s.States {
		p := &s.States[i]
		p.Old, p.Target = "", append([]string{}, p.Target...) // only the metadata itself can be old
		if p.Health != Unavailable {
			p.Health = Degraded
		}
	}
	return s, nil
}
