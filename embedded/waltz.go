package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup/archiver"
	"github.com/waltz-log/waltz/internal/backup/writerlock"
	"github.com/waltz-log/waltz/internal/rpc/guard"
	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage/host"
	"github.com/waltz-log/waltz/waltz"
)

// ErrClosed is what [Waltz.Err] returns after Close.
var ErrClosed = errors.New("embedded Waltz is closed")

// Waltz is a running log: one server with one storage. Use [Open] to make one. All
// methods may be called concurrently.
type Waltz struct {
	o        Options
	cluster  metadata.Cluster
	folder   *folder // has the lock, the metadata and the storage
	server   *server.Server
	grpc     *grpc.Server
	guard    *guard.Guard
	memory   *memnet.Listener
	tcp      net.Listener // nil if Options.Listen is empty
	serving  sync.WaitGroup
	damaged  *server.DamagedError // partitions that stay closed; nil if there are none
	archiver *archiver.Archiver   // nil if the log has no archive
	writer   archive.LocalWriter

	closing   sync.Once
	closeErr  error
	mu        sync.Mutex // guards err
	err       error
	done      chan struct{}
	stopWatch chan struct{}
}

// Open opens the log in a folder, or creates one (see [Options]). It returns when
// appends can begin in all partitions. ctx limits only the call of Open. Call
// [Waltz.Close] at the end.
//
// If some partitions are damaged, they stay closed and Open serves the others.
// [Waltz.Damaged] says which. If all are damaged, Open returns a
// *[server.DamagedError]. Its other errors are *[LockedError], *[PartitionsError],
// *[NoLogError], *[LogExistsError], *[NoMetadataError] and *[LostError].
func Open(ctx context.Context, o Options) (*Waltz, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("open embedded Waltz: %w", err)
	}
	w := &Waltz{o: o, done: make(chan struct{}), stopWatch: make(chan struct{}), memory: memnet.Listen("embedded")}
	if err := w.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open embedded Waltz in %s: %w", o.Dir, err), w.abandon())
	}
	w.serving.Go(w.watch)
	if o.Opened != nil {
		o.Opened(w)
	}
	return w, nil
}

// start starts listeners, storage and server. Clients that connect before everything
// is ready wait. If start fails, abandon closes what was started.
func (w *Waltz) start(ctx context.Context) (err error) {
	id, err := secure.Load(w.o.TLS, w.o.Logger)
	if err != nil {
		return err
	}
	if w.guard, err = guard.New(w.o.Policy, w.o.Logger); err != nil {
		return fmt.Errorf("policy: %w", err)
	}
	if w.o.Listen != "" { // first, so that no log is created if the address is in use
		if w.tcp, err = new(net.ListenConfig).Listen(ctx, "tcp", w.o.Listen); err != nil {
			return fmt.Errorf("listen on %s: %w", w.o.Listen, err)
		}
	}
	if w.folder, err = openFolder(ctx, w.o); err != nil {
		return err
	}
	w.cluster = w.folder.cluster
	if w.server, err = server.New(w.serverOptions()); err != nil {
		return err
	}
	w.server.Start()
	ready, cancel := context.WithTimeout(ctx, w.o.ReadyMax)
	defer cancel()
	if err := w.ready(ready); err != nil {
		return err
	}
	w.serve(id.Credentials(w.o.TLSAllow...))
	if err := w.startArchiver(ready); err != nil {
		return err
	}
	if w.o.shares() { // last, so that no process connects to a log whose start fails
		w.share(ready)
	}
	return nil
}

// share serves the log on the folder's socket. Some file systems have no sockets, and the log works without one.
func (w *Waltz) share(ctx context.Context) {
	socket, err := listenInFolder(ctx, w.o.Dir)
	if err != nil {
		w.o.Logger.Warn("other processes can't reach the log by its folder: add ?listen=127.0.0.1:7171 to its address for backups", "dir", w.o.Dir, "error", err)
		return
	}
	w.serveOn(socket)
}

