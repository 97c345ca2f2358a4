package deploys

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/restore"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// clock is the wall clock of a host.
type clock struct {
	ahead      atomic.Int64
	wrongReads atomic.Int64
}

// now has no monotonic reading, which would hide a jump.
func (c *clock) now() time.Time {
	ahead := time.Duration(c.ahead.Load())
	if ahead != 0 {
		c.wrongReads.Add(1)
	}
	return time.Now().Round(0).Add(ahead)
}

func (c *clock) set(ahead time.Duration) { c.ahead.Store(int64(ahead)) }

const (
	logAddress   = "memory://log"
	journalBytes = 1 << 20 // a new file is filled with zeros
)

// eventLog is a log whose files are in memory, and a client of it.
type eventLog struct {
	*waltz.Client
	t     *testing.T
	node  *embedded.Waltz
	clock *clock
	read  [][]waltz.Committed // by partition
}

func openLog(t *testing.T, files vfs.FS, partitions int, c *clock) *eventLog {
	node, err := embedded.Open(t.Context(), embedded.Options{
		Dir: "/log", FS: files, Partitions: partitions, Listen: "127.0.0.1:0",
		Server: server.Options{Now: c.now}, Storage: storage.Options{JournalFileBytes: journalBytes},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.WithoutCancel(t.Context()))) })
	l := &eventLog{t: t, node: node, clock: c, read: make([][]waltz.Committed, partitions)}
	l.Client, err = waltz.Dial(t.Context(), logAddress, waltz.Options{Schemes: l.link().schemes()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

// ends returns the last transaction of each partition.
func (l *eventLog) ends() (all []waltz.ID) {
	for p := range waltz.Partition(l.Partitions()) {
		end, err := l.HighWaterMark(l.t.Context(), p)
		require.NoError(l.t, err)
		all = append(all, end)
	}
	return all
}

// all returns the transactions of each partition.
func (l *eventLog) all() [][]waltz.Committed {
	for p, end := range l.ends() {
		for c, err := range l.Read(l.t.Context(), waltz.Partition(p), waltz.ID(len(l.read[p])), end) {
			require.NoError(l.t, err)
			l.read[p] = append(l.read[p], c)
		}
	}
	return l.read
}

func (l *eventLog) backUp() backup.Store {
	store := backup.Folder(l.t.TempDir())
	_, err := backup.Run(l.t.Context(), l.Client, store, backup.Options{})
	require.NoError(l.t, err)
	return store
}

// restored returns a new log from a backup, as waltz restore --until complete makes it.
func (l *eventLog) restored(store backup.Store) *eventLog {
	t := l.t
	reader, err := backup.Open(t.Context(), store)
	require.NoError(t, err)
	cut, err := reader.CompleteCut(t.Context())
	require.NoError(t, err)
	files := vfs.NewMem()
	meta, err := local.Open(local.Options{FS: files, Dir: "/log/metadata"})
	require.NoError(t, err)
	_, err = restore.Run(t.Context(), restore.Options{
		Backup: reader, Cut: cut, Metadata: meta,
		Storages: onlyStorage{storage.Options{FS: files, Dir: "/log/storage", JournalFileBytes: journalBytes}},
		Founding: metadata.Founding{
			Cluster: metadata.NewCluster(reader.Name, reader.Partitions),
			Targets: slices.Repeat([][]string{{"local"}}, reader.Partitions),
		},
	})
	require.NoError(t, errors.Join(err, meta.Close()))
	return openLog(t, files, reader.Partitions, l.clock)
}

// onlyStorage is the storage node of an embedded log, for a restore.
type onlyStorage struct{ options storage.Options }

func (o onlyStorage) ClusterKey(context.Context, string) (string, error) {
	return storage.ClusterKey(o.options)
}

func (o onlyStorage) Join(ctx context.Context, _, clusterKey string) (restore.Storage, error) {
	o.options.ClusterKey = clusterKey
	s, err := storage.Open(ctx, o.options)
	return creatingStorage{s}, err
}

// creatingStorage creates a replica when it is opened.
type creatingStorage struct{ *storage.Storage }

func (s creatingStorage) Open(ctx context.Context, m session.Open) (session.Promise, error) {
	if _, err := s.CreateReplica(ctx, m.Partition); err != nil {
		return session.Promise{}, err
	}
	return s.Storage.Open(ctx, m)
}

// link is the way from one process to the log.
type link struct {
	node *embedded.Waltz

	mu    sync.Mutex
	conns []net.Conn
	isCut bool
}

func (l *eventLog) link() *link { return &link{node: l.node} }

func (l *link) schemes() []waltz.Scheme {
	return []waltz.Scheme{{Name: "memory", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		return waltz.Transport{Addresses: []string{"log"}, Dial: l.dial}, nil
	}}}
}

func (l *link) dial(ctx context.Context, address string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isCut {
		return nil, errors.New("the process has crashed")
	}
	conn, err := l.node.Dial(ctx, address)
	if err == nil {
		l.conns = append(l.conns, conn)
	}
	return conn, err
}

// cut ends all connections, and refuses new ones.
func (l *link) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isCut = true
	for _, conn := range l.conns {
		conn.Close()
	}
}
