package partition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/fakestore"
)

const write, read, add = txn.LockWrite, txn.LockRead, txn.LockAppend

// After a failover, the lock table is the same as before (I5).
func TestFailoverKeepsLocks(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	require.Nil(t, b.append(b.attempt(1, txn.None, lock(write, 5))).no)
	require.Nil(t, b.append(b.attempt(2, txn.None, lock(add, 6))).no)
	b.failOver(0)
	for hash, cause := range map[txn.LockHash]txn.ID{5: 0, 6: 1} {
		got := b.append(b.attempt(uint64(hash), txn.None, lock(write, hash)))
		require.Equal(t, &wire.Error{Reason: wire.LockConflict, TransactionID: cause}, got.no)
	}
	require.Nil(t, b.append(b.attempt(3, 1, lock(write, 5), lock(read, 6))).no, "a client that is up to date has no false conflict")
}

// An idempotency key is also a write lock: within one group, later, and after a failover. It
// does not count as one of the client's locks.
func TestKeyIsAWriteLock(t *testing.T) {
	b := start(t, func(o *Options) { o.LocksMax = 2 }).ready()
	defer b.done()
	keyed := func(n uint64, hwm txn.ID, key string, locks ...txn.Lock) wire.Attempt {
		a := b.attempt(n, hwm, locks...)
		a.Key = []byte(key)
		return a
	}
	n := b.send(keyed(1, txn.None, "k", lock(write, 1), lock(read, 2)), keyed(2, txn.None, "k"), keyed(3, txn.None, "other"))
	b.await()
	require.Equal(t, txn.ID(0), b.answer(n).id)
	require.Equal(t, &wire.Error{Reason: wire.LockConflict, TransactionID: 0}, b.answer(n+1).no)
	require.Equal(t, txn.ID(1), b.answer(n+2).id)
	b.failOver(0)
	require.Equal(t, &wire.Error{Reason: wire.LockConflict, TransactionID: 0}, b.append(keyed(4, txn.None, "k")).no)
	require.Nil(t, b.append(keyed(5, 0, "k")).no, "whoever has seen the first may: txcontext looks into the view")
}

// A resend to the next session gets the answer of the first sending (I4). If it is in the
// window, the log is not read again.
func TestFailoverKeepsRequests(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	a := b.attempt(1, txn.None)
	require.Equal(t, txn.ID(0), b.append(a).id)
	b.failOver(0)
	reads := b.log.Reads()
	require.Equal(t, answer{given: true, id: 0}, b.append(again(a)))
	require.Equal(t, reads, b.log.Reads())
	require.Len(t, b.records(), 1)
}

// written returns records that another server has written.
func written(first, last txn.ID) (f record.Frame) {
	for id := first; id <= last; id++ {
		f = record.Append(f, &record.Record{ID: id, Stamp: 99, Request: request(uint64(100 + id))}, []txn.Lock{lock(write, txn.LockHash(id))})
	}
	return f
}

// If another server had the partition for a while, only what it has written is read.
func TestOnlyWhatIsNewIsRead(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	for n := range uint64(50) {
		require.Nil(t, b.append(b.attempt(n+1, txn.ID(n)-1, lock(write, txn.LockHash(n)))).no)
	}
	b.log.FailOpen(errors.New("another server has the partition"))
	b.log.End(0, nil)
	b.log.Fill(written(50, 52))
	reads := b.log.Reads()
	b.log.FailOpen(nil)
	b.eventually(func() bool { hwm, err := b.Partition.Committed(); return err == nil && hwm == 52 }, "the partition is back")
	b.ready() // the end of the log is known just before attempts are accepted
	require.Equal(t, reads+1, b.log.Reads())
	b.remembers(3, 4, 51, 151)
}

// remembers checks the requests and locks of two transactions (I4, I5).
func (b *bundle) remembers(id txn.ID, request uint64, later txn.ID, laterRequest uint64) {
	require.Equal(b.t, id, b.append(again(b.attempt(request, txn.None))).id)
	require.Equal(b.t, later, b.append(again(b.attempt(laterRequest, txn.None))).id)
	for _, id := range []txn.ID{id, later} {
		no := b.append(b.attempt(uint64(200+id), id-1, lock(write, txn.LockHash(id)))).no
		require.Equal(b.t, &wire.Error{Reason: wire.LockConflict, TransactionID: id}, no)
	}
}

