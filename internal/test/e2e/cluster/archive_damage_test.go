package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

func (w *retained) oldestPack() (name string, data []byte) {
	names, err := w.store.List(w.ctx, "packs/cluster/0/data/", "", 1)
	require.NoError(w.t, err)
	data, err = w.store.Get(w.ctx, names[0])
	require.NoError(w.t, err)
	return names[0], data
}

func TestTrimmingPausesWhileDamageIsKnown(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(400)
		w.pack(w.packs, 0, 99)
		require.EqualValues(t, 100, w.settled().LocalStart)
		name, data := w.oldestPack()
		require.NoError(t, w.store.Replace(w.ctx, name, data[1:]))
		require.ErrorIs(t, w.read(w.ctx, 0), waltz.ErrCorrupt)
		synctest.Wait()
		w.failOver()
		w.pack(w.packs, 100, 199)
		require.EqualValues(t, 100, w.settled().LocalStart)
		require.Equal(t, "archive_damaged", w.waitsFor())
		require.NoError(t, w.store.Replace(w.ctx, name, data))
		time.Sleep(5 * time.Second)
		require.EqualValues(t, 200, w.settled().LocalStart)

		require.NoError(t, w.store.Delete(w.ctx, name)) // and nobody reads it
		time.Sleep(11 * time.Second)
		w.pack(w.packs, 200, 299)
		require.EqualValues(t, 200, w.settled().LocalStart)
		accepted := archived
		accepted.First = []waltz.ID{100}
		w.set(accepted)
		require.EqualValues(t, 300, w.settled().LocalStart)
	})
}

func TestTheBackupRepairsWhatAServerFinds(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(200)
		_, err := backup.Run(w.ctx, w.client, w.store.Store, backup.Options{})
		require.NoError(t, err)
		require.Positive(t, w.settled().LocalStart)
		name, data := w.oldestPack()
		require.NoError(t, w.store.Replace(w.ctx, name, data[1:]))
		require.ErrorIs(t, w.read(w.ctx, 0), waltz.ErrCorrupt)
		synctest.Wait()
		_, err = backup.Run(w.ctx, w.client, w.store.Store, backup.Options{})
		require.NoError(t, err)
		require.NoError(t, w.read(w.ctx, 0))
	})
}

func TestServersHearWhatVerifyFinds(t *testing.T) {
	withRetention(t, archived, func(t *testing.T, w *retained) {
		w.add(300)
		w.pack(w.packs, 0, 99)
		require.EqualValues(t, 100, w.settled().LocalStart)
		name, data := w.oldestPack()
		require.NoError(t, w.store.Replace(w.ctx, name, data[1:]))
		require.NoError(t, backup.NoteDamage(w.ctx, w.store, true, &backup.DamageError{Object: name, Range: &backup.Range{Last: 99}}))
		w.pack(w.packs, 100, 199)
		require.EqualValues(t, 100, w.settled().LocalStart)

		w.set(metadata.Retention{Earlier: []metadata.EarlierArchive{{Address: archived.Archive, ClusterKey: "cluster", Cuts: []waltz.ID{99}}}})
		time.Sleep(21 * time.Second)
		report, err := backup.AskServers(w.ctx, w.client, false)
		require.NoError(t, err)
		require.Len(t, report.Damage, 1, "also in an earlier archive")
	})
}
