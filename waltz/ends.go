package waltz

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/rounds"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// End is the last committed transaction of a partition. Its fields are ID and Stamp. An empty partition ends with [None].
type End = txn.Point

// Ends is like [Client.HighWaterMark], for several partitions at once. It returns their ends in the same order.
// Call it before a read that must see every transaction that was acknowledged so far.
//
// With a log in PostgreSQL, Ends usually asks only the database, in one round trip for all concurrent calls.
// So its success does not show that a partition's owner can be reached.
func (c *Client) Ends(ctx context.Context, partitions ...Partition) ([]End, error) {
	for _, p := range partitions {
		if err := c.check(p); err != nil {
			return nil, fmt.Errorf("high-water mark of partition %d: %w", p, err)
		}
	}

	ends := make([]End, len(partitions))
	var open []int
	stored := c.stored.ask(ctx, partitions)
	asked := time.Now()
	for i, p := range partitions {
		end, found := stored[p]
		if found && c.stored.awaitCommit(ctx, p, end, asked) {
			ends[i] = end
		} else {
			open = append(open, i)
		}
	}

	askOwner := func(ctx context.Context, n int) error {
		i := open[n]
		b, err := c.bounds(ctx, partitions[i])
		if err != nil {
			return fmt.Errorf("high-water mark of partition %d: %w", partitions[i], err)
		}
		ends[i] = End{ID: b.HighWaterMark, Stamp: b.Stamp}
		return nil
	}

	var err error
	if len(open) == 1 { // it needs no goroutine
		err = askOwner(ctx, 0)
	} else if len(open) > 1 {
		err = parallel.Each(ctx, len(open), len(open), askOwner)
	}
	if err != nil {
		return nil, err
	}
	return ends, nil
}

// endReader is the extension of a transport whose storage is one database, which the client can ask itself.
type endReader interface {
	// StoredEnds returns the last stored transaction of some partitions, which may be uncommitted. owners has the address
	// of each partition's server. The result lacks a partition if that server may have moved to another copy of the storage.
	StoredEnds(ctx context.Context, owners map[Partition]string) (map[Partition]End, error)
}

const (
	// storageWait is how long a caller waits for the storage before it asks the owner. Appends that are stuck may
	// hold all connections, so after such a wait the storage is not asked for storagePause.
	storageWait  = 250 * time.Millisecond
	storagePause = time.Second
	// commitWait is how long a caller waits to see a stored transaction in a feed. The owner may be unable to commit
	// that transaction, for example after its wait for a standby was canceled.
	commitWait = 50 * time.Millisecond
)

// storedEnds finds the ends of partitions without their owners. An answer of the storage counts under three conditions:
//
//   - The owner still uses that storage. It acknowledges only what is stored, so the answer includes all acknowledged
//     transactions.
//   - The answer shows that the log has all that the client has seen. Only the owner can tell what a log has lost.
//   - The client has seen that the answer's transaction is committed.
//
// Otherwise the caller asks the owner, who also reports all errors.
type storedEnds struct {
	watcher  *watcher
	storage  endReader // nil if the transport has none
	question rounds.Question[Partition, map[Partition]End]
	feeds    []atomic.Int32            // by partition: the number of subscriptions
	late     atomic.Pointer[time.Time] // when the storage last took longer than storageWait
}

func newStoredEnds(c *Client) *storedEnds {
	s := &storedEnds{watcher: c.watcher, feeds: make([]atomic.Int32, c.cluster.partitions)}
	s.storage, _ = c.transport.Extension.(endReader)
	s.question.Life = c.ctx
	s.question.Go = c.spawn

	// A canceled statement would cost its connection, so the round continues even if all callers have given up.
	s.question.Ask = func(_ context.Context, partitions []Partition) (map[Partition]End, error) {
		return s.read(c.ctx, partitions)
	}
	return s
}

// ask returns the stored ends that meet the first two conditions. The caller must not change them.
func (s *storedEnds) ask(ctx context.Context, partitions []Partition) map[Partition]End {
	if s.storage == nil {
		return nil
	}

	if late := s.late.Load(); late != nil && time.Since(*late) < storagePause {
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, storageWait)
	defer cancel()
	ends, err := s.question.Answer(limited, partitions...) // after an error, the owner is asked instead

	// While earlier rounds hang, no new one begins that could notice the delay.
	if waitedInVain := err != nil && limited.Err() != nil && ctx.Err() == nil; waitedInVain {
		s.late.Store(new(time.Now()))
	}
	return ends
}

// read is one round of ask.
func (s *storedEnds) read(ctx context.Context, partitions []Partition) (map[Partition]End, error) {
	// What the client sees later may be above the answer, so the expectations come first.
	expected := map[Partition]End{}
	owners := map[Partition]string{}
	for _, p := range partitions {
		if least, owner := s.watcher.expected(p); owner != "" {
			expected[p] = least
			owners[p] = owner
		}
	}
	if len(owners) == 0 {
		return map[Partition]End{}, nil
	}

	late := time.AfterFunc(storageWait, func() { s.late.Store(new(time.Now())) })
	ends, err := s.storage.StoredEnds(ctx, owners)
	late.Stop()
	if err != nil {
		return nil, err
	}
	for p, end := range ends {
		if end.Stamp != expected[p].Stamp || end.ID < expected[p].ID {
			delete(ends, p)
		}
	}
	return ends, nil
}

// awaitCommit reports whether a stored transaction is known to be committed. If a feed may soon show that, it waits
// until commitWait after the storage has answered.
func (s *storedEnds) awaitCommit(ctx context.Context, p Partition, end End, answered time.Time) bool {
	seen, more := s.watcher.seen[p].Has(end)
	if seen || s.feeds[p].Load() == 0 {
		return seen
	}

	late := time.NewTimer(commitWait - time.Since(answered))
	defer late.Stop()
	for !seen {
		select {
		case <-more:
		case <-late.C:
			return false
		case <-ctx.Done():
			return false
		}
		seen, more = s.watcher.seen[p].Has(end)
	}
	return true
}
