package waltz

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/internal/base/txn"
)

func taking(locks []Lock) *Committed {
	var c Committed
	for _, l := range locks {
		c.locks = binary.LittleEndian.AppendUint64(c.locks, uint64(txn.HashLock(string(l.Name), l.ID)))
	}
	return &c
}

func TestATraceContextIsFoundAmongOtherLocks(t *testing.T) {
	others := rapid.SliceOf(rapid.Custom(func(t *rapid.T) Lock {
		return rapid.SampledFrom([]LockName{"", "seat", traceLock}).Draw(t, "name").ID(rapid.Uint64().Draw(t, "id")).Append()
	}))
	rapid.Check(t, func(t *rapid.T) {
		ids := rapid.SliceOfN(rapid.Byte(), 24, 24).Draw(t, "ids")
		want := TraceContext{[16]byte(ids), [8]byte(ids[16:])}
		before, after := others.Draw(t, "before"), others.Draw(t, "after")
		_, found := taking(append(before, after...)).TraceContext()
		require.False(t, found)
		got, found := taking(append(append(before, want.Locks()...), after...)).TraceContext()
		require.True(t, found)
		require.Equal(t, want, got)
	})
}

// Whoever sends a traceparent must not be able to aim at the lock of a row.
func TestTheIDsOfATraceContextDoNotChooseItsLocks(t *testing.T) {
	same, seen := TraceContext{[16]byte{1, 8: 2}, [8]byte{3}}, map[LockID]bool{}
	for range 1000 {
		for _, l := range same.Locks() {
			require.Equal(t, LockAppend, l.Mode)
			require.False(t, seen[l.LockID])
			seen[l.LockID] = true
		}
	}
}

// The form is in logs for ever.
func TestAStoredTraceContextIsRead(t *testing.T) {
	var c Committed
	for _, hash := range []uint64{0x6bf25ad2d16e1647, 0xc425d5eae9c3e158, 0x51dc42b9ba598360, 0x44b218c9512bf9aa, 0x8e490625360e4d1e} {
		c.locks = binary.LittleEndian.AppendUint64(c.locks, hash)
	}
	got, found := c.TraceContext()
	require.True(t, found)
	require.Equal(t, TraceContext{[16]byte{1, 2, 3, 15: 16}, [8]byte{17, 7: 24}}, got)
}
