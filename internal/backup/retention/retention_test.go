package retention_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

// stamp is the session of all records in these tests.
const stamp = 7

// testLog is the metadata of a log with two partitions.
type testLog struct {
	retention.Log
	t *testing.T
}

// newLog returns a log that was created with a request, and has been served since.
func newLog(t *testing.T, r retention.Request) *testLog {
	l := &testLog{t: t, Log: retention.Log{
		Metadata: local.NewMemory(), Cluster: metadata.NewCluster("n", 2), New: true,
		Open: objectstore.Open,
	}}
	require.NoError(t, metadata.Create(t.Context(), l.Metadata, l.Cluster, []string{"s"}))
	l.change(r)
	l.New = false
	l.trim(0)
	return l
}

func (l *testLog) change(r retention.Request) metadata.Retention {
	l.t.Helper()
	changed, err := l.Change(l.t.Context(), r)
	require.NoError(l.t, err)
	require.Equal(l.t, changed.Retention, l.stored())
	return changed.Retention
}

// refuses checks that a request is refused, and changes nothing.
func (l *testLog) refuses(r retention.Request, kind error, text string) {
	l.t.Helper()
	before := l.stored()
	_, err := l.Change(l.t.Context(), r)
	require.ErrorIs(l.t, err, kind)
	require.ErrorContains(l.t, err, text)
	require.Equal(l.t, before, l.stored())
}

func (l *testLog) stored() metadata.Retention {
	r, _, err := metadata.LoadRetention(l.t.Context(), l.Metadata)
	require.NoError(l.t, err)
	return r
}

// trim sets the local start of partition 1.
func (l *testLog) trim(start txn.ID) {
	state, version, err := metadata.LoadPartition(l.t.Context(), l.Metadata, 1)
	require.NoError(l.t, err)
	state.Session = max(state.Session, stamp)
	state.Start = start
	state.StartStamp = stamp
	_, err = metadata.SavePartition(l.t.Context(), l.Metadata, 1, state, version)
	require.NoError(l.t, err)
}

// pack adds records of partition 1 to the archive in a folder.
func (l *testLog) pack(dir string, first, last txn.ID, stamp txn.SessionID) {
	var frame record.Frame
	for id := first; id <= last; id++ {
		frame = record.Append(frame, &record.Record{Partition: 1, ID: id, Stamp: stamp}, nil)
	}
	var b archive.Builder
	require.NoError(l.t, b.Add(frame))
	_, err := archive.New(objectstore.Folder(dir), l.Cluster.Key).Add(l.t.Context(), &b)
	require.NoError(l.t, err)
}

func TestLimits(t *testing.T) {
	l := newLog(t, retention.Request{Archive: t.TempDir()})
	for text, want := range map[string]metadata.Retention{
		"256MiB": {Bytes: 256 << 20}, "2MiB": {Bytes: 2 << 20}, "1.5 GB": {Bytes: 15e8}, "none": {},
		"7d": {Age: 168 * time.Hour}, "36h": {Age: 36 * time.Hour}, "1.5h": {Age: 90 * time.Minute}, "1min": {Age: time.Minute},
		"256MiB,1h": {Bytes: 256 << 20, Age: time.Hour}, "1h, 2MiB": {Bytes: 2 << 20, Age: time.Hour},
	} {
		got := l.change(retention.Request{Limit: text})
		require.Equal(t, want, metadata.Retention{Bytes: got.Bytes, Age: got.Age}, text)
		if got.Bytes != 15e8 { // it is shown rounded
			require.Equal(t, got, l.change(retention.Request{Limit: retention.ShowLimit(got)}), text)
		}
	}
	for _, text := range []string{"256m", "256M", "9000000", "0", "0d", "0MiB", "-1d", "d", "NaNd", "Infd", "1e9d", "1h30min", "1w", "off", "1,5GiB", "1h,", "none,1h"} {
		l.refuses(retention.Request{Limit: text}, retention.ErrInvalid, "a retention is a size such as")
	}
	l.refuses(retention.Request{Limit: "1h,2h"}, retention.ErrInvalid, "at most one size and one age")
	l.refuses(retention.Request{Limit: "2047KiB"}, retention.ErrInvalid, "needs at least 2MiB")
	l.refuses(retention.Request{Limit: "0.5min"}, retention.ErrInvalid, "at least 1min")
}

