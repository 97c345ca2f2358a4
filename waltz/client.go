package waltz

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz/internal/codec"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// Client is a connection to a log: to all its servers, for all its partitions. Use
// [Dial] to make one. A process needs only one. All methods may be called
// concurrently.
type Client struct {
	// mu guards the unanswered appends (monitor) and the links. It is never held
	// during I/O or while a hook runs. Each link has one goroutine that receives and
	// one that sends. The router learns which server owns which partition. Close ends
	// all these goroutines.
	opts      Options
	log       *slog.Logger
	transport Transport
	cluster   cluster
	pool      *codec.Pool
	known     []atomic.Int64 // for each partition, the highest ID known to be committed
	watcher   *watcher
	stored    *storedEnds

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	router *router

	listening atomic.Int64 // number of feeds and calls that wait for a server
	readWarn  atomic.Int64 // when a read that keeps failing was last logged, in Unix seconds
	declared  atomic.Value // the last document of Declarations, as a string

	mu       sync.Mutex
	closed   bool
	monitor  *monitor.Monitor
	links    map[string]*link
	routes   []*link                      // for each partition, its owner's link; nil if no owner is known
	tenures  map[Partition]tenure         // of the owners in routes; made when needed
	routed   chan struct{}                // closed and replaced when routes change
	refusing map[Partition]monitor.Reason // partitions that refuse appends at the moment, and why

	calls sync.Pool // of *attempt
}

// cluster holds the properties of a log that never change.
type cluster struct {
	key        string
	name       string
	partitions int
	limits     Limits
}

// Limits are the largest transactions that the servers accept.
type Limits struct {
	DataBytesMax  int64 // of one transaction
	LocksMax      int   // of one transaction, for read, write and append together
	GroupBytesMax int64 // of one message; a transaction with its locks and key must fit in it
}

// LogID returns the log's identity. It is made at random when the log is created, so
// no two logs have the same.
func (c *Client) LogID() string { return c.cluster.key }

// Name returns the name of the log's cluster. It is for people and need not be
// unique.
func (c *Client) Name() string { return c.cluster.name }

// Partitions returns the number of partitions of the log. It never changes.
func (c *Client) Partitions() int { return c.cluster.partitions }

// Limits returns the largest transactions that the servers accept.
func (c *Client) Limits() Limits { return c.cluster.limits }

// PartitionFor returns the partition that a key belongs to. See [Options.Partitioner].
func (c *Client) PartitionFor(key string) Partition {
	return c.opts.Partitioner(key, c.cluster.partitions)
}

// check returns an error if the log has no such partition.
func (c *Client) check(p Partition) error {
	if p < 0 || int(p) >= c.cluster.partitions {
		return noPartition(p, c.cluster.partitions)
	}
	return nil
}

// learn raises the highest ID that is known to be committed in a partition.
func (c *Client) learn(p Partition, id txn.ID) {
	known := &c.known[p]
	for old := known.Load(); int64(id) > old; old = known.Load() {
		if known.CompareAndSwap(old, int64(id)) {
			return
		}
	}
}

// spawn runs a task in a goroutine that Close waits for. The task must end with the client's context. After Close,
// it therefore ends soon, and spawn runs it itself.
func (c *Client) spawn(task func()) {
	c.mu.Lock()
	closed := c.closed
	if !closed {
		c.tasks.Go(task)
	}
	c.mu.Unlock()

	if closed {
		task()
	}
}

// Close closes the connections and ends all subscriptions and waiting calls. It
// returns when all goroutines of the client have ended. An append that was sent and
// has no answer yet ends with an [*UnknownError] that wraps [ErrClosed]. Close may be
// called again.
func (c *Client) Close() error {
	c.mu.Lock()
	first := !c.closed
	c.closed = true
	waiting := c.shutLocked()
	c.mu.Unlock()
	for _, a := range waiting {
		parallel.Wake(a.Shell.(*attempt).wake)
	}
	c.cancel()
	c.tasks.Wait()
	if !first {
		return nil
	}
	c.mu.Lock()
	links := c.links
	c.links = nil
	c.mu.Unlock()
	for _, conn := range c.router.spares {
		_ = conn.Close()
	}
	for _, l := range links {
		_ = l.conn.Close() // nothing uses it any more, so an error has no consequence
	}
	return closeTransport(c.transport)
}

// shutLocked removes all appends from the monitor. It returns those that somebody
// waits for.
func (c *Client) shutLocked() []*monitor.Attempt {
	if c.monitor == nil {
		return nil
	}
	var lanes []*monitor.Lane
	for _, l := range c.links {
		lanes = append(lanes, l.lane)
	}
	return append(c.monitor.Shut(lanes), c.monitor.TakeDone()...)
}