// startArchiver begins to copy the log to its archive, if it has one.
func (w *Waltz) startArchiver(ctx context.Context) (err error) {
	address := w.folder.retention.Archive
	if address == "" {
		return archiver.Forget(ctx, w.folder.metadata)
	}
	w.archiver, err = archiver.Start(ctx, archiver.Options{
		Address: address, Open: w.o.Server.OpenArchive, Metadata: w.folder.metadata, Logger: w.o.Logger,
		Transport: waltz.Transport{Addresses: []string{"embedded"}, Dial: w.Dial},
		Writer:    &w.writer, Lock: writerlock.New(w.folder.metadata, w.o.Dir),
		PruneAfter: w.o.PruneAfter, Keys: w.o.Keys, Cluster: w.cluster, HasEarlier: len(w.folder.retention.Earlier) > 0,
	})
	return err
}

// finishArchive copies the rest to the archive. It leaves half of the time to the appends in flight.
func (w *Waltz) finishArchive(ctx context.Context) {
	if w.archiver == nil {
		return
	}
	if end, ends := ctx.Deadline(); ends {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	w.archiver.Finish(ctx)
}

// ready waits until all partitions are open, except for damaged ones. It returns an
// error if all are damaged, or if the storage fails.
func (w *Waltz) ready(ctx context.Context) error {
	ctx, cancel := w.untilFailed(ctx)
	defer cancel()
	err := w.server.Ready(ctx)
	d, damaged := errors.AsType[*server.DamagedError](err)
	switch {
	case damaged && len(d.Partitions) == w.cluster.Partitions:
		return fmt.Errorf("%w: %s", err, orAccept(w.o.Dir))
	case damaged:
		w.damaged = d
		w.o.Logger.Error("damaged partitions stay closed, the others are served", "dir", w.o.Dir, "closed", d.Partitions, "of", w.cluster.Partitions)
	case err != nil:
		return errors.Join(err, w.folder.storage.Err())
	}
	return nil
}

// untilFailed returns a context that ends with ctx, or when the storage has failed.
// cancel ends it and waits for its goroutine.
func (w *Waltz) untilFailed(ctx context.Context) (_ context.Context, cancel func()) {
	ctx, end := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-w.folder.storage.Done():
			end()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		end()
		watching.Wait()
	}
}

func (w *Waltz) serverOptions() server.Options {
	o := w.o.Server
	o.ClusterKey, o.ClusterName, o.Partitions = w.cluster.Key, w.cluster.Name, w.cluster.Partitions
	o.Metadata = w.folder.metadata
	o.Storages = map[string]server.Storage{storageName: w.folder.storage}
	o.DiskLow = func() bool { return w.folder.storage.Disk().Low }
	o.OpenArchive = func(address string) (server.ArchiveStore, error) {
		store, err := w.o.Server.OpenArchive(address)
		return archive.LocalStore{Store: store, Writer: &w.writer}, err
	}
	o.Hold = w.folder.origin.hold(w.o)
	if o.Logger == nil {
		o.Logger = slog.New(serverLog{w.o.Logger.Handler()})
	}
	return o
}

func (w *Waltz) serve(outside credentials.TransportCredentials) {
	options := append(w.server.GRPCOptions(), grpc.Creds(inMemory{outside}))
	w.grpc = grpc.NewServer(append(options, w.guard.ServerOptions()...)...)
	w.server.Register(w.grpc)
	w.serveOn(w.memory)
	if w.tcp != nil {
		w.serveOn(w.tcp)
		stop := w.guard.Follow()
		w.serving.Go(func() {
			<-w.stopWatch
			stop()
		})
	}
}

// inMemory makes connections inside the process and on the folder's socket without TLS, and all others with the
// credentials that it holds.
type inMemory struct {
	credentials.TransportCredentials
}

// ServerHandshake implements credentials.TransportCredentials.
func (m inMemory) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	switch c.LocalAddr().(type) {
	case memnet.Addr, *net.UnixAddr:
		return c, guard.Inside{}, nil
	}
	return m.TransportCredentials.ServerHandshake(c)
}

func (w *Waltz) serveOn(l net.Listener) {
	w.serving.Go(func() {
		if err := w.grpc.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			w.fail(fmt.Errorf("serve on %s: %w", l.Addr(), err))
		}
	})
}