func TestOnlyANewLogDiscards(t *testing.T) {
	const why = "only a new log can have one"
	newLog(t, retention.Request{}).refuses(retention.Request{Limit: "1d"}, retention.ErrRefused, why)

	l := newLog(t, retention.Request{Limit: "1d", Archive: t.TempDir()})
	require.False(t, l.change(retention.Request{Limit: "2d"}).Discard, "the stored archive applies")
	l.refuses(retention.Request{Archive: retention.None}, retention.ErrRefused, why)
	l.change(retention.Request{Limit: retention.None, Archive: retention.None})
	l.refuses(retention.Request{Limit: "1d"}, retention.ErrRefused, why)

	l = newLog(t, retention.Request{Limit: "1d"})
	raised, err := metadata.FormatRaised(t.Context(), l.Metadata)
	require.NoError(t, err)
	require.True(t, raised, "older servers must not serve it")
	require.True(t, l.change(retention.Request{Limit: "2d"}).Discard)
	require.False(t, l.change(retention.Request{Archive: t.TempDir()}).Discard, "nothing is lost yet")

	l = newLog(t, retention.Request{Limit: "1d"})
	l.trim(5)
	l.refuses(retention.Request{Archive: t.TempDir()}, retention.ErrRefused, "partition 1 has lost its transactions below 5")
	require.True(t, l.change(retention.Request{Limit: retention.None}).Discard, "services must still refuse it")
	require.True(t, l.change(retention.Request{Limit: "1d"}).Discard)
}

func TestTrimmedTransactionsKeepAnArchive(t *testing.T) {
	old := t.TempDir()
	for name, c := range map[string]struct {
		fill  func(l *testLog, dir string)
		moved bool
	}{
		"empty":         {fill: func(*testLog, string) {}},
		"moved":         {fill: func(l *testLog, dir string) { l.pack(dir, 0, 3, stamp); l.pack(dir, 4, 9, stamp) }, moved: true},
		"too short":     {fill: func(l *testLog, dir string) { l.pack(dir, 0, 8, stamp) }},
		"with a gap":    {fill: func(l *testLog, dir string) { l.pack(dir, 0, 3, stamp); l.pack(dir, 5, 9, stamp) }},
		"other history": {fill: func(l *testLog, dir string) { l.pack(dir, 0, 9, stamp+1) }},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog(t, retention.Request{Limit: "1d", Archive: old})
			l.trim(10)
			l.refuses(retention.Request{Limit: retention.None, Archive: retention.None}, retention.ErrRefused, "can't be removed")
			dir := t.TempDir()
			c.fill(l, dir)
			got := l.change(retention.Request{Archive: dir})
			want := metadata.Retention{Age: 24 * time.Hour, Archive: dir, Revision: got.Revision}
			if !c.moved {
				want.Earlier = []metadata.EarlierArchive{{Address: old, ClusterKey: l.Cluster.Key, Cuts: []txn.ID{txn.None, 9}}}
			}
			require.Equal(t, want, got)
		})
	}
}

// hooked is metadata that calls a function before each change of the retention.
type hooked struct {
	metadata.Store
	before func() error
}

func (h hooked) Set(ctx context.Context, key string, value []byte, v metadata.Version) (metadata.Version, error) {
	if key == metadata.RetentionKey {
		if err := h.before(); err != nil {
			return v, err
		}
	}
	return h.Store.Set(ctx, key, value, v)
}

// A server has read the old retention, and raises the start at the worst moment that its session allows.
func TestAChangeOfTheArchiveFencesTrimming(t *testing.T) {
	l := newLog(t, retention.Request{Limit: "1d", Archive: t.TempDir()})
	server := *l
	start := txn.ID(0)
	l.Metadata = hooked{l.Metadata, func() error {
		state, _, err := metadata.LoadPartition(t.Context(), server.Metadata, 1)
		if state.Session == stamp || server.stored().Limited() {
			start += 10
			server.trim(start)
		}
		return err
	}}
	got := l.change(retention.Request{Archive: t.TempDir()})
	require.Positive(t, start)
	require.Len(t, got.Earlier, 1)
	require.Equal(t, start-1, got.Earlier[0].Cuts[1])
	require.True(t, got.Limited())
}

