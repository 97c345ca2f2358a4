package partition

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/keyindex"
)

func forgetful(o *Options) { o.WindowTransactions = 8 }

func once(n uint64, hwm txn.ID, key string, locks ...txn.Lock) wire.Attempt {
	return wire.Attempt{Attempt: txn.Attempt{Request: request(n), ClientHWM: hwm, SentHWM: txn.OnceByKey, Resend: true, Key: []byte(key), Locks: locks}}
}

func conflict(id txn.ID) *wire.Error {
	return &wire.Error{Reason: wire.LockConflict, TransactionID: id}
}

// insist sends an attempt until the partition can decide on it.
func (b *bundle) insist(a wire.Attempt) (got answer) {
	b.eventually(func() bool {
		got = b.append(a)
		return got.no == nil || got.no.Reason != wire.NotOpen
	}, "the keys are known")
	return got
}

// refusesForNow sends an attempt until its refusal has a text. It must never commit.
func (b *bundle) refusesForNow(a wire.Attempt, text string) {
	b.eventually(func() bool {
		no := b.append(a).no
		require.NotNil(b.t, no)
		require.Equal(b.t, wire.NotOpen, no.Reason)
		return strings.Contains(no.Message, text)
	}, text)
}

// forget appends 20 transactions, which is more than the lock table of forgetful keeps.
func (b *bundle) forget() {
	for range 20 {
		require.Nil(b.t, b.append(b.attempt(uint64(1000+b.log.Len()), txn.None, lock(add, 1))).no)
	}
}

func (b *bundle) wait(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clock = b.clock.Add(d)
}

func TestKeysAndRequestsCommitOnce(t *testing.T) {
	b := start(t, forgetful).ready()
	defer b.done()
	named := []txn.Lock{lock(add, txn.RequestIDMarker), lock(add, 77)}
	plain := b.attempt(1, txn.None)
	plain.Key = []byte("of a context")
	b.append(plain)
	n := b.send(once(2, 0, "k"), once(3, 0, "k"), once(4, 0, "", named...), once(5, 0, "", named...), once(2, 0, "k"))
	b.await()
	require.Equal(t, conflict(1), b.answer(n+1).no, "the first one is in flight")
	require.Equal(t, conflict(2), b.answer(n+3).no)
	require.Equal(t, answer{given: true, id: 1}, b.answer(n+4), "a resend")

	b.forget()
	b.wait(24 * time.Hour)
	for _, next := range []func(){func() {}, func() { b.lose(0) }, func() { b.failOver(0) }} {
		next()
		for _, mark := range []txn.ID{txn.None, 22} {
			require.Equal(t, conflict(0), b.insist(once(6, mark, "of a context")).no)
			require.Equal(t, conflict(1), b.insist(once(6, mark, "k")).no)
			require.Equal(t, conflict(2), b.insist(once(6, mark, "", named...)).no)
			require.Equal(t, conflict(2), b.insist(once(6, mark, "new", named...)).no)
		}
	}

	require.Equal(t, txn.ID(23), b.insist(once(7, txn.None, "first")).id, "a key alone is never stale")
	reads := b.log.Reads()
	require.Equal(t, txn.ID(24), b.append(once(8, txn.None, "second")).id)
	require.Equal(t, reads, b.log.Reads(), "a new key reads nothing")
	require.Equal(t, wire.Stale, b.append(once(9, txn.None, "third", lock(read, 5))).no.Reason)

	shared := once(10, 24, "k")
	shared.SentHWM = txn.OnceByRequest
	require.Equal(t, txn.ID(25), b.append(shared).id)

	b.forget()
	b.wait(keyindex.Window + time.Second)
	b.failOver(0)
	require.Nil(t, b.insist(once(11, txn.None, "k")).no, "the key has expired")
}

func TestOnlyNewKeysWaitForTheIndex(t *testing.T) {
	b := start(t, forgetful).ready()
	defer b.done()
	b.append(once(1, txn.None, "k"))
	b.forget()
	b.failOver(0)

	b.log.FailRead(errors.New("the disk is away"))
	b.refusesForNow(once(2, 20, "k"), "the disk is away")
	require.Nil(t, b.append(b.attempt(3, txn.None)).no)
	b.log.FailRead(nil)
	require.Equal(t, conflict(0), b.insist(once(2, 20, "k")).no)
}

func TestKeysOfAnotherOwnerAreRead(t *testing.T) {
	b := start(t, forgetful).ready()
	defer b.done()
	b.append(once(1, txn.None, "k"))

	b.log.FailOpen(errors.New("another server has the partition"))
	b.log.End(0, nil)
	b.log.Fill(record.Append(nil, &record.Record{ID: 1, Stamp: 99, Time: txn.TimestampOf(b.now()), Request: request(2), Key: []byte("theirs")}, nil))
	b.log.Fill(written(2, 30))
	b.log.FailOpen(nil)
	require.Equal(t, conflict(1), b.insist(once(3, 30, "theirs")).no)
}

func TestAFullIndexRefusesNewKeys(t *testing.T) {
	b := start(t, func(o *Options) {
		forgetful(o)
		o.KeyRoom = semaphore.NewWeighted(keyindex.EntryBytes)
	}).ready()
	defer b.done()
	b.append(once(1, txn.None, "kept"))
	b.append(once(2, txn.None, "surplus"))
	b.forget()
	require.Equal(t, conflict(0), b.insist(once(3, 21, "kept")).no)
	b.refusesForNow(once(3, 21, "surplus"), "GOMEMLIMIT")

	b.o.KeyRoom = semaphore.NewWeighted(1 << 20)
	b.failOver(0)
	require.Equal(t, conflict(1), b.insist(once(3, 21, "surplus")).no)
	require.Nil(t, b.insist(once(3, 21, "new")).no)
}