// aheadOf reads a log without a session.
type aheadOf struct{ log *fakestore.Log }

func (a aheadOf) ReadWithoutData(_ context.Context, first, last txn.ID, _ int) (record.Frame, error) {
	return a.log.Frame(first, last), nil
}

// What was read ahead of the first session is not read again. If the log has changed since, it
// is not believed.
func TestReadAhead(t *testing.T) {
	for _, wrong := range []bool{false, true} {
		log, old := fakestore.New(), fakestore.New()
		log.Fill(written(0, 52))
		old.Fill(written(0, 40))
		if wrong {
			old = fakestore.New()
			old.Fill(logOf(1, 1, 1, 1))
		}
		b := start(t, func(o *Options) {
			o.Ahead = func(context.Context) (Reader, txn.ID, error) { return aheadOf{old}, txn.ID(old.Len()) - 1, nil }
			o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
				return log.Open(ctx, p, committed)
			}
		}).ready()
		if !wrong {
			require.Equal(t, 1, log.Reads())
		}
		b.remembers(3, 103, 51, 151)
		b.done()
		log.End(0, nil)
	}
}

// For attempts older than the window, the log shows whether they were committed (I4).
// Nothing is guessed.
func TestOldResendIsSearchedFor(t *testing.T) {
	b := start(t, func(o *Options) { o.WindowTransactions = 8 }).ready()
	defer b.done()
	committed, never := b.attempt(1, txn.None), b.attempt(2, txn.None)
	require.Equal(t, txn.ID(0), b.append(committed).id)
	for n := range uint64(20) {
		b.append(b.attempt(100+n, txn.None))
	}
	require.Equal(t, answer{given: true, id: 0}, b.append(again(committed)))
	require.Equal(t, answer{given: true, id: 21}, b.append(again(never)), "what is not in the log is appended now")
	n := b.send(again(never), again(never))
	b.await()
	require.Equal(t, txn.ID(21), b.answer(n).id)
	require.Equal(t, txn.ID(21), b.answer(n+1).id)
	require.Equal(t, uint64(2), b.Stats().Searches)

	first := never
	first.Request = request(3)
	require.Equal(t, wire.MarkTooOld, b.append(first).no.Reason)
	first.SentHWM = b.answers[len(b.answers)-1].no.TransactionID
	require.Equal(t, txn.ID(22), b.append(first).id, "with the mark from the refusal it is taken")
}

// A server that starts with lower limits still finds what was committed under higher ones
// (I8), in the window and before it. It refuses attempts that are not in the log.
func TestLimitsAreNotForWhatIsCommitted(t *testing.T) {
	b := start(t, nil).ready()
	old, late := b.attempt(1, txn.None, lock(txn.LockWrite, 1), lock(txn.LockWrite, 2)), b.attempt(2, txn.None)
	old.Data, late.Data = make([]byte, 500), make([]byte, 500)
	require.Equal(t, txn.ID(0), b.append(old).id)
	for n := range uint64(20) {
		b.append(b.attempt(100+n, txn.None))
	}
	late.SentHWM = 20
	require.Equal(t, txn.ID(21), b.append(late).id)
	log := b.log
	b.done()

	b = start(t, func(o *Options) {
		o.DataBytesMax, o.LocksMax, o.WindowTransactions, o.SearchBytesMax = 100, 1, 8, 200
		o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
			return log.Open(ctx, p, committed)
		}
	}).ready()
	defer b.done()
	require.Equal(t, answer{given: true, id: 21}, b.append(again(late)))
	require.Equal(t, answer{given: true, id: 0}, b.append(again(old)), "one search is taken, however large")
	old.Request = request(3)
	require.Equal(t, wire.TooLarge, b.append(again(old)).no.Reason)
	old.Data = nil
	require.Equal(t, wire.TooManyLocks, b.append(again(old)).no.Reason)
}

