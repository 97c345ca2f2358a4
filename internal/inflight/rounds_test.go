package inflight

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

type countingLog struct{ appended waltz.ID }

func (l *countingLog) Append(context.Context, waltz.Partition, waltz.Transaction) (waltz.ID, error) {
	l.appended++
	return l.appended - 1, nil
}

func TestAColdDecisionLoadsOutsideOfRounds(t *testing.T) {
	log := &countingLog{}
	p := New(log, 0)
	hot := Row{Lock: waltz.LockName("wallets").Text("hot")}
	p.rounds.contended[hot.lineID()] = &contendedRow{lock: hot.Lock}
	p.rounds.open = &round{members: 1}
	cold := p.Ticket(func(context.Context, waltz.Partition, waltz.ID) error { return nil })
	defer cold.End()
	cold.ExpectLoads()
	execute := func(inRound bool) error {
		require.NoError(t, cold.Begin(waltz.None))
		_, _, err := cold.Read(hot, false)
		require.NoError(t, err, "it continues to its other rows")
		require.Equal(t, inRound, cold.round != nil)
		_, err = cold.Append(t.Context(), waltz.Transaction{}, []Change{{Row: hot, Read: true}})
		return err
	}
	require.ErrorIs(t, execute(false), ErrWait)
	require.Zero(t, log.appended)
	require.NoError(t, cold.Wait(t.Context()))
	require.NoError(t, execute(true))
	require.Equal(t, 2, cold.step, "both count toward the bound of executions")
}
