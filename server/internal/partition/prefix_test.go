package partition

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/fakestore"
	"github.com/waltz-log/waltz/server/internal/feed"
)

func logWithStamps(stamps ...txn.SessionID) *fakestore.Log {
	log := fakestore.New()
	for id, stamp := range stamps {
		log.Fill(record.Append(nil, &record.Record{ID: txn.ID(id), Stamp: stamp, Request: request(uint64(1000 + id))}, nil))
	}
	return log
}

func TestKept(t *testing.T) {
	s, err := logWithStamps(0, 20, 20, 40, 60).Open(t.Context(), 0, nil)
	require.NoError(t, err)
	defer s.Close(t.Context())
	for _, c := range []struct {
		name     string
		stamp    txn.SessionID
		id, kept txn.ID
	}{
		{"its own stamp", 20, 2, 2},
		{"a later stamp", 40, 1, 1},
		{"no stamp", 0, 9, 9},
		{"trimmed without its stamp", 10, 0, 0},
		{"an ID that was used again", 20, 4, 2},
		{"beyond the end", 60, 9, 4},
		{"a lost session", 30, 3, txn.None},
	} {
		require.Equal(t, c.kept, inherited(s).Kept(txn.Point{ID: c.id, Stamp: c.stamp}), c.name)
	}
}

type uncounted struct{}

func (uncounted) Fed(int, bool) {}

// Another server has let the log grow again, so its length shows nothing.
func TestReadersDontContinueInAnotherHistory(t *testing.T) {
	var log atomic.Pointer[fakestore.Log]
	log.Store(logWithStamps(20, 20))
	b := start(t, func(o *Options) {
		o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
			return log.Load().Open(ctx, p, committed)
		}
	}).ready()
	defer b.done()
	err := b.tail.Subscribe(b.Partition, uncounted{}, feed.Options{HighWaterMark: txn.None}).Run(b.ctx, func(fed *wire.Fed) error {
		if fed.Stamp != 20 {
			return errors.New("the feed has continued")
		}
		b.log = log.Swap(logWithStamps(20, 30, 30))
		b.lose(0)
		return nil
	})
	requireReason(t, err, wire.Unavailable)
	requireReason(t, b.CheckSeen(b.ctx, txn.Point{ID: 1, Stamp: 20}), wire.Diverged)

	committed := again(b.attempt(1002, 1))
	committed.Seen = txn.Point{ID: 1, Stamp: 20}
	require.Equal(t, txn.ID(2), b.append(committed).id, "an older server may have taken it (I8)")
}

// failingOver reads transaction 0 from a lost history, and the others from the log.
type failingOver struct{ aheadOf }

func (f failingOver) ReadWithoutData(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error) {
	if first == 0 {
		return logWithStamps(20).Frame(0, 0), nil
	}
	return f.aheadOf.ReadWithoutData(ctx, first, last, bytesMax)
}

func TestALossWhileReadingAhead(t *testing.T) {
	log := fakestore.New()
	log.Fill(written(0, 5))
	b := start(t, func(o *Options) {
		o.Ahead = func(context.Context) (Reader, txn.ID, error) { return failingOver{aheadOf{log}}, 5, nil }
		o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
			return log.Open(ctx, p, committed)
		}
	}).ready()
	defer b.done()
	b.remembers(0, 100, 5, 105)
}

func TestASearchOfAnotherSessionProvesNothing(t *testing.T) {
	b := start(t, func(o *Options) { o.WindowTransactions = 8 }).ready()
	defer b.done()
	committed := again(b.attempt(1, txn.None))
	for n := range uint64(20) {
		b.append(b.attempt(1+n, txn.None))
	}
	n := b.sendGroup(Group{From: b, Attempts: []wire.Attempt{committed}, searchedBefore: 20, searchedIn: 77})
	b.eventually(func() bool { return b.answer(n).given }, "an answer")
	require.Equal(t, answer{given: true, id: 0}, b.answer(n))
}
