package storageclient_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/storage/host"
)

// TestEveryMessage sends each message of a session over the network and gets its answer.
func TestEveryMessage(t *testing.T) {
	p := start(t, vfs.NewMem(), nil)
	c := client(t, p, nil)
	l := open(t, c, 3, 5)
	got := newAnswers()
	for range 10 {
		require.NoError(t, c.TryAppend(l.message(5, 100), got.done))
	}
	last := txn.None
	for range 10 {
		a := got.next(t)
		require.NoError(t, a.err)
		require.Equal(t, l.self, a.Replica)
		require.GreaterOrEqual(t, a.Last, last, "answers come in order")
		last = a.Last
	}
	require.Equal(t, txn.ID(49), last)
	require.NoError(t, c.Confirm(t.Context(), session.Confirm{Partition: 3, Session: 5, Replica: l.self}))

	f, err := c.Read(t.Context(), 3, 10, 19, 1<<20)
	require.NoError(t, err)
	span, err := f.Check()
	require.NoError(t, err)
	require.Equal(t, [2]txn.ID{10, 19}, [2]txn.ID{span.First, span.Last})
	var want record.Frame
	for r := range f.Trusted() {
		want = record.AppendWithoutData(want, &r)
	}
	short, err := c.ReadWithoutData(t.Context(), 3, 10, 19, 1<<20)
	require.NoError(t, err)
	require.Equal(t, want, short)
	id, err := c.At(t.Context(), 3, 1)
	require.NoError(t, err)
	require.Equal(t, txn.ID(50), id)

	promise, err := c.Open(t.Context(), session.Open{Partition: 3, Session: 6})
	require.NoError(t, err)
	require.Equal(t, session.Promise{
		Replica: l.self, Promised: 6, Installed: 5, Last: 49, Committed: 44, Map: []session.StampStart{{Stamp: 5, First: 0}},
	}, promise)
	require.NoError(t, c.Truncate(t.Context(), session.Truncate{Partition: 3, Session: 6, Replica: l.self, Last: 46}))
	rest, err := c.Read(t.Context(), 3, 45, 46, 1)
	require.NoError(t, err)
	require.Equal(t, txn.ID(45), rest.TrustedID())
	l.last = 46
	m := l.message(3, 10)
	require.NoError(t, c.Copy(t.Context(), session.Copy{Partition: 3, Session: 6, Replica: l.self, PrevID: 46, PrevStamp: 5, Records: m.Records}))
	require.NoError(t, c.Install(t.Context(), session.Install{Partition: 3, Session: 6, Replica: l.self, Last: 49}))
}

// Describe reports a full disk as soon as anything can't be written to it. The journal
// has its blocks already, so it takes appends for some time after that.
func TestFullDiskIsDescribed(t *testing.T) {
	fs := vfs.NewMem()
	p := start(t, fs, func(o *host.Options) { o.Storage.JournalFileBytes, o.Storage.BacklogBytes = 8<<20, 4<<20 })
	c := client(t, p, nil)
	l, got := open(t, c, 0, 1), newAnswers()
	require.Eventually(t, func() bool { return p.host.Storage().Stats().Journal.FilesZeroed == 2 }, giveUp, time.Millisecond, "one file ahead")
	fs.SetSpace(fs.Used())
	full := func() bool {
		who, err := c.Describe(t.Context())
		require.NoError(t, err)
		return who.Full
	}
	require.False(t, full())
	for err := error(nil); err == nil && !p.host.Storage().Stats().Full; {
		require.NoError(t, c.TryAppend(l.message(1, 64<<10), got.done))
		err = got.next(t).err // it fails when memory is full, too, at the latest
	}
	require.NoError(t, p.host.Storage().Full())
	require.True(t, full())
	fs.SetSpace(-1)
	require.Eventually(t, func() bool { return !full() }, giveUp, time.Millisecond)
}

// A session looks at its context to tell a slow storage from one that failed.
func TestContextHasEndedIfTimeRanOut(t *testing.T) {
	c := client(t, start(t, vfs.NewMem(), nil), nil)
	ctx := testrun.Overdue(t)
	_, err := c.Describe(ctx)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Error(t, ctx.Err())
}
