package partition

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/sequencer"
	"github.com/waltz-log/waltz/server/internal/fakestore"
)

// logOf makes records with data of the given sizes. Each took a lock with the number of
// its ID.
func logOf(sizes ...int) record.Frame {
	room := 0
	for _, size := range sizes {
		room += size + 256
	}
	f := make(record.Frame, 0, room) // growing it would copy megabytes again and again
	for id, size := range sizes {
		r := record.Record{ID: txn.ID(id), Stamp: 1, Time: txn.Timestamp(id + 1), Request: request(uint64(1000 + id)), Data: make([]byte, size)}
		f = record.Append(f, &r, []txn.Lock{lock(write, txn.LockHash(id))})
	}
	return f
}

// countedReads is a session that counts the bytes that are read from it.
type countedReads struct {
	Session
	bytes *atomic.Int64
}

func (c countedReads) Read(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error) {
	f, err := c.Session.Read(ctx, first, last, bytesMax)
	c.bytes.Add(int64(len(f)))
	return f, err
}

// openCounted opens a partition on a log and returns how much of it was read.
func openCounted(t require.TestingT, frame record.Frame, change func(*Options)) (b *bundle, read int64) {
	log, bytes := fakestore.New(), new(atomic.Int64)
	log.Fill(frame)
	b = start(t, func(o *Options) {
		o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
			s, err := log.Open(ctx, p, committed)
			if err != nil {
				return nil, err
			}
			return countedReads{s, bytes}, nil
		}
		change(o)
	}).ready()
	b.log = log // so that its session ends with the test
	return b, bytes.Load()
}

// A partition that opens reads no more bytes than the limit, whatever the size of the
// transactions. And it uses most of that limit.
func TestOpeningReadsABoundedNumberOfBytes(t *testing.T) {
	const most = 8 << 20
	small, large := slices.Repeat([]int{100}, 900), slices.Repeat([]int{64 << 10}, 400)
	for name, test := range map[string]struct {
		sizes []int
		least int // transactions that are remembered
	}{
		"all are large":         {large, 100},
		"all are small":         {small, 900},
		"the last ones are":     {slices.Concat(small, large), 100},
		"the first ones are":    {slices.Concat(large, small), 900 + 50},
		"one in the middle is":  {slices.Concat(small[:400], []int{1 << 20}, small[:400]), 801},
		"the last one is":       {slices.Concat(small[:400], []int{4 << 20}), 0},
		"some of the first are": {slices.Concat(large[:100], small[:200], large[:60], small[:100]), 160},
	} {
		t.Run(name, func(t *testing.T) {
			b, read := openCounted(t, logOf(test.sizes...), func(o *Options) { o.TailBytesMax = most })
			defer b.done()
			require.LessOrEqual(t, read, int64(most+2*tailChunkBytes+(4<<20)), "what was read ahead comes on top")
			last := txn.ID(len(test.sizes)) - 1
			if test.least > 0 {
				got := b.append(b.attempt(5000, last-txn.ID(test.least), lock(write, txn.LockHash(last))))
				require.Equal(t, last, got.no.TransactionID, "a conflict is known, not guessed: %v", got.no)
			}
			got := b.append(b.attempt(5001, last, lock(write, txn.LockHash(last))))
			require.Equal(t, last+1, got.id, "%v", got.no)
		})
	}
}

// Whatever the sizes and the damage, the partition remembers a run of transactions
// without gaps, up to the end of the log.
func TestTailIsWhatTheLogEndsWith(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sizes := rapid.SliceOfN(rapid.SampledFrom([]int{0, 10, 1000, 20_000}), 1, 400).Draw(t, "sizes")
		high := txn.ID(len(sizes)) - 1
		log := fakestore.New()
		log.Fill(logOf(sizes...))
		bad := txn.None
		if rapid.Bool().Draw(t, "damaged") {
			first := rapid.IntRange(0, len(sizes)-1).Draw(t, "first")
			bad = txn.ID(rapid.IntRange(first, len(sizes)-1).Draw(t, "last"))
			log.Damage(txn.ID(first), bad)
		}
		session, err := log.Open(t.Context(), 0, func(txn.ID) {})
		require.NoError(t, err)
		defer log.End(0, nil)
		oldest := txn.ID(rapid.IntRange(0, len(sizes)).Draw(t, "oldest"))
		got := tail{reader: session, left: rapid.SampledFrom([]int{0, 5000, 100_000, 1 << 30}).Draw(t, "bytes")}
		all := got.left == 1<<30
		require.NoError(t, got.read(t.Context(), oldest, high))
		next := got.next
		require.Greater(t, next, bad)
		require.GreaterOrEqual(t, next, min(oldest, high+1))
		if all {
			require.Equal(t, max(min(oldest, high+1), bad+1), next)
		}
		for _, d := range slices.Backward(got.digests) {
			want := &sequencer.Digest{First: next}
			want.Add(log.Frame(next, next+txn.ID(d.Len())-1))
			require.Equal(t, want, d)
			next += txn.ID(d.Len())
		}
		require.Equal(t, high+1, next)
	})
}

// Only a few partitions read the end of their log at a time. The others wait, and then
// open, too.
func TestFewPartitionsReadTheirTailAtATime(t *testing.T) {
	places := make(chan struct{}, 1)
	places <- struct{}{}
	log := fakestore.New()
	log.Fill(logOf(1))
	b := start(t, func(o *Options) {
		o.Rebuilds = places
		o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
			return log.Open(ctx, p, committed)
		}
	})
	defer b.done()
	defer log.End(0, nil)
	b.eventually(func() bool { return log.Sessions() == 1 }, "a session is open")
	require.Error(t, b.Ready())
	<-places
	b.ready()
	require.Empty(t, places)
}