func TestAnInterruptedChangeKeepsTooMuch(t *testing.T) {
	old := t.TempDir()
	l := newLog(t, retention.Request{Limit: "1d", Archive: old})
	writes := 0
	l.Metadata = hooked{l.Metadata, func() error {
		if writes++; writes > 1 {
			return errors.New("killed")
		}
		return nil
	}}
	_, err := l.Change(t.Context(), retention.Request{Archive: t.TempDir()})
	require.ErrorContains(t, err, "set the retention of 1d again")
	require.Equal(t, metadata.Retention{Archive: old, Revision: l.stored().Revision}, l.stored())
}

func TestPlacesOfAnArchive(t *testing.T) {
	t.Chdir(t.TempDir())
	l := newLog(t, retention.Request{})
	l.Dir = "data/log"
	for _, dir := range []string{"data/log", "node/journal"} {
		require.NoError(t, os.MkdirAll(dir, 0o700))
	}
	require.NoError(t, os.WriteFile("node/LOCK", nil, 0o600))
	require.NoError(t, os.Symlink("data/log", "link"))
	for _, dir := range []string{"data", "data/log", "data/log/a/b", "link/a"} {
		l.refuses(retention.Request{Archive: dir}, retention.ErrInvalid, "must not lie inside each other")
	}
	l.refuses(retention.Request{Archive: "node/a/b"}, retention.ErrInvalid, "the folder of a log or a storage node")
	l.refuses(retention.Request{Archive: "ftp://user:secret@host/a"}, retention.ErrInvalid, "without a password")

	w, err := backup.OpenWriter(t.Context(), objectstore.Folder("other"), backup.Manifest{ClusterKey: "other", Partitions: 2})
	require.NoError(t, err)
	l.refuses(retention.Request{Archive: "other"}, retention.ErrRefused, "another log, with key "+w.ClusterKey)

	want, err := filepath.Abs("data/log-archive")
	require.NoError(t, err)
	require.Equal(t, want, l.change(retention.Request{Archive: "data/log-archive"}).Archive)
}

func TestRecoverTakesTheLatestSetting(t *testing.T) {
	l := newLog(t, retention.Request{Limit: "1d", Archive: t.TempDir()})
	setting := func(r metadata.Retention) []byte {
		data, err := json.Marshal(r)
		require.NoError(t, err)
		return data
	}
	older := setting(l.stored())
	latest := l.change(retention.Request{Limit: "2d"})
	recovered, err := retention.Recover(t.Context(), l.Metadata, [][]byte{older})
	require.NoError(t, err)
	require.False(t, recovered)

	l.Metadata = local.NewMemory()
	for _, settings := range [][][]byte{{older}, {nil, older, setting(latest), older}} {
		recovered, err = retention.Recover(t.Context(), l.Metadata, settings)
		require.NoError(t, err)
		require.True(t, recovered)
	}
	require.Equal(t, latest.Age, l.stored().Age)
}

func TestALossStaysAboveTheStart(t *testing.T) {
	state := metadata.PartitionState{Start: 10, StartStamp: stamp}
	kept := session.Promise{Last: 9, Map: []session.StampStart{{Stamp: stamp}}}
	require.NoError(t, retention.CheckEnd(metadata.Retention{Archive: "/a"}, 1, state, kept))
	kept.Last--
	require.ErrorContains(t, retention.CheckEnd(metadata.Retention{Archive: "/a"}, 1, state, kept), "waltz restore --from /a")
	require.NoError(t, retention.CheckEnd(metadata.Retention{Discard: true}, 1, state, kept))

	l := newLog(t, retention.Request{})
	adopted := metadata.Retention{Earlier: []metadata.EarlierArchive{{Cuts: []txn.ID{20, 5}}, {Cuts: []txn.ID{20, 20}}}}
	_, err := metadata.SaveRetention(t.Context(), l.Metadata, adopted, metadata.Absent)
	require.NoError(t, err)
	require.NoError(t, retention.EndAt(t.Context(), l.Metadata, 1, 12))
	require.Equal(t, []metadata.EarlierArchive{{Cuts: []txn.ID{20, 5}}, {Cuts: []txn.ID{20, 12}}}, l.stored().Earlier)
}