// watch ends the node when its storage fails. A failed sync can't be repaired, and
// the application must know it.
func (w *Waltz) watch() {
	select {
	case <-w.folder.storage.Done():
		w.fail(fmt.Errorf("storage in %s failed: %w", w.o.Dir, w.folder.storage.Err()))
	case <-w.stopWatch:
	}
}

// fail ends the node with an error. Only the first call counts. Close must still be
// called.
func (w *Waltz) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return
	}
	w.err = err
	close(w.done)
	if w.o.unwatched && !errors.Is(err, ErrClosed) {
		w.o.Logger.Error("embedded Waltz failed", "dir", w.o.Dir, "error", err)
	}
}

// Done returns a channel that is closed when the log has failed or was closed.
// [Waltz.Err] says why.
func (w *Waltz) Done() <-chan struct{} { return w.done }

// Err returns why the log has ended, or nil while it runs. After Close it returns
// [ErrClosed].
func (w *Waltz) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Dial connects to the server in memory. The address is ignored.
func (w *Waltz) Dial(ctx context.Context, _ string) (net.Conn, error) { return w.memory.Dial(ctx) }

// Addr returns the TCP address on which the log serves other processes, or nil if
// there is none.
func (w *Waltz) Addr() net.Addr {
	if w.tcp == nil {
		return nil
	}
	return w.tcp.Addr()
}

// Cluster returns the log's identity, its name and its number of partitions.
func (w *Waltz) Cluster() metadata.Cluster { return w.cluster }

// Damaged returns which partitions were damaged when the log was opened, and why.
// They stay closed. It returns nil if there are none.
func (w *Waltz) Damaged() *server.DamagedError { return w.damaged }

// Server returns the server, for statistics and metrics.
func (w *Waltz) Server() *server.Server { return w.server }

// Retention returns the log's retention and its archives, as they were when it was opened.
func (w *Waltz) Retention() metadata.Retention { return w.folder.retention }

// Collectors returns the Prometheus metrics of the server, the storage and the policy, and of the
// backup that writes the archive.
func (w *Waltz) Collectors() []prometheus.Collector {
	all := append([]prometheus.Collector{w.server.Collector(), host.Collector(w.folder.storage)}, w.guard.Collectors()...)
	if w.archiver != nil {
		all = append(all, w.archiver.Collectors()...)
	}
	return all
}

// Close answers the appends in flight, closes all connections and releases the
// folder. If ctx ends first, or if the storage has failed, appends in flight get no
// answer. If Close is called again, it waits for the first call and returns its
// error.
//
// First, it copies to the archive what was acknowledged before the call. If that fails or takes
// too long, the next Open does it.
func (w *Waltz) Close(ctx context.Context) error {
	w.closing.Do(func() {
		w.fail(ErrClosed)
		close(w.stopWatch)
		ctx, cancel := w.untilFailed(ctx)
		w.finishArchive(ctx)
		err := w.server.Stop(ctx)
		cancel()
		if w.archiver != nil {
			err = errors.Join(err, w.archiver.Close())
		}
		w.grpc.Stop()
		w.serving.Wait()
		w.closeErr = errors.Join(err, w.folder.close())
	})
	return w.closeErr
}

// abandon closes what start had started before it failed.
func (w *Waltz) abandon() error {
	var errs []error
	if w.server != nil {
		stopped, cancel := context.WithCancel(context.Background())
		cancel() // nothing is in flight, because nobody was served
		if err := w.server.Stop(stopped); err != nil && !errors.Is(err, context.Canceled) {
			errs = append(errs, err)
		}
	}
	if w.grpc != nil { // it has the listeners
		close(w.stopWatch)
		w.grpc.Stop()
		w.serving.Wait()
		return errors.Join(append(errs, w.folder.close())...)
	}
	if w.tcp != nil {
		errs = append(errs, w.tcp.Close())
	}
	errs = append(errs, w.memory.Close())
	if w.folder != nil {
		errs = append(errs, w.folder.close())
	}
	return errors.Join(errs...)
}
