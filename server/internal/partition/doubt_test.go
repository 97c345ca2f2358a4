package partition

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/fakestore"
)

// Another server may have taken over. Until that is ruled out, what this server says
// about the end of the log is not final (I8). If a client has seen more, its attempt must
// be sent again. It is not refused as one for another log, and no high-water mark is
// returned.
func TestEndOfLogIsConfirmed(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	b.append(b.attempt(1, txn.None))
	stop := b.log.Doubt(errors.New("another session took over"))
	require.Equal(t, wire.Unavailable, b.append(b.attempt(2, 7)).no.Reason)
	_, err := b.HighWaterMark(t.Context())
	requireReason(t, err, wire.Unavailable)
	_, err = b.At(t.Context(), 0)
	requireReason(t, err, wire.Unavailable)
	stop()
	require.Equal(t, wire.Invalid, b.append(b.attempt(2, 7)).no.Reason)
	hwm, err := b.HighWaterMark(t.Context())
	require.NoError(t, err)
	require.Equal(t, txn.ID(0), hwm)
}

// While no storage confirms, everything else goes on, and the number of waiting attempts
// is limited (I9).
func TestDoubtKeepsNobodyWaiting(t *testing.T) {
	b := start(t, func(o *Options) { o.SearchAttemptsMax = 3 }).ready()
	defer b.done()
	stop := b.log.Doubt(nil)
	for n := range uint64(12) {
		b.send(b.attempt(n, 7))
	}
	b.eventually(func() bool { return b.waiting() <= 6 }, "what is too much is refused")
	require.True(t, b.append(b.attempt(12, txn.None)).given)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err := b.HighWaterMark(ctx)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	waiting := b.waiting()
	require.GreaterOrEqual(t, waiting, 3)
	stop()
	b.await()
	final := 0
	for n := range 12 {
		if b.answer(n).no.Reason == wire.Invalid {
			final++
		}
	}
	require.Equal(t, waiting, final)
}

// lateConfirm is a session whose Confirm returns when the test says so, even after the
// session has ended.
type lateConfirm struct {
	Session
	asked, answer chan struct{}
}

func (s *lateConfirm) Confirm(context.Context) error {
	parallel.Wake(s.asked)
	<-s.answer
	return errors.New("another session took over")
}

// An attempt was compared with the log of one session. Only that session can confirm the
// result. The next one may have a longer log, and the attempt's high-water mark may be
// right there (I8).
func TestDoubtIsSettledByTheSessionThatRaisedIt(t *testing.T) {
	late, log, opens := &lateConfirm{asked: make(chan struct{}, 1), answer: make(chan struct{})}, fakestore.New(), 0
	b := start(t, func(o *Options) {
		o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
			s, err := log.Open(ctx, p, committed)
			if err != nil {
				return nil, err
			}
			if opens++; opens == 1 {
				late.Session = s
				return late, nil
			}
			return s, nil
		}
	}).ready()
	b.log = log
	defer b.done()
	b.send(b.attempt(1, 7)) // the log is empty here, but another server has gone on
	<-late.asked
	n := b.send(b.attempt(2, 7))
	b.eventually(func() bool { return b.Stats().InboxBytes == 0 }, "the second doubt waits behind the first")
	log.FailOpen(errors.New("no storages"))
	log.End(0, errors.New("another session took over"))
	log.Fill(logOf(8, 8, 8, 8, 8, 8, 8, 8, 8, 8))
	log.FailOpen(nil)
	b.eventually(func() bool { return b.Stats().Opens == 2 && b.Ready() == nil }, "the next session, with transactions 0 to 9")
	close(late.answer)
	b.await()
	require.Equal(t, wire.Unavailable, b.answer(n).no.Reason, "mark 7 is not beyond the end of the log, 9")
}

// confirming is a session whose Confirm notes in the call's context that this session was
// asked.
type confirming struct{ Session }

type askedKey struct{}

func (c *confirming) Confirm(ctx context.Context) error {
	*ctx.Value(askedKey{}).(**confirming) = c
	return nil
}

func (c *confirming) At(ctx context.Context, _ txn.Timestamp) (txn.ID, error) {
	if *ctx.Value(askedKey{}).(**confirming) != c {
		return txn.None, errors.New("another session was asked whether this one is the latest")
	}
	return 0, nil
}

// The session that was confirmed is also the one that answers, even if another one opens
// at that moment.
func TestAtConfirmsTheSessionThatAnswers(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	was := b.session.Load()
	one, other := &sessionRef{&confirming{was}}, &sessionRef{&confirming{was}}
	var stop atomic.Bool
	swapped := make(chan struct{})
	go func() {
		defer close(swapped)
		for !stop.Load() {
			b.session.Store(one)
			b.session.Store(other)
		}
		b.session.Store(was)
	}()
	for b.session.Load() == was {
		runtime.Gosched()
	}
	for range 100000 {
		var asked *confirming
		_, err := b.At(context.WithValue(t.Context(), askedKey{}, &asked), 0)
		require.NoError(t, err)
	}
	stop.Store(true)
	<-swapped
}
