package storageclient

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/metadata"
)

// Directory has a client for every storage in the cluster's metadata. It follows changes:
// storages come, go, and move to other addresses while servers run. Use NewDirectory to
// make one. All methods may be called concurrently.
//
// Metadata that has lost the cluster, or has another one, says nothing about the storages. The
// directory keeps its clients until the cluster is back.
type Directory struct {
	metadata metadata.Store
	o        Options
	cancel   context.CancelFunc
	watching sync.WaitGroup
	cluster  *metadata.KnownCluster

	// mu guards the rest. It must not be held while a client closes, since that calls done
	// functions, and they may need Find.
	mu      sync.Mutex
	clients map[string]*Client
	closed  bool
}

// watchBackoff is how long a directory waits before it reads the metadata again after a
// failure.
const watchBackoff = time.Second

// NewDirectory reads the list of storages and begins to watch it. All clients get the
// options o, with Address and Name filled in.
func NewDirectory(ctx context.Context, m metadata.Store, o Options) (*Directory, error) {
	d := &Directory{metadata: m, o: o, cluster: metadata.NewKnownCluster(m, o.ClusterKey), clients: map[string]*Client{}}
	if err := d.load(ctx); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	ctx, d.cancel = context.WithCancel(context.WithoutCancel(ctx))
	d.watching.Go(func() { d.watch(ctx) })
	return d, nil
}

// Find returns the client of a storage. It returns false if the storage was not in the
// metadata when the directory last read it.
func (d *Directory) Find(storage string) (*Client, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c, ok := d.clients[storage]
	return c, ok
}

// Close closes all clients and returns when all their goroutines have ended. It may be
// called more than once.
func (d *Directory) Close() error {
	if d.cancel != nil {
		d.cancel()
	}
	d.watching.Wait()
	d.mu.Lock()
	d.closed = true
	old, err := d.replaceLocked(nil)
	d.mu.Unlock()
	return errors.Join(err, closeAll(old))
}

func closeAll(clients []*Client) error {
	return errors.Join(xslices.Map(clients, (*Client).Close)...)
}

func (d *Directory) watch(ctx context.Context) {
	for ctx.Err() == nil {
		d.follow(ctx)
		_ = retry.Sleep(ctx, watchBackoff)
	}
}

// follow reads the storages again after each change, until that fails. Then its watch
// ends, too.
func (d *Directory) follow(ctx context.Context) {
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, err := d.metadata.Watch(watching, metadata.StoragesKey)
	for err == nil {
		if err = d.load(ctx); err != nil {
			return
		}
		if _, ok := <-changes; !ok {
			return
		}
	}
}

// load reads the storages from the metadata, and makes and closes clients accordingly.
func (d *Directory) load(ctx context.Context) error {
	storages, err := d.list(ctx)
	if err != nil {
		return err
	}
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		return nil
	}
	old, err := d.replaceLocked(storages)
	d.mu.Unlock()
	return errors.Join(err, closeAll(old))
}

// list returns the storages of the cluster. It checks for the cluster before and after reading
// them, because the metadata may be rebuilt or lost in between.
func (d *Directory) list(ctx context.Context) ([]metadata.Storage, error) {
	if err := d.cluster.Check(ctx); err != nil {
		return nil, err
	}
	storages, err := metadata.ListStorages(ctx, d.metadata)
	if err != nil {
		return nil, err
	}
	return storages, d.cluster.Check(ctx)
}

// replaceLocked makes the missing clients and returns those that are not needed any more.
// The caller closes them, which ends their calls.
func (d *Directory) replaceLocked(storages []metadata.Storage) (old []*Client, err error) {
	addresses := map[string]string{}
	for _, s := range storages {
		addresses[s.Name] = s.Address
	}
	for name, c := range d.clients {
		if addresses[name] != c.o.Address {
			delete(d.clients, name)
			old = append(old, c)
		}
	}
	var errs []error
	for name, address := range addresses {
		if d.clients[name] != nil {
			continue
		}
		o := d.o
		o.Name, o.Address, o.directory = name, address, d
		c, err := New(o)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		d.clients[name] = c
	}
	return old, errors.Join(errs...)
}
