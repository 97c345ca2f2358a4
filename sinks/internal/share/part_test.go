package share_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/sinks/internal/share"
	"github.com/waltz-log/waltz/waltz"
)

// pieces is a log whose subscriptions deliver given pieces. The first subscription gets the first
// list, and so on.
type pieces struct{ feeds [][]waltz.Batch }

func (*pieces) LogID() string   { return "pieces" }
func (*pieces) Partitions() int { return 1 }
func (*pieces) HighWaterMark(context.Context, waltz.Partition) (waltz.ID, error) {
	return waltz.None, nil
}

func (p *pieces) Stamp(context.Context, waltz.Partition, waltz.ID) (waltz.Stamp, error) {
	return 0, nil
}

func (p *pieces) Subscribe(context.Context, waltz.SubscribeOptions) (driver.Feed, error) {
	f := &pieceFeed{p.feeds[0]}
	p.feeds = p.feeds[1:]
	return f, nil
}

type pieceFeed struct{ rest []waltz.Batch }

func (f *pieceFeed) Close() error { return nil }
func (f *pieceFeed) Next(context.Context, int) (waltz.Batch, error) {
	b := f.rest[0]
	f.rest = f.rest[1:]
	return b, nil
}

// batch returns the transactions from one ID to another. end is the end of the log at that time.
func batch(from, to, end waltz.ID) waltz.Batch {
	b := waltz.Batch{HighWaterMark: to, Committed: end}
	for id := from; id <= to; id++ {
		b.Transactions = append(b.Transactions, waltz.Committed{ID: id})
	}
	return b
}

// A follower that joins in the middle of a piece gets only the rest of it.
func TestJoinInTheMiddle(t *testing.T) {
	log := share.New(&pieces{[][]waltz.Batch{
		{batch(0, 0, 0)}, // the first follower, which reaches the end of the log
		{batch(1, 5, 5)}, // the subscription that it then shares
		{batch(0, 3, 3)}, // the second follower
	}}, nil)
	o := waltz.SubscribeOptions{}
	first, err := log.Subscribe(t.Context(), o)
	require.NoError(t, err)
	for _, want := range []waltz.ID{0, 5} {
		b, err := first.Next(t.Context(), 100)
		require.NoError(t, err)
		require.Equal(t, want, b.HighWaterMark)
	}
	second, err := log.Subscribe(t.Context(), o)
	require.NoError(t, err)
	_, err = second.Next(t.Context(), 100)
	require.NoError(t, err)
	b, err := second.Next(t.Context(), 100)
	require.NoError(t, err)
	require.Equal(t, batch(4, 5, 5), b)
	require.NoError(t, log.Close())
}