func TestSearchesAreBounded(t *testing.T) {
	b := start(t, func(o *Options) { o.WindowTransactions, o.SearchAttemptsMax = 8, 2 }).ready()
	defer b.done()
	old := b.attempt(0, txn.None)
	for n := range uint64(20) {
		b.append(b.attempt(100+n, txn.None))
	}
	var group []wire.Attempt
	for n := range uint64(50) {
		a := again(old)
		a.Request = request(n + 1)
		group = append(group, a)
	}
	n := b.send(group...)
	b.await()
	taken := 0
	for i := range group {
		if got := b.answer(n + i); got.no == nil {
			taken++
		} else {
			require.Equal(t, wire.Unavailable, got.no.Reason)
		}
	}
	require.GreaterOrEqual(t, taken, 2)
	require.Len(t, b.records(), 20+taken)
}

// gated is a session that reads a few transactions at a time, and waits before one of
// them.
type gated struct {
	Session
	at   txn.ID
	open <-chan struct{}
}

func (g gated) Read(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error) {
	if first == g.at {
		select {
		case <-g.open:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return g.Session.Read(ctx, first, min(last, first+4), bytesMax)
}

// An attempt that may be anywhere in a long log does not delay those that are near its
// end. It is searched for separately, and only while somebody waits for it.
func TestLongSearchHoldsUpNobody(t *testing.T) {
	open := make(chan struct{})
	b := start(t, func(o *Options) {
		o.WindowTransactions, o.SearchNearBytes = 8, 20*record.Size(0, 0, 8)
		base := o.Open
		o.Open = func(ctx context.Context, p txn.Partition, committed func(txn.ID)) (Session, error) {
			s, err := base(ctx, p, committed)
			return gated{s, 30, open}, err
		}
	}).ready()
	defer b.done()
	old, lost := b.attempt(1, txn.None), b.attempt(2, txn.None)
	var near wire.Attempt
	for n := range uint64(60) {
		a := b.attempt(100+n, txn.None)
		a.SentHWM = txn.ID(n) - 1
		require.Equal(t, txn.ID(n), b.append(a).id)
		if n == 45 {
			near = a
		}
	}
	n := b.send(again(old))
	other := b.send(again(near))
	b.eventually(func() bool { return b.answer(other).given }, "the other search goes on")
	require.Equal(t, txn.ID(45), b.answer(other).id)
	require.False(t, b.answer(n).given)
	b.gone.Store(true)
	m := b.send(again(lost))
	b.eventually(func() bool { return b.answer(m).given }, "nobody waits for it")
	require.Equal(t, wire.Unavailable, b.answer(m).no.Reason)
	close(open)
	b.await()
	require.ErrorContains(t, b.answer(n).no, errNobodyWaits.Error())
}

// A closed partition answers what is in flight. Its clients send that to the next owner.
func TestClosedPartitionAnswersWhatIsInFlight(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	b.log.Hold(true)
	n := b.send(b.attempt(1, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 1 }, "it is in flight")
	closed := make(chan error, 1)
	go func() { closed <- b.Close(b.ctx) }()
	b.eventually(b.isClosing, "the partition is being closed")
	b.log.End(0, errors.New("another session took over"))
	require.NoError(t, <-closed)
	require.Equal(t, wire.Unavailable, b.answer(n).no.Reason, "it may be committed")
}

// A conflict with a transaction in flight is answered when that transaction is committed,
// and not before (I8).
func TestConflictWaitsForItsCause(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	b.log.Hold(true)
	first := b.send(b.attempt(1, txn.None, lock(write, 5)))
	b.eventually(func() bool { return b.log.InFlight() == 1 }, "the first is in flight")
	second := b.send(b.attempt(2, txn.None, lock(write, 5)), b.attempt(3, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 2 }, "the group of the second is in flight")
	require.False(t, b.answer(second).given)
	b.log.Hold(false)
	b.await()
	require.Equal(t, txn.ID(0), b.answer(first).id)
	require.Equal(t, &wire.Error{Reason: wire.LockConflict, TransactionID: 0}, b.answer(second).no)
	require.Equal(t, txn.ID(1), b.answer(second+1).id)
}

// If the conflicting transaction is lost, there was no conflict. When the attempt is sent
// again, it is accepted.
func TestConflictOfALostCause(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	b.log.Hold(true)
	b.send(b.attempt(1, txn.None, lock(write, 5)))
	b.eventually(func() bool { return b.log.InFlight() == 1 }, "the first is in flight")
	a := b.attempt(2, txn.None, lock(write, 5))
	second := b.send(a, b.attempt(3, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 2 }, "the second is checked")
	b.lose(0)
	b.await()
	require.Equal(t, wire.Unavailable, b.answer(second).no.Reason)
	b.log.Hold(false)
	require.Equal(t, txn.ID(0), b.append(again(a)).id)
}

// After a session is lost, what was in flight is neither failed nor forgotten. The log of
// the next session shows what happened to each transaction.
func TestLostSessionAnswersWhatSurvived(t *testing.T) {
	b := start(t, func(o *Options) { o.FrameBytesMax = record.HeaderSize + 8 }).ready()
	defer b.done()
	b.log.Hold(true)
	first := b.send(b.attempt(1, txn.None), b.attempt(2, txn.None), b.attempt(3, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 3 }, "three frames are in flight")
	dup := b.send(again(b.sent[0]), again(b.sent[2]), b.attempt(4, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 4 }, "the duplicates were seen")
	b.log.FailOpen(errors.New("no storages"))
	b.log.End(2, errors.New("power cut"))
	b.eventually(func() bool { return b.Ready() != nil && b.waiting() == 6 }, "the session is lost, and nothing answered")
	require.ErrorContains(t, b.Ready(), "is not open")
	b.log.FailOpen(nil)
	b.await()
	require.Equal(t, txn.ID(0), b.answer(first).id)
	require.Equal(t, txn.ID(1), b.answer(first+1).id)
	require.Equal(t, wire.Unavailable, b.answer(first+2).no.Reason)
	require.Equal(t, answer{given: true, id: 0}, b.answer(dup))
	require.Equal(t, wire.Unavailable, b.answer(dup+1).no.Reason)
	require.Equal(t, wire.Unavailable, b.answer(dup+2).no.Reason)
	require.Equal(t, uint64(1), b.Stats().Losses)
	require.Zero(t, b.Stats().InFlight)
}

func TestRefusedWhileNotOpen(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	b.log.FailOpen(fmt.Errorf("claim: %w", syscall.ENOSPC))
	b.log.End(0, fmt.Errorf("append: %w", syscall.ENOSPC))
	b.eventually(func() bool { return b.Ready() != nil }, "the session is lost")
	got := b.append(b.attempt(1, txn.None))
	require.Equal(t, wire.StorageFull, got.no.Reason, "a full disk is said to be one")
	_, err := b.HighWaterMark(t.Context())
	requireReason(t, err, wire.Unavailable)
	_, err = b.Read(b.ctx, 0, 0, 1)
	requireReason(t, err, wire.Unavailable)
	_, err = b.At(b.ctx, 0)
	requireReason(t, err, wire.Unavailable)
	b.log.FailOpen(nil)
	b.ready()
	require.Nil(t, b.append(b.attempt(1, txn.None)).no)
}

func TestStale(t *testing.T) {
	b := start(t, func(o *Options) { o.LockMarksMax = 4 }).ready()
	defer b.done()
	for n := range uint64(10) {
		b.append(b.attempt(n+1, txn.None, lock(add, txn.LockHash(n))))
	}
	got := b.append(b.attempt(20, 4, lock(read, 100)))
	require.Equal(t, &wire.Error{Reason: wire.Stale, TransactionID: 5}, got.no)
	require.Nil(t, b.append(b.attempt(21, 5, lock(read, 100))).no)
	require.Nil(t, b.append(b.attempt(22, 0)).no, "without locks there is nothing to be stale about")
	got = b.append(b.attempt(23, 0, lock(read, 9)))
	require.Equal(t, &wire.Error{Reason: wire.LockConflict, TransactionID: 9}, got.no, "a conflict that is known says more")
}

// Transactions in flight may raise the floor. If they are lost, it falls again. An
// attempt that was refused because of that floor must not commit then, for example as a
// delayed copy (I8). So it is refused only when those transactions are committed.
func TestStaleIsFinal(t *testing.T) {
	b := start(t, func(o *Options) { o.LockMarksMax = 4 }).ready()
	defer b.done()
	b.append(b.attempt(1, txn.None, lock(add, 1)))
	b.log.Hold(true)
	b.send(b.attempt(2, txn.None, lock(add, 2), lock(add, 3), lock(add, 4), lock(add, 5)))
	b.eventually(func() bool { return b.log.InFlight() == 1 }, "the floor is raised")
	a := b.attempt(3, txn.None, lock(read, 100))
	n := b.send(a, b.attempt(4, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 2 }, "it was looked at")
	require.False(t, b.answer(n).given)
	b.lose(0)
	require.Equal(t, wire.Unavailable, b.answer(n).no.Reason)
	b.log.Hold(false)
	require.Nil(t, b.append(again(a)).no)
}

// If the inbox is full, Submit waits until there is room or its context ends (I9).
func TestInboxIsBounded(t *testing.T) {
	b := start(t, func(o *Options) { o.InboxBytesMax, o.InFlightBytesMax = 1000, 500 }).ready()
	defer b.done()
	b.log.Hold(true)
	sent := 0
	for ; ; sent++ {
		ctx, cancel := context.WithTimeout(b.ctx, 20*time.Millisecond)
		a := b.attempt(uint64(sent+1), txn.None)
		a.Seq = uint64(sent)
		b.mu.Lock()
		b.sent, b.answers, b.pending = append(b.sent, a), append(b.answers, answer{}), b.pending+1
		b.mu.Unlock()
		err := b.Submit(ctx, Group{From: b, Attempts: []wire.Attempt{a}})
		cancel()
		if err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			break
		}
		require.Less(t, sent, 100)
	}
	require.LessOrEqual(t, b.Stats().InboxBytes, int64(1000))
	b.log.Hold(false)
	b.eventually(func() bool { return b.waiting() == 1 }, "all that was taken is answered")
	require.Len(t, b.records(), sent)
}

// The time of a record is that of the clock, but never before the time of the last
// record, even across sessions.
func TestTimestamps(t *testing.T) {
	var lines bytes.Buffer
	b := start(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&lines, nil)) }).ready()
	defer b.done()
	b.append(b.attempt(1, txn.None))
	b.mu.Lock()
	b.clock = b.clock.Add(-time.Hour)
	b.mu.Unlock()
	b.append(b.attempt(2, txn.None))
	require.Equal(t, time.Hour, b.Stats().ClockAhead)
	b.lose(0)
	b.append(b.attempt(3, txn.None))
	require.Equal(t, time.Hour, b.Stats().ClockAhead)
	b.mu.Lock()
	b.clock = b.clock.Add(2 * time.Hour)
	b.mu.Unlock()
	b.append(b.attempt(4, txn.None))
	require.Zero(t, b.Stats().ClockAhead)
	log := b.records()
	const start = txn.Timestamp(1_000_000)
	require.Equal(t, []txn.Timestamp{start, start, start, start + 3600e6}, []txn.Timestamp{log[0].Time, log[1].Time, log[2].Time, log[3].Time})
	for at, want := range map[txn.Timestamp]txn.ID{0: 0, start: 0, start + 1: 3, start + 3600e6: 3, start + 3600e6 + 1: 4} {
		id, err := b.At(b.ctx, at)
		require.NoError(t, err)
		require.Equal(t, want, id)
	}
	b.done()
	require.Equal(t, 1, strings.Count(lines.String(), "transactions get a time in the future"), lines.String())
	require.Contains(t, lines.String(), "ahead=1h0m0s")
}

