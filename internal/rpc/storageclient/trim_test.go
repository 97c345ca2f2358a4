package storageclient_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
)

// An empty replica continues at a start, and everything about it comes back over the network.
func TestTrim(t *testing.T) {
	ctx := t.Context()
	p := start(t, vfs.NewMem(), nil)
	c := client(t, p, nil)
	below := []session.StampStart{{Stamp: 2}, {Stamp: 4, First: 70}}
	require.NoError(t, c.Trim(ctx, session.Trim{
		Partition: 3, Session: 5, Replica: open(t, c, 3, 5).self,
		Start: 100, Stamp: 4, Map: below, Setting: []byte("setting"), SegmentBytes: 8 << 10,
	}))
	l := open(t, c, 3, 5)
	promise, err := c.Open(ctx, session.Open{Partition: 3, Session: 5})
	require.NoError(t, err)
	require.Equal(t, session.Promise{Replica: l.self, Promised: 5, Installed: 5, Start: 100, Last: 99, Committed: 99, Map: below}, promise)
	got := newAnswers()
	for range 3 {
		require.NoError(t, c.TryAppend(l.message(1, 1000), got.done))
		require.NoError(t, got.next(t).err)
	}

	first, err := c.Suffix(ctx, 3, 1500)
	require.NoError(t, err)
	require.Equal(t, txn.ID(101), first)
	sum, err := c.Sum(ctx, 3, 100, 102)
	require.NoError(t, err)
	want, err := p.host.Storage().Sum(ctx, 3, 100, 102)
	require.NoError(t, err)
	require.Equal(t, want, sum)
	all, err := c.Replicas(ctx)
	require.NoError(t, err)
	require.Equal(t, txn.ID(100), all[0].Promise.Start)
	require.Equal(t, "setting", string(all[0].Setting))

	_, errRead := c.Read(ctx, 3, 99, 102, 1)
	_, errSum := c.Sum(ctx, 3, 0, 102)
	for _, err := range []error{errRead, errSum} {
		trimmed, _ := errors.AsType[*session.TrimmedError](err)
		require.Equal(t, &session.TrimmedError{Partition: 3, Start: 100}, trimmed, "%v", err)
	}
}
