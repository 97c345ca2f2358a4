package backup

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/waltz"
)

const day = 24 * time.Hour

func completeCut(t *testing.T, s Store) (*Reader, []txn.ID) {
	t.Helper()
	r, err := Open(t.Context(), s)
	require.NoError(t, err)
	cut, err := r.CompleteCut(t.Context())
	require.NoError(t, err)
	return r, cut
}

func outcomeKey(p txn.Partition, id txn.ID) string {
	return reaction.Task{Lane: reaction.Lane{Service: "bank", Reaction: "credit", Partition: p}, ID: id, Stamp: 1}.DoneKey()
}

func TestWrongClockDoesNotMoveTheCompleteCut(t *testing.T) {
	t.Parallel()
	// Each clock has one offset for the first part of the log, and one for the rest.
	for name, c := range map[string]struct {
		server, backup [2]time.Duration
		future         bool
	}{
		"right":              {},
		"server jumps ahead": {server: [2]time.Duration{day, 0}, future: true},
		"server jumps back":  {server: [2]time.Duration{-day, 0}},
		"server is ahead":    {server: [2]time.Duration{time.Hour, time.Hour}, future: true},
		"server is behind":   {server: [2]time.Duration{-time.Hour, -time.Hour}},
		"backup jumps ahead": {backup: [2]time.Duration{day, 0}},
		"backup jumps back":  {backup: [2]time.Duration{-day, 0}},
		"backup is ahead":    {backup: [2]time.Duration{time.Hour, time.Hour}},
		"backup is behind":   {backup: [2]time.Duration{-time.Hour, -time.Hour}, future: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withLog(t, 2, func(t *testing.T, l *testLog) {
				s := newMemory()
				var ahead atomic.Int64
				follow(t, l.client, s, Options{now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
				for part := range 2 {
					l.ahead.Store(int64(c.server[part]))
					ahead.Store(int64(c.backup[part]))
					l.append(0, 2)
					l.append(1, 2)
					time.Sleep(2300 * time.Millisecond) // between two rounds
				}
				l.append(1, 1)
				l.append(0, 1) // may depend on the last one, which the backup never gets
				l.silent.Store(true)
				time.Sleep(3 * time.Second)

				r, cut := completeCut(t, s)
				require.Equal(t, []txn.ID{4, 3}, r.Last())
				require.Equal(t, []txn.ID{3, 3}, cut)
				require.WithinDuration(t, time.Now().Add(c.backup[1]), r.Complete().Time(), 10*time.Second)
				require.Equal(t, c.future, len(r.FromFuture(time.Now())) > 0)
				l.silent.Store(false)
			})
		})
	}
}

// A transfer commits between each answer of partition 0 and the next one of partition 1, so no
// collection is consistent, and no two are the same.
func TestCompleteCutOfALogThatNeverPauses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ahead    time.Duration
		followUp bool
	}{"by times": {}, "by causes, after a jump": {day, true}} {
		t.Run(name, func(t *testing.T) {
			withLog(t, 2, func(t *testing.T, l *testLog) {
				l.ahead.Store(int64(c.ahead))
				l.append(0, 1)
				l.append(1, 1)
				l.ahead.Store(0)
				answered := make(chan struct{}, 1)
				transfer := func(ctx context.Context) {
					time.Sleep(time.Millisecond)
					debit, err := l.client.Append(ctx, 0, waltz.Transaction{})
					assert.NoError(t, err)
					time.Sleep(time.Millisecond)
					credit := waltz.Transaction{Unseen: debit}
					if c.followUp {
						credit.Key = outcomeKey(0, debit)
					}
					_, err = l.client.Append(ctx, 1, credit)
					assert.NoError(t, err)
				}
				client := l.dial(grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, in, out any, cc *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption) error {
					switch r, ok := in.(*clientpb.HighWaterMarkRequest); {
					case ok && r.GetPartition() == 0:
						defer func() { answered <- struct{}{} }()
					case ok:
						<-answered
						transfer(ctx)
					}
					return call(ctx, method, in, out, cc, o...)
				}))
				s := newMemory()
				_, err := Run(t.Context(), client, s, Options{})
				require.NoError(t, err)
				r, cut := completeCut(t, s)
				require.Equal(t, []txn.ID{2, 3}, r.Point.Mark, "a credit without its debit")
				require.Equal(t, []txn.ID{3, 3}, cut)
			})
		})
	}
}