// Transactions in flight are not fed. If they are lost, they never are (I6).
func TestFeedIsCommittedOnly(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	sub := subscribe(b)
	defer sub.stop()
	b.log.Hold(true)
	b.send(b.attempt(1, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 1 }, "it is in flight")
	hwm, _ := b.tail.Committed()
	require.Equal(t, txn.None, hwm)
	b.lose(0)
	b.log.Hold(false)
	require.Equal(t, txn.ID(0), b.append(b.attempt(2, txn.None)).id)
	sub.judge(b.records())
}

// A frame has as many records as the limit allows. A larger record gets a frame of its
// own.
func TestFramesAreCut(t *testing.T) {
	const size = record.HeaderSize + 8
	b := start(t, func(o *Options) { o.FrameBytesMax = 3 * size }).ready()
	defer b.done()
	var group []wire.Attempt
	for n := range uint64(8) {
		group = append(group, b.attempt(n+1, txn.None))
	}
	group[4].Data = make([]byte, 10*size)
	b.send(group...)
	b.await()
	require.Len(t, b.records(), 8)
	require.Equal(t, uint64(4), b.Stats().Frames, "3, 1, the large one, 3")
}

func TestCorruptLogIsSaidToBe(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	b.append(b.attempt(1, txn.None))
	b.log.FailRead(fmt.Errorf("segment 1: %w", &record.CorruptError{Reason: "checksum"}))
	_, err := b.Read(b.ctx, 0, 0, 1)
	requireReason(t, err, wire.Corrupt)
	b.log.FailRead(errors.New("disk is gone"))
	_, err = b.Read(b.ctx, 0, 0, 1)
	requireReason(t, err, wire.Unavailable)
	b.log.FailRead(nil)
}

