package waltztest

import (
	"context"
	"math/rand/v2"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// Address is the address of the log for code that calls waltz.Dial itself. Put
// [Log.Scheme] into the Schemes of its options.
const Address = "waltztest://log"

// setupMax limits how long the start, the end and each call of a Log may take.
const setupMax = 30 * time.Second

// journalBytes is the size of a journal file. It is small, because a new file is
// filled with zeros.
const journalBytes = 1 << 20

// Log is a log in memory that can cause trouble. All methods may be called
// concurrently.
type Log struct {
	t      testing.TB
	faults *faults
	memory *memnet.Listener // where the proxy listens
	direct *waltz.Client    // connects without the proxy
	ahead  atomic.Int64     // by how many nanoseconds its clock is
}

// New starts an empty log with a number of partitions. It is closed when the test ends.
//
// If a transaction context lacks a lock, the test fails, without a race. For that, the views on this log repeat the
// queries of recent decisions after each commit, and a run waits for its tables.
func New(t testing.TB, partitions int) *Log {
	t.Helper()
	l := &Log{t: t, faults: newFaults(), memory: memnet.Listen("waltztest")}
	ctx, cancel := context.WithTimeout(context.Background(), setupMax)
	defer cancel()
	node, err := embedded.Open(ctx, embedded.Options{
		Dir: "/log", FS: vfs.NewMem(), Mode: embedded.CreateNew, Partitions: partitions, ClusterName: "waltztest",
		Server:  server.Options{Now: l.Now},
		Storage: storage.Options{JournalFileBytes: journalBytes}, // a test's log is small, and its files are memory
	})
	if err != nil {
		t.Fatalf("waltztest: %v", err)
	}
	t.Cleanup(func() { l.check(closeNode(node)) })
	l.startProxy(node)
	l.direct = l.dial(node.Dial)
	return l
}

func closeNode(node *embedded.Waltz) error {
	ctx, cancel := context.WithTimeout(context.Background(), setupMax)
	defer cancel()
	return node.Close(ctx)
}

func (l *Log) check(err error) {
	if err != nil {
		l.t.Errorf("waltztest: %v", err)
	}
}

// Now returns the time that the log gives to transactions. Its clock runs like the machine's, and [Log.Advance] sets it. Give
// this method to a service as its clock.
func (l *Log) Now() time.Time { return time.Now().Add(time.Duration(l.ahead.Load())) }

// Advance sets the log's clock forward, so that timers become due.
func (l *Log) Advance(d time.Duration) { l.ahead.Add(int64(max(0, d))) }

// Scheme makes waltz.Dial connect to this log at [Address].
func (l *Log) Scheme() waltz.Scheme {
	return l.scheme(func(ctx context.Context, _ string) (net.Conn, error) { return l.memory.Dial(ctx) })
}

// test implements decision.Test. Through it, a view finds the missing locks of each transaction context.
type test struct{ l *Log }

func (t test) Fail(text string) { t.l.t.Errorf("waltztest: %s", text) }
func (t test) FeedRuns() bool   { return t.l.faults.runs() }

func (l *Log) scheme(dial func(context.Context, string) (net.Conn, error)) waltz.Scheme {
	return waltz.Scheme{Name: "waltztest", Open: func(context.Context, *url.URL) (waltz.Transport, error) {
		transport := waltz.Transport{Addresses: []string{"log"}, Dial: dial}
		if _, isBenchmark := l.t.(*testing.B); !isBenchmark {
			transport.Extension = test{l}
		}
		return transport, nil
	}}
}

// Client returns a new client of the log. It is closed when the test ends. The faults
// of this Log affect its appends and feeds.
func (l *Log) Client() *waltz.Client {
	l.t.Helper()
	return l.dial(func(ctx context.Context, _ string) (net.Conn, error) { return l.memory.Dial(ctx) })
}

func (l *Log) dial(way func(context.Context, string) (net.Conn, error)) *waltz.Client {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), setupMax)
	defer cancel()
	c, err := waltz.Dial(ctx, Address, waltz.Options{Schemes: []waltz.Scheme{l.scheme(way)}})
	if err != nil {
		l.t.Fatalf("waltztest: %v", err)
	}
	l.t.Cleanup(func() { l.check(c.Close()) })
	return c
}

