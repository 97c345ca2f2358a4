package partition

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/internal/txn"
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
				ended <- b.Reserve(t.Context(), 1, nil, func(g Grant) error {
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
