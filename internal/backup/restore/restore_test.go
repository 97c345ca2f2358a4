package restore

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// The first attempt is killed after one change, then after two, and so on. The second one may have another
// time, or another backup with the same cluster key.
func TestKilledAfterEachChange(t *testing.T) {
	t.Parallel()
	first := newHistory(t, "old", 5, 10, 0, 3)
	for name, again := range map[string]struct {
		history
		until txn.Timestamp
		cuts  []txn.ID
	}{
		"same":          {first, 7, []txn.ID{6, -1, 2}},
		"earlier":       {first, 2, []txn.ID{1, -1, 1}},
		"later":         {first, 0, []txn.ID{9, -1, 2}},
		"shorter":       {newHistory(t, "old", 5, 4, 0, 0), 0, []txn.ID{3, -1, -1}},
		"other history": {newHistory(t, "old", 50, 12, 1, 3), 0, []txn.ID{11, 0, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			for changes := int64(1); ; changes++ {
				pl := newPlace(t)
				_, err := pl.restore(first, 7, changes)
				if err == nil {
					require.Greater(t, changes, int64(30))
					return
				}
				require.ErrorIs(t, err, errKilled)
				if _, err := metadata.LoadCluster(t.Context(), pl); errors.Is(err, metadata.ErrNotFound) {
					require.ErrorIs(t, metadata.Create(t.Context(), pl.Store, metadata.NewCluster("", 1), []string{"s1"}), metadata.ErrRestoring)
				} else {
					pl.has(first, 6, -1, 2)
				}
				a := &attempt{Options: Options{Backup: first.Reader, Metadata: pl}}
				require.NoError(t, a.look(t.Context()))

				_, err = pl.restore(again.history, again.until, never)
				require.NoError(t, err, "after %d changes", changes)
				if a.claim.Complete {
					pl.has(first, 6, -1, 2)
				} else {
					pl.has(again.history, again.cuts...)
				}
				require.NoError(t, metadata.CheckNotRestoring(t.Context(), pl))
			}
		})
	}
}

// overtaking makes a whole attempt when the first one joins its last storage.
type overtaking struct {
	*place
	second func()
}

func (o overtaking) Join(ctx context.Context, name, key string) (Storage, error) {
	if name == "s2" {
		o.second()
	}
	return o.place.Join(ctx, name, key)
}

func TestLaterAttemptFencesEarlierOne(t *testing.T) {
	t.Parallel()
	h, pl := newHistory(t, "old", 5, 10), newPlace(t)
	pl.left.Store(never)
	second := func() {
		_, err := pl.restore(h, 3, never)
		require.NoError(t, err)
	}
	_, err := Run(t.Context(), Options{
		Backup: h.Reader, Metadata: pl, Storages: overtaking{pl, second},
		Founding: metadata.Founding{Cluster: metadata.NewCluster("", 1), Targets: [][]string{{"s1", "s2"}}},
	})
	require.ErrorContains(t, err, "another process restores into the same place")
	pl.has(h, 2)
}

func TestNeverOverwrites(t *testing.T) {
	t.Parallel()
	h := newHistory(t, "old", 5, 3)
	for want, occupy := range map[string]func(*place){
		"which was restored from log old": func(pl *place) {
			_, err := pl.restore(h, 0, never)
			require.NoError(t, err)
		},
		"has log mine already": func(pl *place) {
			require.NoError(t, metadata.Create(t.Context(), pl.Store, metadata.Cluster{Key: "mine", Partitions: 1}, []string{"s1"}))
		},
		"partition 0 of another log": func(pl *place) {
			_, err := metadata.SavePartition(t.Context(), pl.Store, 0, metadata.PartitionState{Session: 3}, metadata.Absent)
			require.NoError(t, err)
		},
		"storage s3 belongs to log old": func(pl *place) { pl.keys["s3"] = "old" },
		"a restore of log other has begun": func(pl *place) {
			_, err := pl.restore(newHistory(t, "other", 5, 3), 0, 4)
			require.ErrorIs(t, err, errKilled)
		},
	} {
		pl := newPlace(t)
		occupy(pl)
		_, err := pl.restore(h, 0, 0) // the first change would fail
		require.ErrorIs(t, err, ErrOccupied)
		require.ErrorContains(t, err, want)
	}
}

func TestClaimOfFormat1GoesOn(t *testing.T) {
	t.Parallel()
	h, pl := newHistory(t, "old", 5, 3), newPlace(t)
	const frozen = `{"format_version":1,"cluster":{"format_version":1,"key":"new","name":"n","partitions":1},"from":"old","session":9000000000000000000,"complete":false}`
	_, err := pl.Store.Set(t.Context(), "restore", []byte(frozen), metadata.Absent)
	require.NoError(t, err)
	r, err := pl.restore(h, 0, never)
	require.NoError(t, err)
	require.Equal(t, metadata.Cluster{FormatVersion: 1, Key: "new", Name: "n", Partitions: 1}, r.Cluster)
	require.Greater(t, pl.replicas["s1/0"].Installed, txn.SessionID(9e18))
}

func TestSessionsAreAboveTheLostOnes(t *testing.T) {
	t.Parallel()
	const seen = 1 << 28
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	claims := func(from txn.SessionID, n int64) txn.SessionID { return from + txn.SessionID(n)*session.DrawMax }

	require.GreaterOrEqual(t, sessionFloor(1<<55, 0, time.Time{}), claims(1<<55, 65536), "the clock is wrong")
	require.Greater(t, sessionFloor(seen, 0, now), claims(seen, 10_000_000), "the backup is years old")
	first := sessionFloor(seen, 0, now)
	require.Greater(t, sessionFloor(seen, 1, now), claims(first, 65536), "the lost log was restored itself, and its backup has none of its stamps")
	require.Greater(t, sessionFloor(seen, 0, now.Add(time.Hour)), claims(first, 800), "the same backup is restored again")
	require.Less(t, sessionFloor(seen, 100, now.AddDate(50, 0, 0)), txn.SessionID(1<<53))
}
