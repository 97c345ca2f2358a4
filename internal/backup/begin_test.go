package backup_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/server"
	"github.com/waltz-log/waltz/waltz"
)

// noPacks is a store that refuses packs.
type noPacks struct{ backup.Store }

func (s noPacks) Create(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, "packs/") {
		return errors.New("not now")
	}
	return s.Store.Create(ctx, name, data)
}

func readAll(t *testing.T, r *backup.Reader, o backup.ReadOptions) (all string, err error) {
	t.Helper()
	err = r.Read(t.Context(), o, func(f record.Frame, _ record.Span) error {
		all += string(f)
		return nil
	})
	return all, err
}

func TestBackupOfARestoredLogBeginsAtTheCut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := cluster.New(t, cluster.Options{Storage: cluster.Small})
		parent := metadata.Ancestor{Key: "parent", RestoredAt: time.Now().Add(time.Hour).UTC(), Cuts: []txn.ID{2}, Backup: "/earlier"}
		require.NoError(t, metadata.SaveAncestors(ctx, c.Meta, []metadata.Ancestor{parent}))
		c.StartServer()
		client := c.Dial()
		var times []txn.Timestamp
		for range 3 {
			appendOne(t, client)
			times = append(times, txn.TimestampOf(time.Now()))
			time.Sleep(time.Second)
		}
		earlier := backup.NewMemory()
		w, err := backup.OpenWriter(ctx, earlier, backup.Manifest{ClusterKey: "parent", Partitions: 1})
		require.NoError(t, err)
		require.NoError(t, w.Add(record.Frame(backup.RecordsOf(t, client)[0])))
		require.NoError(t, w.Add(record.Append(nil, &record.Record{ID: 3, Stamp: 1 << 40, Time: txn.TimestampOf(time.Now()), Data: []byte("after the cut")}, nil)))
		require.NoError(t, w.Flush(ctx))
		appendOne(t, client)
		want := backup.RecordsOf(t, client)

		plain, err := backup.Run(ctx, client, backup.NewMemory(), backup.Options{})
		require.NoError(t, err)
		require.EqualValues(t, 4, plain.Added.Records, "without packs, a backup has everything")

		s := backup.NewMemory()
		result, err := backup.Run(ctx, client, noPacks{s}, backup.Options{Packs: true})
		require.ErrorContains(t, err, "not now")
		require.EqualValues(t, 1, result.Added.Records)
		require.Equal(t, "/earlier", result.Needs.Address)
		r, err := backup.Open(ctx, s)
		require.NoError(t, err)
		_, err = readAll(t, r, backup.ReadOptions{})
		require.ErrorIs(t, err, backup.ErrNeedsEarlier)
		require.ErrorContains(t, r.OpenEarlier(ctx, func(string) (backup.Store, error) { return s, nil }), "instead of parent")
		require.NoError(t, r.OpenEarlier(ctx, func(string) (backup.Store, error) { return earlier, nil }))
		requireWhole := func(r *backup.Reader) {
			got, err := readAll(t, r, backup.ReadOptions{})
			require.NoError(t, err)
			require.Equal(t, want[0], got)
			for id, at := range times {
				cut, err := r.TimeCut(ctx, at)
				require.NoError(t, err)
				require.Equal(t, []txn.ID{txn.ID(id)}, cut)
			}
		}
		requireWhole(r)

		f := backup.Follow(t, client, s, backup.Options{PackBytes: 100})
		time.Sleep(10 * time.Second)
		require.False(t, f.Status().NeedsEarlier)
		require.NoError(t, f.Stop())
		r, err = backup.Open(ctx, s)
		require.NoError(t, err)
		require.Nil(t, r.Needs())
		requireWhole(r)
		require.Equal(t, want, backup.Contents(t, s))
	})
}

func TestBackupOfALogThatDiscards(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := cluster.New(t, cluster.Options{Storage: cluster.Small})
		_, err := metadata.SaveRetention(ctx, c.Meta, metadata.Retention{Age: time.Minute, Discard: true}, metadata.Absent)
		require.NoError(t, err)
		c.StartServer()
		client := c.Dial()
		trim := func() waltz.ID {
			for range 3 {
				appendOne(t, client)
			}
			time.Sleep(3 * time.Minute)
			bounds, err := client.Bounds(ctx, 0)
			require.NoError(t, err)
			require.Equal(t, bounds.HighWaterMark, bounds.First)
			return bounds.First
		}
		first := trim()
		appendOne(t, client)
		s := backup.NewMemory()
		result, err := backup.Run(ctx, client, s, backup.Options{})
		require.NoError(t, err)
		require.Equal(t, []txn.ID{first}, result.First())
		require.True(t, result.Retention.Discard)
		records, _ := result.Size()
		require.EqualValues(t, 2, records)
		want := backup.Contents(t, s)
		require.Equal(t, first, record.Frame(want[0]).TrustedID())

		appendOne(t, client)
		time.Sleep(3 * time.Minute) // the log discards all that the backup has, and no more
		_, err = backup.Run(ctx, client, s, backup.Options{Packs: true})
		require.NoError(t, err)
		_, err = backup.Prune(ctx, s, backup.PruneOptions{})
		require.NoError(t, err)
		require.True(t, strings.HasPrefix(backup.Contents(t, s)[0], want[0]), "the pack is made from small objects")

		trim()
		_, err = backup.Run(ctx, client, s, backup.Options{Follow: true})
		require.ErrorIs(t, err, backup.ErrOutrun)
	})
}

func TestEmptyArchiveOfATrimmedLogIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := backup.NewMemory()
		c := cluster.New(t, cluster.Options{Storage: cluster.Small, Server: func(o *server.Options) {
			o.OpenArchive = func(string) (objectstore.Store, error) { return s, nil }
		}})
		dir := t.TempDir()
		_, err := metadata.SaveRetention(t.Context(), c.Meta, metadata.Retention{Age: time.Minute, Archive: dir}, metadata.Absent)
		require.NoError(t, err)
		c.StartServer()
		client := c.Dial()
		f := backup.Follow(t, client, s, backup.Options{})
		time.Sleep(time.Second)
		appendOne(t, client)
		appendOne(t, client)
		time.Sleep(2 * time.Minute)
		require.NoError(t, f.Stop())

		_, err = backup.Run(t.Context(), client, backup.Folder(dir), backup.Options{})
		require.ErrorIs(t, err, backup.ErrEmptyArchive)
		_, err = backup.Run(t.Context(), client, backup.Folder(t.TempDir()), backup.Options{})
		require.NoError(t, err, "a second backup")
	})
}
