// Package tail watches the ends of a log's partitions for the feeds of a gateway.
//
// A partition has one subscription while it has followers, however many they are. Its newest transactions
// stay in memory, so a follower that keeps up costs the log nothing. A follower that is further behind reads
// the log itself. No follower can delay the subscription.
//
// A subscription waits silently for a log that is away. So while nothing arrives, the tail asks for the
// high-water mark, which only a partition with a majority of its replicas can confirm.
package tail

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

const (
	recentBytesMax          = 32 << 20 // of all partitions
	partitionRecentBytesMax = 4 << 20
	bufferBytes             = 256 << 10 // of a subscription
	probesPerInterval       = 200       // a log with more partitions is asked less often for each
	restartPauseMax         = time.Second
)

// Position is a transaction, after which a follower continues.
type Position struct {
	ID    waltz.ID
	Stamp waltz.Stamp // 0 if it is not known
}

// State is what is known of a partition.
type State struct {
	// Head is the newest transaction, or None until that is known.
	Head waltz.ID
	// Trouble is why the partition can't be followed at the moment, or nil.
	Trouble error
	// Restarts counts how often the tail has begun again at the end of the log. The log may have lost
	// transactions then, so a follower must check its position.
	Restarts int
}

// Tails has the tails of one log. Use [New] to make one. It is safe for concurrent use.
type Tails struct {
	client      *waltz.Client
	probeEvery  time.Duration
	probeWait   time.Duration
	recentBytes int

	mu    sync.Mutex // before the lock of a tail
	tails map[waltz.Partition]*tail
}

// New returns tails that ask a silent partition after each probe interval, and wait one and a half
// intervals for its answer.
func New(client *waltz.Client, probe time.Duration) *Tails {
	partitions := max(client.Partitions(), 1)
	return &Tails{
		client:      client,
		probeEvery:  probe * time.Duration(1+partitions/probesPerInterval),
		probeWait:   probe * 3 / 2,
		recentBytes: min(recentBytesMax/partitions, partitionRecentBytesMax),
		tails:       map[waltz.Partition]*tail{},
	}
}

// tail is the end of one partition. Its goroutine runs from the first Join to the last Leave.
type tail struct {
	all       *Tails
	partition waltz.Partition
	stop      context.CancelFunc
	running   sync.WaitGroup

	mu        sync.RWMutex
	state     State
	recent    recent
	followers map[*Follower]struct{}
}

// Follower is one feed's use of a tail.
type Follower struct {
	tail *tail
	wake chan<- struct{}
}

// Join adds a follower to a partition. After each change, wake gets a token unless it has one, so give
// it a capacity of 1. Call [Follower.Leave] in the end.
func (all *Tails) Join(p waltz.Partition, wake chan<- struct{}) *Follower {
	all.mu.Lock()
	defer all.mu.Unlock()
	t := all.tails[p]
	if t == nil {
		ctx, stop := context.WithCancel(context.Background())
		t = &tail{all: all, partition: p, stop: stop, state: State{Head: waltz.None}, followers: map[*Follower]struct{}{}}
		t.running.Go(func() { t.run(ctx) })
		all.tails[p] = t
	}
	f := &Follower{tail: t, wake: wake}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.followers[f] = struct{}{}
	return f
}

// Leave removes the follower. The last one waits until the subscription has ended.
func (f *Follower) Leave() {
	t := f.tail
	t.all.mu.Lock()
	t.mu.Lock()
	delete(t.followers, f)
	last := len(t.followers) == 0
	t.mu.Unlock()
	if last {
		delete(t.all.tails, t.partition)
	}
	t.all.mu.Unlock()
	if last {
		t.stop()
		t.running.Wait()
	}
}

// State returns what is known of the partition now.
func (f *Follower) State() State {
	f.tail.mu.RLock()
	defer f.tail.mu.RUnlock()
	return f.tail.state
}

// After returns some of the transactions that directly follow a position, with their data. It returns
// none if they are not in memory, or follow a transaction with another stamp. Don't change them.
func (f *Follower) After(p Position) []waltz.Committed {
	f.tail.mu.RLock()
	defer f.tail.mu.RUnlock()
	return f.tail.recent.after(p)
}

// publish changes the tail, and wakes its followers.
func (t *tail) publish(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
	for f := range t.followers {
		parallel.Wake(f.wake)
	}
}

func (t *tail) run(ctx context.Context) {
	for restarts := 0; ; {
		head, err := t.findHead(ctx)
		if err == nil {
			t.publish(func() { t.state = State{Head: head.ID, Restarts: restarts} })
			restarts++
			err = t.follow(ctx, head)
			t.publish(func() { t.recent = recent{} }) // the log may have lost them
		}
		if !aboutTransactions(err) {
			t.publish(func() { t.state.Trouble = err })
		}
		if retry.Sleep(ctx, min(t.all.probeEvery, restartPauseMax)) != nil {
			return
		}
	}
}

// aboutTransactions reports whether an error concerns only the followers that need certain transactions.
// They meet it when they read those.
func aboutTransactions(err error) bool {
	return errors.Is(err, waltz.ErrDiverged) || errors.Is(err, waltz.ErrOutOfRange) ||
		errors.Is(err, waltz.ErrCorrupt) || errors.Is(err, waltz.ErrTrimmed)
}

func (t *tail) findHead(ctx context.Context) (Position, error) {
	ctx, cancel := context.WithTimeout(ctx, t.all.probeWait)
	defer cancel()
	end, err := t.all.client.Bounds(ctx, t.partition)
	return Position{end.HighWaterMark, end.Stamp}, err
}

// StampOf returns the stamp of a transaction. It is 0 for None, and if the transaction is damaged or
// discarded, since what follows may be readable.
func StampOf(ctx context.Context, c *waltz.Client, p waltz.Partition, id waltz.ID) (waltz.Stamp, error) {
	if id == waltz.None {
		return 0, nil
	}
	found, err := c.Fetch(ctx, p, []waltz.ID{id})
	switch {
	case errors.Is(err, waltz.ErrCorrupt), errors.Is(err, waltz.ErrTrimmed):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return found[0].Stamp, nil
}

// follow receives what comes after head, until the subscription ends.
func (t *tail) follow(ctx context.Context, head Position) error {
	o := waltz.SubscribeOptions{Partition: t.partition, From: head.ID + 1, Stamp: head.Stamp, BufferBytes: bufferBytes}
	subscription, err := t.all.client.Subscribe(ctx, o)
	if err != nil {
		return err
	}
	defer func() { _ = subscription.Close() }() // it never fails
	for {
		waiting, cancel := context.WithTimeout(ctx, t.all.probeEvery)
		batch, err := subscription.Next(waiting, 0)
		silent := errors.Is(err, context.DeadlineExceeded)
		cancel()
		switch {
		case silent:
			t.probe(ctx)
		case err != nil:
			return err
		default:
			t.publish(func() {
				t.recent.add(head, batch.Transactions, t.all.recentBytes)
				t.state.Head = batch.HighWaterMark
				t.state.Trouble = nil
			})
			head = Position{batch.HighWaterMark, batch.Stamp}
		}
	}
}

func (t *tail) probe(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, t.all.probeWait)
	defer cancel()
	_, err := t.all.client.HighWaterMark(ctx, t.partition)
	if err != nil || t.state.Trouble != nil { // only this goroutine writes the state
		t.publish(func() { t.state.Trouble = err })
	}
}
