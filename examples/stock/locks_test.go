package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// customerLock guards the data of one customer.
const customerLock waltz.LockName = "customer"

func TestLockOnAText(t *testing.T) {
	log := waltztest.New(t, 1)
	tx := waltz.Transaction{Header: 3, Locks: []waltz.Lock{customerLock.Text("name@example.org").Write()}}
	first := log.Append(0, tx)
	_, err := log.Client().Append(t.Context(), 0, tx)
	var conflict *waltz.LockConflictError
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, first, conflict.TransactionID)
}
