package applier

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/waltz"
)

// counted is a database that sees each step before it is done.
type counted struct {
	*memory
	before func(ctx context.Context)
}

func (d counted) Apply(ctx context.Context, s *driver.Step[*memoryTx]) error {
	d.before(ctx)
	return d.memory.Apply(ctx, s)
}

// severalWithPoison is a log of n transactions for an OnBatch handler; the last is bad.
func severalWithPoison(n int) *script {
	log := &script{pieces: []int{n}}
	for id := range waltz.ID(n) {
		log.all = append(log.all, waltz.Committed{ID: id, Header: several.Header, Data: []byte("good")})
	}
	log.all[n-1].Data = []byte("poison")
	return log
}

// An error of a handler for many records says nothing about the first of them.
func TestRunsAreHalvedAtOnce(t *testing.T) {
	steps := 0
	db := counted{newMemory(), func(context.Context) { steps++ }}
	a, err := Open(t.Context(), severalWithPoison(64), db, Options{Name: "a"}, handlersOfWorld()...)
	require.NoError(t, err)
	var stopped *TransactionError
	require.ErrorAs(t, a.Run(t.Context()), &stopped)
	require.Equal(t, waltz.ID(63), stopped.ID)
	require.LessOrEqual(t, steps, 1+2*6+1, "the batch, two halves each time, and the last chance")
	require.NoError(t, a.Close())
}

// All SQL transactions have StopGrace together, and not each of them.
func TestStopGraceIsForAll(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	steps := 0
	db := counted{newMemory(), func(late context.Context) {
		steps++
		cancel()
		if steps == 1 {
			require.NoError(t, late.Err())
			<-late.Done()
			return
		}
		require.Error(t, late.Err(), "the time is over")
	}}
	a, err := Open(t.Context(), severalWithPoison(64), db, Options{Name: "a", Internal: viewtuning.Options{StopGrace: 10 * time.Millisecond}}, handlersOfWorld()...)
	require.NoError(t, err)
	_ = a.Run(ctx) // whether it finds the bad one doesn't matter here
	require.Positive(t, steps)
	require.NoError(t, a.Close())
}

// standby is a database that refuses its first SQL transactions, after their handlers have run.
type standby struct {
	*memory
	refusals *int
}

var errReadOnly = errors.New("the server is a standby")

func (d standby) Apply(ctx context.Context, s *driver.Step[*memoryTx]) error {
	if *d.refusals == 0 {
		return d.memory.Apply(ctx, s)
	}
	*d.refusals--
	tx := &memoryTx{}
	return errors.Join(tx.g.End(s.Work(ctx, tx)), errReadOnly)
}

func (d standby) Fault(err error) (Fault, bool) {
	if errors.Is(err, errReadOnly) {
		return Fault{Class: ClassBackOff, Code: "standby", ReadOnly: true}, true
	}
	return d.memory.Fault(err)
}

// A server that takes no writes says nothing about the size of a batch.
func TestStandbyDoesNotHalve(t *testing.T) {
	log := severalWithPoison(64)
	log.all[63].Data = []byte("good")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var sizes []int
	db := standby{newMemory(), new(5)}
	db.trap = func(s *driver.Step[*memoryTx]) fate {
		sizes = append(sizes, s.Transactions)
		cancel()
		return well
	}
	a, err := Open(t.Context(), log, db, Options{Name: "a", Internal: viewtuning.Options{RetryMin: time.Millisecond, RetryMax: time.Millisecond}}, handlersOfWorld()...)
	require.NoError(t, err)
	_ = a.Run(ctx) // it ends with its context
	require.Equal(t, []int{64}, sizes)
	require.NoError(t, a.Close())
}