// Append commits a transaction as another application would. Faults do not affect it.
// Use it to cause real conflicts. It fails the test if the log refuses the
// transaction.
func (l *Log) Append(p waltz.Partition, tx waltz.Transaction) waltz.ID {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), setupMax)
	defer cancel()
	id, err := l.direct.Append(ctx, p, tx)
	if err != nil {
		l.t.Fatalf("waltztest: %v", err)
	}
	return id
}

// All returns all committed transactions of a partition.
func (l *Log) All(p waltz.Partition) []waltz.Committed {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), setupMax)
	defer cancel()
	mark, err := l.direct.HighWaterMark(ctx, p)
	if err != nil {
		l.t.Fatalf("waltztest: %v", err)
	}
	var all []waltz.Committed
	for tx, err := range l.direct.Read(ctx, p, 0, mark) {
		if err != nil {
			l.t.Fatalf("waltztest: %v", err)
		}
		all = append(all, tx)
	}
	return all
}

// FailNextAppend makes the next append fail. If it is called several times, each call
// makes one more append fail. err says how:
//
//   - [*waltz.LockConflictError], [*waltz.StaleError]: the append is refused with
//     this error, as if another application had caused it.
//   - [waltz.ErrTooLarge], [waltz.ErrTooManyLocks], [waltz.ErrInvalid]: the append is
//     refused.
//   - [waltz.ErrUnavailable], [waltz.ErrStorageFull]: the append is refused for the
//     moment. The client waits and sends it again.
//   - [ErrRequestLost], [ErrAnswerLost]: the connection breaks.
//
// It passes over an append with a [waltz.Transaction.Request], since that may be committed already.
func (l *Log) FailNextAppend(err error) {
	l.t.Helper()
	fault, wrong := faultOf(err)
	if wrong != nil {
		l.t.Fatal(wrong)
	}
	l.faults.expect(fault, 1)
}

// ForceLockConflict makes the next n appends fail with a lock conflict. The conflict
// names the last committed transaction.
func (l *Log) ForceLockConflict(n int) {
	l.faults.expect(refuse(wire.LockConflict, waltz.None, false), n)
}

// FailAppends makes appends fail at random. rate is between 0 (none fails) and 1 (all
// fail). There are four faults, equally likely: a lost request, a lost answer, an
// unavailable log and a lock conflict. The same seed gives the same sequence of
// faults. Which append meets which fault depends on the order in which they arrive.
func (l *Log) FailAppends(rate float64, seed uint64) {
	l.faults.mu.Lock()
	defer l.faults.mu.Unlock()
	l.faults.rate, l.faults.rng = rate, rand.New(rand.NewPCG(seed, seed))
}

// Delay makes every append reach the log later by d. 0 ends the delay.
func (l *Log) Delay(d time.Duration) {
	l.faults.mu.Lock()
	defer l.faults.mu.Unlock()
	l.faults.delay = d
}

// SuspendFeed stops all subscriptions until [Log.ResumeFeed]. Appends and reads go
// on, so views fall behind.
func (l *Log) SuspendFeed() {
	l.faults.mu.Lock()
	defer l.faults.mu.Unlock()
	if l.faults.runs() {
		l.faults.resumed = make(chan struct{})
	}
}

// ResumeFeed lets subscriptions go on.
func (l *Log) ResumeFeed() {
	l.faults.mu.Lock()
	defer l.faults.mu.Unlock()
	if !l.faults.runs() {
		close(l.faults.resumed)
	}
}