// A partition does not open if the end of its log can't be read. It would forget requests
// and locks.
func TestRebuildMustReadTheTail(t *testing.T) {
	b := start(t, func(o *Options) { o.WindowTransactions = 8 }).ready()
	defer b.done()
	b.append(b.attempt(1, txn.None))
	b.log.FailRead(errors.New("disk is gone"))
	sessions := b.log.Sessions()
	b.log.Hold(true)
	b.send(b.attempt(2, 0)) // it is lost, so the log does not end where the owner left it
	b.eventually(func() bool { return b.log.InFlight() == 1 }, "it is in flight")
	b.log.End(0, nil)
	b.log.Hold(false)
	b.eventually(func() bool { return b.log.Sessions() > sessions+2 }, "it tries again and again")
	require.ErrorContains(t, b.Ready(), "disk is gone")
	b.log.FailRead(nil)
	b.ready()
}

// Another goroutine closes the partition while groups keep coming. Every attempt is
// answered once, and the log has what the answers say.
func TestCloseUnderLoad(t *testing.T) {
	for range 20 {
		b := start(t, nil).ready()
		stop := make(chan struct{})
		var senders sync.WaitGroup
		var groups atomic.Uint64 // so that no request is sent twice as a first sending
		for range 2 {
			senders.Go(func() {
				for {
					n := groups.Add(1)
					b.send(b.attempt(2*n+1, txn.None), b.attempt(2*n+2, txn.None))
					select {
					case <-stop:
						return
					default:
					}
				}
			})
		}
		b.eventually(func() bool { return b.Stats().Committed > 20 }, "it is under load")
		require.NoError(t, b.Close(b.ctx))
		close(stop)
		senders.Wait()
		b.await()
		require.Empty(t, b.wrong)
		b.judge()
		b.done()
	}
}

