package health

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

func TestABackupNeedsEvidence(t *testing.T) {
	t.Parallel()
	w := newWorld(t, embedded.Options{})
	require.Contains(t, fmt.Sprint(w.now().Risks), "No backup is known")
	dir := t.TempDir()
	store := objectstore.Folder(dir)
	w.o.Backups = []string{dir}
	w.o.OpenBackup = objectstore.Open
	w.await(PartBackup, Bad, "There is no backup")
	w.append("first")
	_, err := backup.Run(t.Context(), w.client, store, backup.Options{})
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(w.await(PartBackup, OK, dir).Risks), "no packs")
	require.NoError(t, backup.NoteDamage(t.Context(), store, true, &backup.DamageError{Object: "objects/000000/0001", Reason: "is missing"}))
	w.await(PartBackup, Bad, "0001 is missing")

	c := logCopy{client: w.client}
	c.Outline, err = backup.ReadOutline(t.Context(), store)
	require.NoError(t, err)
	want := func(after time.Duration, beat *backup.Heartbeat, levels ...Level) {
		t.Helper()
		last, err := w.client.HighWaterMark(t.Context(), 0)
		require.NoError(t, err)
		fetched, err := w.client.Fetch(t.Context(), 0, []waltz.ID{last})
		require.NoError(t, err)
		c.now = fetched[0].Time.Add(after)
		c.Heartbeat = beat
		require.ElementsMatch(t, levels, xslices.Map(c.judge(t.Context()), func(f Finding) Level { return f.Level }))
	}
	following := &backup.Heartbeat{Period: 12 * time.Second}
	want(2*nightly, following) // the log is idle
	w.append("second")
	want(15*time.Second, following)
	want(25*time.Second, following, Warn)
	want(time.Hour, &backup.Heartbeat{Period: time.Hour})
	nearing := &backup.Heartbeat{Period: time.Second, Nearing: true, At: c.now}
	want(time.Hour, nearing, Note)
	want(time.Hour+30*time.Second, nearing, Warn)
	for _, beat := range []*backup.Heartbeat{{}, nil} {
		want(24*time.Hour, beat, Note)
		want(27*time.Hour, beat, Warn)
	}
	c.Ends[0].Stamp++
	want(0, following, Bad)
	c.Ends[0].Stamp--
	c.Begin = c.Ends
	want(0, following, Bad)
	c.Begin = nil
	c.ClusterKey = "other"
	want(0, following, Bad)
}

func TestABackupWithoutTheKeysOfItsLogIsAProblem(t *testing.T) {
	t.Parallel()
	w := newWorld(t, embedded.Options{})
	store := objectstore.Folder(t.TempDir())
	judge := func(b *contract.Build, o backup.Options) []Level {
		b.Served = true
		_, err := contract.Update(t.Context(), w.client, func(c *contract.Catalog) error {
			c.Services = []*contract.Service{{Name: "users", Builds: []*contract.Build{b}}}
			return nil
		})
		require.NoError(t, err)
		_, err = backup.Run(t.Context(), w.client, store, o)
		require.NoError(t, err)

		c := logCopy{client: w.client}
		c.Outline, err = backup.ReadOutline(t.Context(), store)
		require.NoError(t, err)
		return xslices.Map(c.judge(t.Context()), func(f Finding) Level { return f.Level })
	}
	sealing := &contract.Build{Keys: &contract.Keys{}}
	earlier := &contract.Build{Kinds: []*contract.Kind{{Fields: []contract.Field{{GoType: "[]personal.Text#0badcafe"}}}}}
	withKeys := backup.Options{KeyState: func() backup.KeyState { return backup.KeyState{Keys: true} }}
	elsewhere := backup.Options{KeyState: func() backup.KeyState { return backup.KeyState{KeysElsewhere: true} }}

	require.Empty(t, judge(&contract.Build{}, backup.Options{}))
	require.Equal(t, []Level{Bad}, judge(earlier, backup.Options{}))
	require.Equal(t, []Level{Bad}, judge(sealing, backup.Options{}))
	require.Empty(t, judge(sealing, elsewhere))
	require.NoError(t, store.Replace(t.Context(), backup.KeysDir+"vault/1", nil))
	require.Empty(t, judge(sealing, withKeys))
	require.Equal(t, []Level{Warn}, judge(sealing, elsewhere), "its keys miss erasures")
}

func TestTheRepairOfABackupAddsNoUnwantedKeys(t *testing.T) {
	c := logCopy{run: "waltz backup run"}
	require.Equal(t, "waltz backup run --packs --repair", c.damaged("an object is missing").Command)

	c.Heartbeat = &backup.Heartbeat{KeysElsewhere: true}
	require.Equal(t, "waltz backup run --packs --repair --keys-db none", c.damaged("an object is missing").Command)
}
