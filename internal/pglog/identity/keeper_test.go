package identity

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

type fakeDatabase struct {
	Database
	Facts
	store metadata.Store
	asked chan struct{}
}

func newDatabase(t *testing.T) *fakeDatabase {
	store := local.NewMemory()
	t.Cleanup(func() { store.Close() })
	facts := Facts{System: "7", Schema: "5/log", Tables: "15/9", Timeline: 1, Run: "1", Endpoint: "db", Now: time.Now()}
	return &fakeDatabase{Facts: facts, store: store, asked: make(chan struct{}, 1000)}
}

func (d *fakeDatabase) Identify(ctx context.Context) (Facts, []byte, int64, error) {
	d.asked <- struct{}{}
	data, version, _ := d.store.Get(ctx, Key)
	if data == nil {
		version = metadata.Absent
	}
	return d.Facts, data, int64(version), nil
}

func (d *fakeDatabase) process() *Keeper { return New(d, d.store, false) }

func doubtOf(t *testing.T, k *Keeper, intact bool) Doubt {
	t.Helper()
	k.lastAt = time.Time{}
	v, err := k.Check(t.Context(), Witness{Policy: Hold, Intact: func(context.Context) bool { return intact }})
	require.NoError(t, err)
	return v.Doubt
}

func TestVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		change           func(*Facts)
		started, running Doubt
	}{
		"restart":       {change: func(f *Facts) { f.Run = "2" }},
		"pooler":        {change: func(f *Facts) { f.Endpoint = "pooler" }},
		"hidden facts":  {change: func(f *Facts) { f.System, f.Timeline, f.Run = "", 0, "2" }},
		"snapshot":      {func(f *Facts) { f.Run, f.Endpoint = "2", "clone" }, OtherServer, ""},
		"failover":      {func(f *Facts) { f.Run, f.Timeline = "2", 2 }, OtherTimeline, ""},
		"template":      {func(f *Facts) { f.Schema = "6/log" }, OtherOrigin, OtherOrigin},
		"dump in place": {func(f *Facts) { f.Tables = "15/10" }, OtherOrigin, OtherOrigin},
		"other system":  {func(f *Facts) { f.System, f.Run = "8", "2" }, OtherOrigin, OtherOrigin},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t)
			running := d.process()
			require.Empty(t, doubtOf(t, running, true))

			c.change(&d.Facts)

			require.Equal(t, c.started, doubtOf(t, d.process(), true))
			require.Equal(t, c.started, doubtOf(t, running, false), "the witness has seen a loss")
			require.Equal(t, c.running, doubtOf(t, running, true))
			require.Equal(t, c.running, doubtOf(t, d.process(), true), "the witness has told the others")
			_, err := d.process().Promote(t.Context())
			require.NoError(t, err)
			require.Empty(t, doubtOf(t, running, false))
		})
	}
}

func TestAnAnnouncementIsForOnePlaceAndTime(t *testing.T) {
	d := newDatabase(t)
	_, err := d.process().Announce(t.Context(), "green", time.Hour)
	require.NoError(t, err)

	d.System, d.Endpoint = "8", "trial"
	require.Equal(t, OtherOrigin, doubtOf(t, d.process(), true))
	_, err = d.process().Announce(t.Context(), "trial", time.Hour)
	require.ErrorContains(t, err, "only production")

	d.Endpoint, d.Now = "green", time.Now().Add(2*time.Hour)
	require.Equal(t, OtherOrigin, doubtOf(t, d.process(), true))
	d.Now = time.Now()
	require.Empty(t, doubtOf(t, d.process(), true))

	d.System = "9"
	require.Equal(t, OtherOrigin, doubtOf(t, d.process(), true), "it is used up")
}

func TestAnIdleProcessAsksOnceInAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()

		d.process().Follow(ctx, Witness{Policy: Hold})

		require.InDelta(t, 60, len(d.asked), 10)
	})
}

func TestNeitherAPromotionNorAnAnnouncementHidesARecovery(t *testing.T) {
	d := newDatabase(t)
	d.Branch = "a"
	require.Empty(t, doubtOf(t, d.process(), true))
	d.System = "8"
	_, err := d.process().Promote(t.Context())
	require.NoError(t, err)
	_, err = d.process().Announce(t.Context(), d.Endpoint, time.Hour)
	require.NoError(t, err)

	d.Run = "2"
	restarted := d.Facts

	for name, change := range map[string]func(){
		"to a point in time":   func() { d.Timeline, d.Rewound = 2, true },
		"after the switchover": func() { d.Timeline = 3 },
		"on Neon":              func() { d.Branch = "b" },
	} {
		d.Facts = restarted
		change()
		require.Equal(t, OtherTimeline, doubtOf(t, d.process(), true), name)
	}
}

func TestAnAnnouncementCoversOneSwitchover(t *testing.T) {
	d := newDatabase(t)
	require.Empty(t, doubtOf(t, d.process(), true))
	_, err := d.process().Announce(t.Context(), d.Endpoint, time.Hour)
	require.NoError(t, err)

	d.Run, d.Timeline = "2", 2
	require.Empty(t, doubtOf(t, d.process(), true))

	d.Run, d.Timeline = "3", 3
	require.Equal(t, OtherTimeline, doubtOf(t, d.process(), true))
}

func TestARecordOfAnEarlierReleaseLearnsNeonsTimeline(t *testing.T) {
	for _, runAtUpgrade := range []string{"1", "2"} {
		d := newDatabase(t)
		require.Empty(t, doubtOf(t, d.process(), true))

		d.Run, d.Branch = runAtUpgrade, "a"
		require.Empty(t, doubtOf(t, d.process(), true))

		d.Run, d.Branch = "3", "b"
		require.Equal(t, OtherTimeline, doubtOf(t, d.process(), true))
	}
}

func TestMoreUsersThanTheRecordHoldsComeToRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase(t)
		var processes []*Keeper
		check := func(user int) Record {
			d.Endpoint = fmt.Sprint("user", user)
			require.Empty(t, doubtOf(t, processes[user], false))
			return processes[user].last.Record
		}
		for user := range endpointsMax + 1 {
			processes = append(processes, d.process())
			require.Contains(t, check(user).Endpoints, fmt.Sprint("user", user))
		}

		settled := check(endpointsMax)
		for user := range processes {
			require.Equal(t, settled, check(user))
		}

		<-time.After(time.Hour)
		require.Contains(t, check(0).Endpoints, "user0", "a process that outlives the others must be known after a restart")

		_, err := d.process().Promote(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"user1", "user0"}, check(1).Endpoints)
	})
}
