package samples

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/modeltest"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/waltz"
)

// memoryLog is one partition, whose archive is away.
type memoryLog struct {
	Log
	all        []waltz.Committed
	localStart waltz.ID
}

func (l *memoryLog) Bounds(context.Context, waltz.Partition) (waltz.Bounds, error) {
	return waltz.Bounds{LocalStart: l.localStart, HighWaterMark: waltz.ID(len(l.all) - 1)}, nil
}

func (l *memoryLog) Fetch(_ context.Context, _ waltz.Partition, ids []waltz.ID) (found []waltz.Committed, _ error) {
	for _, id := range ids {
		if id < l.localStart {
			return nil, waltz.ErrUnavailable
		}
		found = append(found, l.all[id])
	}
	return found, nil
}

type fixture struct {
	t      testing.TB
	log    memoryLog
	stored registry.Functions
}

type added struct{ N int64 }

func same(n int64) int64 { return n }

// start returns the keeper of a program that adds a function of each number to a counter.
func (f *fixture) start(build string, amount func(int64) int64) (*Keeper, *Report) {
	table := modeltest.Table("counters")
	kind := modeltest.Kind("added", func(w *model.Writes, a added) { modeltest.Add(w, table, "a", model.NeedsAny, amount(a.N)) }, table)
	program, err := model.NewProgram([]model.Declaration{kind})
	require.NoError(f.t, err)
	k := NewKeeper(Options{Release: Release{Program: program, Build: build, Log: &f.log}, Sampled: func(string) {}})
	return k, f.refresh(k)
}

func (f *fixture) refresh(k *Keeper) *Report {
	report, err := Check(f.t.Context(), k.Release, &f.stored)
	require.NoError(f.t, err)
	if u := k.adopt(report); u != nil {
		k.store(&f.stored, *u)
	}
	return report
}

func (f *fixture) apply(k *Keeper, n int64) *model.Transaction {
	kind := k.Program.Kinds[0]
	c := waltz.Committed{ID: waltz.ID(len(f.log.all)), Stamp: 1, Header: kind.Header, Time: time.Now(), Data: fmt.Appendf(nil, `{"N":%d}`, n)}
	f.log.all = append(f.log.all, c)
	parsed, err := kind.Parse(&c)
	require.NoError(f.t, err)
	t := &model.Transaction{Committed: c, Parsed: parsed}
	var u update
	k.choose(&u, []*model.Transaction{t})
	k.store(&f.stored, u)
	return t
}

func TestAnAbandonedBuildDoesNotLockOutTheBuildBeforeIt(t *testing.T) {
	f := &fixture{t: t}
	old, _ := f.start("old", same)
	f.apply(old, 1)
	canary, report := f.start("canary", func(n int64) int64 { return min(n, 100) })
	require.Empty(t, report.Edited, "no sample has the edited branch")
	f.apply(canary, 500)

	_, report = f.start("old", same)
	require.Empty(t, report.Edited)
	require.Len(t, report.Disputed, 1)
	_, report = f.start("recompiled", same)
	require.Empty(t, report.Edited)
	_, report = f.start("edited", func(n int64) int64 { return n + 1 })
	require.Len(t, report.Edited, 1)
}

func TestAFunctionThatIsNotDeterministicIsNotRefused(t *testing.T) {
	var calls int64
	for name, c := range map[string]struct {
		amount func(int64) int64
		runs   bool // the instance runs until the next day
	}{
		"a rare result": {amount: func(int64) int64 { calls++; return 1 + calls/4%2 }},
		"the second":    {amount: func(int64) int64 { return time.Now().Unix() }},
		"the date":      {amount: func(int64) int64 { return time.Now().Unix() / 86400 }},
		"the weekday":   {amount: func(int64) int64 { return 1 + int64(time.Now().Weekday()) }, runs: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{t: t}
			k, _ := f.start("build", c.amount)
			f.apply(k, 1)
			require.NotEmpty(t, f.stored.Samples, name)
			<-time.After(25 * time.Hour)
			if c.runs {
				f.refresh(k)
			}
			_, report := f.start("build", c.amount)
			require.Empty(t, report.Edited, name)
			require.Len(t, report.Unstable, 1, name)
		})
	}
}

func TestTrimmedSamplesAreReplacedWithoutTheArchive(t *testing.T) {
	f := &fixture{t: t}
	k, _ := f.start("build", same)
	f.apply(k, 1)
	f.log.localStart = 1
	f.refresh(k)
	require.Empty(t, f.stored.Samples)
	f.apply(k, 1)
	_, report := f.start("edited", func(n int64) int64 { return -n })
	require.Len(t, report.Edited, 1)
}

func TestEveryHashDependsOnTheRequestID(t *testing.T) {
	f := &fixture{t: t}
	k, _ := f.start("build", same)
	c := chain{newLink(k.Program.Kinds[0], 0, &f.apply(k, 1).Committed)}
	c[0].time = time.Unix(0, 0)
	first := c.digest(c.evaluate())
	c[0].request[15]++
	second := c.digest(c.evaluate())
	for a := range aspects {
		require.NotEqual(t, first.result(a), second.result(a))
	}
}

func TestFencesShareTheSamplesOfAKind(t *testing.T) {
	f := &fixture{t: t}
	k, _ := f.start("build", same)
	for id := range 90 {
		st := step{fence: id / 30}
		st.ID = waltz.ID(id)
		k.store(&f.stored, update{added: []*checked{{sample: &sample{build: "build", steps: []step{st}}}}})
	}
	counts := map[int]int{}
	for _, text := range f.stored.Samples[0] {
		counts[parseSample(text).last().fence]++
	}
	require.Equal(t, map[int]int{0: 8, 1: 8, 2: 8}, counts)
}

func BenchmarkSamples(b *testing.B) {
	f := &fixture{t: b}
	k, _ := f.start("build", same)
	var batch []*model.Transaction
	for n := range int64(100) {
		batch = append(batch, f.apply(k, n*n*n))
	}
	b.Run("batch=100", func(b *testing.B) {
		for b.Loop() {
			k.choose(&update{}, batch)
		}
	})
	b.Run(fmt.Sprint("check=", len(f.stored.Samples[batch[0].Kind.Header])), func(b *testing.B) {
		for b.Loop() {
			_, err := Check(b.Context(), k.Release, &f.stored)
			require.NoError(b, err)
		}
	})
}
