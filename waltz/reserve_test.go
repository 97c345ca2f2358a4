package waltz_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAReservationHoldsOtherContenders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		c := log.Client()
		lock := waltz.LockName("seat").ID(1)
		by := func(who waltz.Contender) waltz.Transaction {
			return waltz.Transaction{Locks: []waltz.Lock{lock.Append()}, Contender: who}
		}
		log.Append(0, by(0))
		began := time.Now()
		r, err := c.Reserve(t.Context(), 0, 1, lock.Read())
		require.NoError(t, err)
		require.Equal(t, waltz.ID(0), r.Last)
		held, err := c.Start(0, by(2))
		require.NoError(t, err)
		synctest.Wait()
		require.Equal(t, waltz.ID(1), log.Append(0, by(0)))
		require.Equal(t, waltz.ID(2), log.Append(0, by(1)))
		r.Release()
		id, err := held.Wait(t.Context())
		require.NoError(t, err)
		require.Equal(t, waltz.ID(3), id)
		require.Zero(t, time.Since(began))
	})
}

// Neither a reservation nor the wait for one exempts a transaction from the check of its locks.
func TestLocksAreCheckedInSpiteOfAReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		c := log.Client()
		locks := []waltz.Lock{waltz.LockName("seat").ID(1).Write()}
		r, err := c.Reserve(t.Context(), 0, 1, locks...)
		require.NoError(t, err)
		held, err := c.Start(0, waltz.Transaction{Locks: locks, Contender: 2})
		require.NoError(t, err)
		synctest.Wait()
		log.Append(0, waltz.Transaction{Locks: locks})

		var conflict *waltz.LockConflictError
		_, err = c.Append(t.Context(), 0, waltz.Transaction{Locks: locks, Contender: 1})
		require.ErrorAs(t, err, &conflict)
		r.Release()
		_, err = held.Wait(t.Context())
		require.ErrorAs(t, err, &conflict)
	})
}

func TestAReservationEndsWithItsClientOrInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := waltztest.New(t, 1)
		dying := log.Client()
		c := log.Client()
		began := time.Now()
		_, err := dying.Reserve(t.Context(), 0, 1)
		require.NoError(t, err)

		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err = c.Reserve(impatient, 0, 2)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		require.NoError(t, dying.Close())
		_, err = c.Reserve(t.Context(), 0, 2)
		require.NoError(t, err)
		require.Equal(t, time.Millisecond, time.Since(began))

		began = time.Now()
		log.Append(0, waltz.Transaction{Locks: []waltz.Lock{waltz.LockName("seat").ID(1).Append()}, Contender: 3})
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestWrongReservationsAreRefused(t *testing.T) {
	c := waltztest.New(t, 1).Client()
	_, err := c.Reserve(t.Context(), 0, 0)
	require.ErrorIs(t, err, waltz.ErrInvalid)
	_, err = c.Reserve(t.Context(), 0, 1, waltz.Lock{})
	require.ErrorIs(t, err, waltz.ErrInvalid)
	_, err = c.Reserve(t.Context(), 1, 1)
	require.ErrorIs(t, err, waltz.ErrNoPartition)
	_, err = c.Reserve(t.Context(), 0, 1, make([]waltz.Lock, c.Limits().LocksMax+1)...)
	require.ErrorIs(t, err, waltz.ErrTooManyLocks)
	_, err = c.AppendBatch(t.Context(), 0, []waltz.Transaction{{Contender: 1}})
	require.ErrorIs(t, err, waltz.ErrInvalid)
}
