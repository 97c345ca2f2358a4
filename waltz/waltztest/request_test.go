package waltztest_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAnotherClientRepeatsARequest(t *testing.T) {
	log := waltztest.New(t, 1)
	lock := waltz.LockName("seat").ID(1)
	tx := waltz.Transaction{Request: "r", Locks: []waltz.Lock{lock.Write()}}
	for range 2 {
		id, err := log.Client().Append(t.Context(), 0, tx)
		require.NoError(t, err)
		require.Equal(t, waltz.ID(0), id)
	}
	// Gateways of different releases must agree. This is the beginning of the SHA-256 of eight zeros and "r".
	log.Delay(time.Hour)
	c := log.Client()
	first, err := c.Start(0, tx)
	require.NoError(t, err)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = first.Wait(ended)
	var unknown *waltz.UnknownError
	require.ErrorAs(t, err, &unknown, "another client may have committed it")
	require.Equal(t, "34e4093b5297685ef2a54372ed5d3e2d", unknown.RequestID.String())

	plain := waltz.Transaction{Locks: tx.Locks}
	_, err = c.Start(0, plain, waltz.After{Lock: lock, Pending: first})
	require.ErrorIs(t, err, waltz.ErrInvalid)
	_, err = c.Start(0, tx, waltz.After{Lock: lock, Pending: first})
	require.ErrorIs(t, err, waltz.ErrInvalid)
	_, err = c.AppendBatch(t.Context(), 0, []waltz.Transaction{plain, tx})
	require.ErrorIs(t, err, waltz.ErrInvalid)
}