func TestCloseEarly(t *testing.T) {
	b := start(t, nil)
	b.log.FailOpen(errors.New("no storages"))
	require.NoError(t, b.Close(b.ctx))
	require.NoError(t, b.Close(b.ctx))
	require.Equal(t, wire.ShuttingDown, b.append(b.attempt(1, txn.None)).no.Reason)
	b.done()
}

func requireReason(t *testing.T, err error, want wire.Reason) {
	t.Helper()
	got, _ := wire.ReasonOf(err)
	require.Equal(t, want, got, "%v", err)
}

// The owner may open or lose a session in the middle of Close. If that opened the inbox
// again, nobody would ever answer the attempts in it.
func TestEndedInboxStaysShut(t *testing.T) {
	gone := wire.Refuse(wire.NotOwner, "partition 0")
	b := newInbox(1<<10, make(chan struct{}, 1), nil)
	b.end(gone)
	b.open()
	require.Same(t, gone, b.add(Group{}))
	b.close(wire.Refuse(wire.NotOpen, "no storages"))
	require.Same(t, gone, b.add(Group{}))
}

func TestCommitWaitCountsOnlyWhileTransactionsAreInFlight(t *testing.T) {
	b := start(t, nil).ready()
	defer b.done()
	after := func(d time.Duration) time.Duration {
		b.mu.Lock()
		b.clock = b.clock.Add(d)
		b.mu.Unlock()
		return b.Stats().CommitWait.Round(time.Second)
	}
	require.Zero(t, after(time.Hour))
	b.log.Hold(true)
	b.send(b.attempt(1, txn.None))
	b.eventually(func() bool { return b.log.InFlight() == 1 }, "it is in flight")
	require.Equal(t, time.Minute, after(time.Minute))
	b.log.Hold(false)
	b.await()
	b.eventually(func() bool { return after(0) == 0 }, "nothing waits")
}
