package waltz

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
)

// startProxy returns a link to a server. It cuts each connection in the middle of a message, after
// up to cutAt bytes of requests or an eighth of that of answers. With 0, it never does.
func startProxy(t testing.TB, to string, cutAt int64) *tcplink.Link {
	l, err := tcplink.Listen("127.0.0.1:0", to)
	require.NoError(t, err)
	l.LimitBytes(cutAt, cutAt/8)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

// I2, I4, I8: connections break all the time, and some callers give up and call
// Resolve later. Every append must end with the truth, and must be in the log once.
func TestAppendsOverBreakingConnections(t *testing.T) {
	log := newFakeLog(3)
	p := startProxy(t, log.start(t).addr, 40_000)
	c := dial(t, p.Address(), Options{})
	const goroutines, each = 16, 60
	type answer struct {
		p  Partition
		id ID
		n  uint64
	}
	answers := make(chan answer, goroutines*each)
	var wg sync.WaitGroup
	for g := range goroutines {
		wg.Go(func() {
			for i := range each {
				n := uint64(g*each + i)
				part := Partition(n % 3)
				data := binary.LittleEndian.AppendUint64(make([]byte, 0, 300), n)
				id, err := appendImpatiently(t, c, part, Transaction{Data: data[:300]}, time.Duration(i%4)*time.Millisecond)
				if err != nil {
					t.Errorf("append %d: %v", n, err)
					return
				}
				answers <- answer{part, id, n}
			}
		})
	}
	wg.Wait()
	close(answers)
	count := 0
	for a := range answers {
		count++
		r, _, err := record.Decode(log.parts[a.p].frames[a.id])
		require.NoError(t, err)
		require.Equal(t, a.n, binary.LittleEndian.Uint64(r.Data), "partition %d transaction %d", a.p, a.id)
	}
	require.Equal(t, goroutines*each, count)
	require.Equal(t, count, log.len(0)+log.len(1)+log.len(2), "nothing is there twice")
	require.Positive(t, p.Cuts(), "nothing was tested")
}

// appendImpatiently appends with a short deadline, and calls Resolve if the outcome
// is unknown.
func appendImpatiently(t testing.TB, c *Client, p Partition, tx Transaction, patience time.Duration) (ID, error) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond+patience)
		id, err := c.Append(ctx, p, tx)
		cancel()
		var unknown *UnknownError
		if errors.As(err, &unknown) {
			return c.Resolve(testContext(t), unknown)
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			return id, err
		}
	}
}

// I6 over breaking connections.
func TestFeedOverBreakingConnections(t *testing.T) {
	log := newFakeLog(1)
	log.fill(0, 10000, 200)
	p := startProxy(t, log.start(t).addr, 8_000_000)
	c := dial(t, p.Address(), Options{})
	all := follow(t, subscribe(t, c, SubscribeOptions{BufferBytes: 1 << 16}), 9999, 700)
	requireDense(t, 0, 9999, all)
	all, err := collect(t, c, 0, 0, 9999)
	require.NoError(t, err)
	requireDense(t, 0, 9999, all)
	require.Positive(t, p.Cuts(), "nothing was tested")
}

// If messages get lost without an error, the connection ends when the next sign of
// life is missing. Here the proxy ends it.
func TestIdleSubscriptionFollowsACutConnection(t *testing.T) {
	log := newFakeLog(1)
	log.fill(0, 1, 8)
	p := startProxy(t, log.start(t).addr, 0)
	c := dial(t, p.Address(), Options{})
	s := subscribe(t, c, SubscribeOptions{})
	for want := range ID(5) {
		b, err := s.Next(testContext(t), 0)
		require.NoError(t, err)
		require.Equal(t, want, b.HighWaterMark)
		p.Cut()
		id, err := c.Append(testContext(t), 0, Transaction{})
		require.NoError(t, err)
		require.Equal(t, want+1, id)
	}
}
