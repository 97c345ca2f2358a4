package waltz

import (
	"context"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/memnet"
	"github.com/waltz-log/waltz/proto/clientpb"
)

// twoOwners has two servers in memory. Partition 0 moves between them, and partition 1 stays on the
// first.
type twoOwners struct {
	servers [2]*fake
	owner   atomic.Int32
	closed  [2]atomic.Bool // by partition
	c       *Client
}

func newTwoOwners(t *testing.T) *twoOwners {
	w, log := &twoOwners{}, newFakeLog(2)
	nets := map[string]*memnet.Listener{"a": memnet.Listen("a"), "b": memnet.Listen("b")}
	for i, name := range []string{"a", "b"} {
		w.servers[i] = log.serve(t, nets[name])
		w.servers[i].set(func(f *fake) {
			f.onAppend = func(tx *clientpb.Transaction) *clientpb.Refused {
				switch {
				case w.closed[tx.GetPartition()].Load():
					return &clientpb.Refused{Reason: clientpb.Reason_REASON_NOT_OPEN}
				case tx.GetPartition() == 0 && int(w.owner.Load()) != i:
					return &clientpb.Refused{Reason: clientpb.Reason_REASON_NOT_OWNER}
				}
				return nil
			}
		})
	}
	w.move()
	var err error
	w.c, err = Dial(t.Context(), "test://", Options{Schemes: []Scheme{{Name: "test", Open: func(context.Context, *url.URL) (Transport, error) {
		return Transport{Addresses: []string{"a"}, Dial: func(ctx context.Context, addr string) (net.Conn, error) { return nets[addr].Dial(ctx) }}, nil
	}}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.c.Close()) })
	return w
}

func (w *twoOwners) move() {
	to := 1 - w.owner.Load()
	w.owner.Store(to)
	for _, f := range w.servers {
		f.set(func(f *fake) { f.owners = []string{[]string{"a", "b"}[to], "a"} })
	}
}

// A move costs no time, whatever trouble the client has had before or has with another partition.
func TestMovesAreNotDelayedByOtherTrouble(t *testing.T) {
	for name, trouble := range map[string]func(*testing.T, *twoOwners){
		"after an outage": func(t *testing.T, w *twoOwners) {
			w.closed[0].Store(true)
			time.AfterFunc(10*time.Second, func() { w.closed[0].Store(false) })
			_, err := w.c.Append(t.Context(), 0, Transaction{})
			require.NoError(t, err)
		},
		"another partition is down": func(t *testing.T, w *twoOwners) {
			w.closed[1].Store(true)
			go func() { _, _ = w.c.Append(t.Context(), 1, Transaction{}) }()
			time.Sleep(10 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTwoOwners(t)
				trouble(t, w)
				for range 7 {
					time.Sleep(200 * time.Millisecond)
					w.move()
					began := time.Now()
					_, err := w.c.Append(t.Context(), 0, Transaction{})
					require.NoError(t, err)
					require.Less(t, time.Since(began), 50*time.Millisecond)
				}
			})
		})
	}
}

// An idle feed follows each move as quickly as the first.
func TestIdleFeedFollowsMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTwoOwners(t)
		feed := subscribe(t, w.c, SubscribeOptions{})
		for range 12 {
			time.Sleep(1500 * time.Millisecond)
			w.move()
		}
		_, err := w.c.Append(t.Context(), 0, Transaction{})
		require.NoError(t, err)
		began := time.Now()
		_, err = feed.Next(t.Context(), 0)
		require.NoError(t, err)
		require.Less(t, time.Since(began), 50*time.Millisecond)
	})
}
