package keyindex

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"
	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

func keyed(id txn.ID, at time.Time, key string, hashes ...txn.LockHash) record.Frame {
	var locks []txn.Lock
	for _, hash := range hashes {
		locks = append(locks, txn.Lock{Hash: hash, Mode: txn.LockAppend})
	}
	return record.Append(nil, &record.Record{ID: id, Time: txn.TimestampOf(at), Key: []byte(key)}, locks)
}

func find(x *Index, key string) txn.ID { return x.Find(txn.HashKey([]byte(key))) }

func TestKeepsKeysAndRequestsForTheWindow(t *testing.T) {
	room := semaphore.NewWeighted(3 * EntryBytes)
	x := New(room)
	now := time.Date(2030, 1, 1, 12, 59, 59, 0, time.UTC)
	x.Add(keyed(4, now, "of a context", txn.HashLock(txn.FingerprintLock, 0), 8))
	x.Add(keyed(3, now, "shop POST /orders 1", txn.HashLock(txn.ServiceLock, xxh3.HashString("shop"))))
	x.Add(keyed(2, now, "", 5, txn.RequestIDMarker, 7))
	x.Add(keyed(1, now, "a key"))
	x.Add(keyed(0, now, "a key"))

	x.Expire(now.Add(Window))
	require.Equal(t, txn.ID(1), find(x, "a key"))
	require.Equal(t, txn.ID(2), x.Find(7))
	require.Equal(t, txn.None, x.Find(5))
	require.Equal(t, txn.None, x.Find(8))
	require.Equal(t, txn.None, find(x, "of a context"))
	require.Equal(t, txn.None, find(x, "shop POST /orders 1"))
	require.Zero(t, x.CompleteAt())

	x.Expire(now.Add(Window + time.Minute))
	require.Equal(t, txn.None, find(x, "a key"))
	require.True(t, room.TryAcquire(3*EntryBytes))
}

func TestSaysWhatHadNoRoom(t *testing.T) {
	room := semaphore.NewWeighted(EntryBytes)
	x := New(room)
	noon := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	x.Add(keyed(0, noon, "old"))
	x.Add(keyed(1, noon.Add(5*time.Hour), "new"))
	require.Equal(t, txn.ID(1), find(x, "new"))
	require.Equal(t, noon.Add(time.Hour+Window), x.CompleteAt().UTC())

	x.Add(keyed(2, noon.Add(5*time.Hour), "surplus"))
	require.Equal(t, noon.Add(6*time.Hour+Window), x.CompleteAt().UTC())

	x.Close()
	require.True(t, room.TryAcquire(EntryBytes))
}
