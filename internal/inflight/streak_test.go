package inflight

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

func TestOnlyAStreakReservesNewRows(t *testing.T) {
	log, err := waltz.Dial(t.Context(), "file://"+t.TempDir(), waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}})
	require.NoError(t, err)
	defer log.Close()
	p := New(log, 0)
	var last uint64
	newRow := func(table waltz.LockName) Row {
		last++
		return Row{Lock: waltz.LockID{Name: table, ID: last}}
	}
	loseTwice := func() {
		row, now := newRow("wallets"), time.Now()
		p.mu.Lock()
		defer p.mu.Unlock()
		for range 2 {
			p.noteConflictLocked([]Change{{Row: row, Read: true, id: row.lineID()}}, now, now)
		}
	}
	rounds := func(table waltz.LockName, decisions int) (n int) {
		for range decisions {
			row, ticket := newRow(table), p.Ticket(func(context.Context, waltz.Partition, waltz.ID) error { return nil })
			require.NoError(t, ticket.Begin(waltz.None))
			if _, _, err := ticket.Read(row, false); errors.Is(err, ErrWait) {
				n++
				require.NoError(t, ticket.Wait(t.Context()))
			}
			_, err := ticket.Append(t.Context(), waltz.Transaction{}, []Change{{Row: row, Read: true}})
			require.NoError(t, err)
			ticket.End()
		}
		return n
	}

	require.Zero(t, rounds("wallets", 3), "without a rival")

	for range 3 {
		loseTwice()
		require.Zero(t, rounds("wallets", 1), "with wins between the losses")
	}

	loseTwice()
	loseTwice()
	require.Zero(t, rounds("seats", 3), "in another table")
	require.Positive(t, rounds("wallets", guessesMax))
	require.Zero(t, rounds("wallets", 3), "after the rival has left")
}
