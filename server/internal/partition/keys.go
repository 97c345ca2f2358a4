package partition

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/sequencer"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/keyindex"
)

// keysChunkBytes is about how much one read brings. The owner may have to wait while that is added to the index.
const keysChunkBytes = 256 << 10

// recentKeys is the index of the last day's keys. It exists only while attempts ask for it, so other partitions pay
// nothing. The owner adds what it commits, and a goroutine reads what was committed before.
type recentKeys struct {
	p        *Partition
	index    *keyindex.Index
	unfilled atomic.Pointer[wire.Error] // the refusal of new keys; nil when the goroutine has read all
	used     time.Time                  // when an attempt last asked

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// takeOnce hands an attempt to the sequencer that must not repeat a key or a named request. It returns a refusal if
// the index can't tell.
func (o *owner) takeOnce(g *Group, a *wire.Attempt) (sequencer.Outcome, *wire.Error) {
	if o.keys == nil {
		o.keys = startKeys(o.p, o.seq.Committed())
	}
	o.keys.used = o.p.o.Now()

	incomplete := o.keys.incomplete()
	outcome := o.seq.TakeOnce(g.From, a.Seq, &a.Attempt, o.keys.index, incomplete == nil)
	switch {
	case outcome != sequencer.KeysUnknown:
		return outcome, nil
	case incomplete != nil:
		return outcome, incomplete
	}
	return outcome, wire.Refuse(wire.NotOpen, "partition %d has too many locks in flight to check a key", o.p.o.Partition)
}

// indexKeys adds a committed frame to the index, if there is one that is still in use.
func (o *owner) indexKeys(f *sequencer.Frame) {
	switch {
	case o.keys == nil:
	case o.p.o.Now().Sub(o.keys.used) > keyindex.Window:
		o.dropKeys()
	default:
		o.keys.index.Add(f.Records)
	}
}

func (o *owner) dropKeys() {
	if o.keys == nil {
		return
	}
	o.keys.cancel()
	o.keys.running.Wait()
	o.keys.index.Close()
	o.keys = nil
}

// startKeys begins an index, and reads the log up to transaction last in the background.
func startKeys(p *Partition, last txn.ID) *recentKeys {
	ctx, cancel := context.WithCancel(p.ctx)
	k := &recentKeys{p: p, index: keyindex.New(p.o.KeyRoom), cancel: cancel}
	k.unfilled.Store(wire.Refuse(wire.NotOpen, "partition %d is reading the idempotency keys of the last day", p.o.Partition))
	k.running.Go(func() {
		k.fill(ctx, last)
		for retry.Sleep(ctx, time.Minute) == nil {
			k.index.Expire(p.o.Now())
		}
	})
	return k
}

// incomplete returns the refusal of new keys, or nil if the index has all keys of the last day.
func (k *recentKeys) incomplete() *wire.Error {
	if why := k.unfilled.Load(); why != nil {
		return why
	}
	if at := k.index.CompleteAt(); at.After(k.used) {
		return wire.Refuse(wire.NotOpen, "the server of partition %d has no room for a day's idempotency keys and request IDs, so it takes no new ones until %s: "+
			"restart it with a higher GOMEMLIMIT", k.p.o.Partition, at.UTC().Format(time.RFC3339))
	}
	return nil
}

// fill reads the last day of the log. It skips what is discarded, and waits for what is damaged or unreachable.
func (k *recentKeys) fill(ctx context.Context, last txn.ID) {
	pauses := retry.Backoff{Min: k.p.o.ReopenFirst, Max: k.p.o.ReopenMax}
	for next := txn.None; next <= last; {
		after, err := k.step(ctx, next, last)
		if why, refused := errors.AsType[*wire.Error](err); refused && why.Reason == wire.Trimmed && why.TransactionID > next {
			after, err = why.TransactionID, nil
		}
		if err == nil {
			next = after
			continue
		}

		k.unfilled.Store(wire.Refuse(wire.NotOpen, "partition %d can't read the idempotency keys of the last day: %v", k.p.o.Partition, err))
		if pauses.Wait(ctx) != nil {
			return
		}
	}
	k.unfilled.Store(nil)
}

// step adds some transactions from next on, and returns the one after them. For None, it finds the first one of the window.
func (k *recentKeys) step(ctx context.Context, next, last txn.ID) (txn.ID, error) {
	if next == txn.None {
		return k.p.At(ctx, txn.TimestampOf(k.p.o.Now().Add(-keyindex.Window)))
	}

	session := k.p.session.Load()
	if session == nil {
		return next, k.p.notOpen()
	}
	frame, err := session.ReadWithoutData(ctx, next, last, keysChunkBytes)
	if err != nil { // only Read knows the archive, and what is discarded
		frame, err = k.p.Read(ctx, next, last, keysChunkBytes)
	}
	if err != nil {
		return next, err
	}

	whole, after, err := verified(frame, next)
	k.index.Add(frame[:whole])
	return after, err
}