// The partitions of a random history answer at random moments. With right clocks, the cut is a
// prefix of the history. With any clocks, it has the causes of its outcomes.
func TestWindowCutIsConsistent(t *testing.T) {
	t.Parallel()
	const partitions, steps = 3, 60
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var skew [partitions]txn.Timestamp
		if seed%2 == 1 {
			skew[rng.IntN(partitions)] = txn.Timestamp(rng.IntN(2*steps) - steps)
		}
		all := make([][]entry, partitions)
		ends := [][]txn.ID{slices.Repeat([]txn.ID{txn.None}, partitions)} // after each step
		for step := range steps {
			now := slices.Clone(ends[step])
			p := rng.IntN(partitions)
			from := rng.IntN(partitions)
			cause := reaction.Position{Partition: txn.Partition(from), ID: max(txn.None, now[from]-txn.ID(rng.IntN(3)))}
			all[p] = append(all[p], entry{1000 + txn.Timestamp(step) + skew[p], cause})
			now[p]++
			ends = append(ends, now)
		}
		collect := func(n int) (marks []txn.ID) {
			for p := range partitions {
				marks = append(marks, ends[n*steps/3+rng.IntN(steps/3)][p])
			}
			return marks
		}
		w := &window{RecoveryPoint: &RecoveryPoint{Low: collect(0), Mark: collect(1), High: collect(2)}}
		for p := range partitions {
			w.entries = append(w.entries, all[p][w.Low[p]+1:w.High[p]+1])
		}
		cut := w.cut()
		require.True(t, AtMost(w.Mark, cut) && AtMost(cut, w.High), "seed %d", seed)
		if seed%2 == 0 {
			require.Contains(t, ends, cut, "seed %d", seed)
		}
		for p := range partitions {
			for _, e := range all[p][:cut[p]+1] {
				require.LessOrEqual(t, e.cause.ID, cut[e.cause.Partition], "seed %d", seed)
			}
		}
	}
}

func TestBackupOfAnOlderReleaseIsCutByTime(t *testing.T) {
	t.Parallel()
	m := newModel(8)
	s := m.backup(t, 3)
	olderHead := s.objects[headName]
	m.oldRelease = true
	w, err := OpenWriter(t.Context(), s, manifest)
	require.NoError(t, err)
	require.NoError(t, m.object(t, w))
	want := w.Last()
	require.NoError(t, w.Add(record.Append(nil, &record.Record{ID: want[0] + 1, Stamp: m.stamp, Time: m.now + 1}, nil)))
	require.NoError(t, w.Flush(t.Context()))
	for _, head := range [][]byte{s.objects[headName], olderHead} {
		s.objects[headName] = head
		r, cut := completeCut(t, s)
		require.Nil(t, r.Point)
		require.Equal(t, want, cut)
	}
}

func TestRecoveryPointSurvivesTheLossOfTheHead(t *testing.T) {
	t.Parallel()
	s := newMemory()
	w, err := OpenWriter(t.Context(), s, manifest)
	require.NoError(t, err)
	point := &RecoveryPoint{Low: []txn.ID{-1, -1, -1}, Mark: []txn.ID{0, -1, -1}, High: []txn.ID{1, -1, -1}, Time: 7}
	for id := range txn.ID(4) {
		require.NoError(t, w.Add(record.Append(nil, &record.Record{ID: id, Stamp: 1}, nil)))
		require.Equal(t, id >= 1, w.Reach(point))
		require.NoError(t, w.Flush(t.Context()))
	}
	const stored = `"recovery_point":{"behind":[{"partition":0,"low":-1,"mark":0,"high":1}]}`
	require.Contains(t, string(s.objects[headName]), stored)
	require.Contains(t, string(s.objects[objectName(2)]), stored)
	require.NotContains(t, string(s.objects[objectName(3)]), stored)
	r, _ := completeCut(t, s)
	require.Equal(t, point, r.Point)

	delete(s.objects, headName)
	r, _, err = OpenIntact(t.Context(), s)
	require.NoError(t, err)
	require.Equal(t, point, r.Point)
}

func TestAsOfFindsEachRecoveryPoint(t *testing.T) {
	t.Parallel()
	m := newModel(9)
	s := newMemory()
	w, err := OpenWriter(t.Context(), s, manifest)
	require.NoError(t, err)
	var points []*RecoveryPoint
	for i := range 6 {
		jump := txn.Timestamp(0)
		if i == 2 {
			jump = 1 << 40
		}
		m.now += jump
		require.NoError(t, m.object(t, w))
		m.now -= jump
		if jump == 0 {
			points = append(points, w.Point)
		}
	}
	r, _ := completeCut(t, s)
	for _, point := range points {
		then, err := r.AsOf(t.Context(), point.Time)
		require.NoError(t, err)
		require.Equal(t, point, then.Point)
	}
	_, err = r.AsOf(t.Context(), points[0].Time-1)
	require.ErrorIs(t, err, ErrIncomplete)
}
