package waltztest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

const row waltz.LockName = "row"

func onRow(unseen waltz.ID, data string) waltz.Transaction {
	return waltz.Transaction{Locks: []waltz.Lock{row.ID(1).Write()}, Unseen: unseen, Data: []byte(data)}
}

// startOn starts a transaction on the row. It rests on base, unless that is nil.
func startOn(t testing.TB, c *waltz.Client, base *waltz.Pending, tx waltz.Transaction) *waltz.Pending {
	var after []waltz.After
	if base != nil {
		after = []waltz.After{{Lock: row.ID(1), Pending: base}}
	}
	p, err := c.Start(0, tx, after...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func startChain(t *testing.T, c *waltz.Client, unseen waltz.ID, n int) (all []*waltz.Pending) {
	var last *waltz.Pending
	for i := range n {
		last = startOn(t, c, last, onRow(unseen, fmt.Sprint(i)))
		all = append(all, last)
	}
	return all
}

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), setupMax)
	t.Cleanup(cancel)
	return ctx
}

func requireCommitted(t *testing.T, all []*waltz.Pending, first waltz.ID) {
	t.Helper()
	for i, p := range all {
		id, err := p.Wait(patient(t))
		require.NoError(t, err)
		require.Equal(t, first+waltz.ID(i), id)
	}
}

func TestChainSurvivesTrouble(t *testing.T) {
	for _, trouble := range []error{nil, ErrRequestLost, ErrAnswerLost, waltz.ErrUnavailable, waltz.ErrStorageFull} {
		l := New(t, 1)
		if trouble != nil {
			l.FailNextAppend(trouble)
		}
		c := l.Client()
		requireCommitted(t, startChain(t, c, 0, 64), 0)
		require.Len(t, l.All(0), 64)
	}
}

func TestChainIsRefusedWithItsHead(t *testing.T) {
	l := New(t, 1)
	c := l.Client()
	l.Append(0, onRow(0, "first"))
	l.Append(0, onRow(1, "second"))
	refused := func(all []*waltz.Pending, want error) {
		for _, p := range all {
			_, err := p.Wait(patient(t))
			require.Equal(t, want, err)
		}
	}
	refused(startChain(t, c, 0, 64), &waltz.LockConflictError{TransactionID: 1})
	l.ForceLockConflict(1)
	refused(startChain(t, c, 2, 64), &waltz.LockConflictError{TransactionID: 1})
	l.FailNextAppend(waltz.ErrTooLarge)
	refused(startChain(t, c, 2, 64)[1:], &waltz.StaleError{Floor: 1})
	require.Len(t, l.All(0), 2)
}

// The head is late, and its caller gives up. The others overtake it, and commit behind it.
func TestChainWithALateHead(t *testing.T) {
	l := New(t, 1)
	c := l.Client()
	arrived, release := l.faults.hold()
	all := startChain(t, c, 0, 3)
	<-arrived
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := all[0].Wait(ended)
	var unknown *waltz.UnknownError
	require.ErrorAs(t, err, &unknown)
	_, err = c.Append(patient(t), 0, waltz.Transaction{})
	require.NoError(t, err)
	release()
	requireCommitted(t, all[1:], 2)
	id, err := c.Resolve(patient(t), unknown)
	require.NoError(t, err)
	require.Equal(t, waltz.ID(1), id)
}

func TestCloseEndsAChain(t *testing.T) {
	l := New(t, 1)
	c := l.Client()
	arrived, _ := l.faults.hold()
	all := startChain(t, c, 0, 8)
	<-arrived
	require.NoError(t, c.Close())
	for _, p := range all {
		_, err := p.Wait(patient(t))
		require.ErrorIs(t, err, waltz.ErrClosed)
	}
}

func TestChainsUnderRandomFaults(t *testing.T) {
	l := New(t, 1)
	l.FailAppends(0.05, 1)
	c := l.Client()
	var want []string
	for range 12 {
		failed := false
		for i, p := range startChain(t, c, waltz.ID(len(want)), 8) {
			id, err := p.Wait(patient(t))
			if _, conflict := errors.AsType[*waltz.LockConflictError](err); conflict {
				failed = true
				continue
			}
			require.NoError(t, err)
			require.False(t, failed, "it rests on one that was refused")
			require.Equal(t, waltz.ID(len(want)), id)
			want = append(want, fmt.Sprint(i))
		}
	}
	var got []string
	for _, tx := range l.All(0) {
		got = append(got, string(tx.Data))
	}
	require.Equal(t, want, got)
}

func TestChainHearsOfALoser(t *testing.T) {
	l := New(t, 1)
	c := l.Client()
	first := startChain(t, c, 0, 1)
	requireCommitted(t, first, 0)
	require.False(t, first[0].Contended())
	_, err := l.Client().Append(patient(t), 0, onRow(0, "loser"))
	require.ErrorAs(t, err, new(*waltz.LockConflictError))
	second := startOn(t, c, first[0], onRow(0, "second"))
	requireCommitted(t, []*waltz.Pending{second}, 1)
	require.True(t, second.Contended())
}

func TestWrongAfter(t *testing.T) {
	l := New(t, 2)
	c := l.Client()
	base := startOn(t, c, nil, waltz.Transaction{Locks: []waltz.Lock{row.ID(1).Write(), row.ID(2).Read(), row.ID(3).Write()}})
	tx := waltz.Transaction{Locks: []waltz.Lock{row.ID(1).Write(), row.ID(2).Write(), row.ID(3).Append()}}
	wrong := func(_ *waltz.Pending, err error) { require.ErrorIs(t, err, waltz.ErrInvalid) }
	wrong(c.Start(0, tx, waltz.After{Lock: row.ID(1)}))
	wrong(c.Start(1, tx, waltz.After{Lock: row.ID(1), Pending: base}))
	wrong(l.Client().Start(0, tx, waltz.After{Lock: row.ID(1), Pending: base}))
	wrong(c.Start(0, tx, waltz.After{Lock: row.ID(2), Pending: base}))
	wrong(c.Start(0, tx, waltz.After{Lock: row.ID(3), Pending: base}))
	requireCommitted(t, []*waltz.Pending{base}, 0)
}

func TestChainCallsTheHookAndKeepsNothing(t *testing.T) {
	l := New(t, 1)
	var calls atomic.Int64
	c, err := waltz.Dial(patient(t), Address, waltz.Options{
		Schemes: []waltz.Scheme{l.Scheme()}, Hooks: waltz.Hooks{Appended: func(waltz.Partition, time.Duration, error) { calls.Add(1) }},
	})
	require.NoError(t, err)
	defer c.Close()
	all := startChain(t, c, 0, 8)
	requireCommitted(t, all, 0)
	require.EqualValues(t, 8, calls.Load())
	head, last := weak.Make(all[0]), all[7]
	clear(all)
	_, err = c.Append(patient(t), 0, waltz.Transaction{}) // so the client's buffers hold something else
	require.NoError(t, err)
	runtime.GC()
	require.Nil(t, head.Value())
	runtime.KeepAlive(last)
}

// BenchmarkChain keeps 64 appends of one endless chain in flight, without the proxy.
func BenchmarkChain(b *testing.B) {
	c, tx := New(b, 1).direct, onRow(0, "transfer")
	var ring [64]*waltz.Pending
	var last *waltz.Pending
	b.ReportAllocs()
	for i := 0; b.Loop(); i = (i + 1) % len(ring) {
		if ring[i] != nil {
			if _, err := ring[i].Wait(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
		last = startOn(b, c, last, tx)
		ring[i] = last
	}
}
