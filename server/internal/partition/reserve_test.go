package partition

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
)

// When a session ends, so do its reservations. An attempt that was held is told that nothing was done.
func TestReservationsEndWithTheSession(t *testing.T) {
	for name, end := range map[string]func(*bundle){
		"lost":    func(b *bundle) { b.lose(0) },
		"stalled": (*bundle).stall,
	} {
		t.Run(name, func(t *testing.T) {
			b := start(t, nil).ready()
			defer b.done()
			granted := make(chan Grant, 1)
			ended := make(chan error)
			go func() {
				ended <- b.Reserve(t.Context(), "client", 1, nil, func(g Grant) error {
					granted <- g
					return nil
				})
			}()
			require.Equal(t, Grant{Last: txn.None}, <-granted)
			held := b.attempt(1, txn.None, lock(write, 5))
			held.Contender = 2
			n := b.send(held, b.attempt(2, txn.None))
			b.eventually(func() bool { return b.waiting() == 1 }, "the attempt without a contender is answered")
			end(b)
			b.await()
			require.Equal(t, wire.NotOpen, b.answer(n).no.Reason)
			require.NoError(t, <-ended)
			require.Len(t, b.records(), 1)
		})
	}
}

// reserve asks for the whole partition, until ctx ends. The channel is closed by the grant.
func (b *bundle) reserve(ctx context.Context, connection string) <-chan struct{} {
	granted := make(chan struct{})
	go func() {
		_ = b.Reserve(ctx, connection, 1, nil, func(Grant) error {
			close(granted)
			return nil
		})
	}()
	synctest.Wait()
	return granted
}

// held reports whether the attempt of another contender has to wait.
func (b *bundle) held(request uint64) bool {
	a := b.attempt(request, txn.None, lock(txn.LockAppend, 5))
	a.Contender = 2
	n := b.send(a)
	synctest.Wait()
	return !b.answer(n).given
}

// A client asks for as many reservations as it may, and never releases one.
func TestAClientThatHangsHoldsUpOthersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, nil).ready()
		defer b.done()
		began := time.Now()
		for range reservationsPerConnectionMax {
			b.reserve(t.Context(), "hanging")
		}
		reason, _ := wire.ReasonOf(b.Reserve(t.Context(), "hanging", 1, nil, func(Grant) error { return nil }))
		require.Equal(t, wire.Unavailable, reason)

		sound, release := context.WithCancel(t.Context())
		<-b.reserve(sound, "sound")
		require.Equal(t, reservedMax, time.Since(began))
		require.True(t, b.held(1))
		release()

		<-b.reserve(t.Context(), "hanging")
		require.False(t, b.held(2), "the connection is suspended")
		<-time.After(suspension)
		<-b.reserve(t.Context(), "hanging")
		require.True(t, b.held(3), "the suspension is over")
	})
}
