package backup

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// small makes a pack of six records, and a checkpoint each minute.
var small = Options{Packs: true, PackBytes: 400, PackAge: time.Minute}

func (m *memory) names(part string) (all []string) {
	m.locked(func() {
		all = slices.DeleteFunc(slices.Sorted(maps.Keys(m.objects)), func(name string) bool { return !strings.Contains(name, part) })
	})
	return all
}

func (m *memory) flip(name string) {
	m.locked(func() {
		m.objects[name] = slices.Clone(m.objects[name])
		m.objects[name][len(m.objects[name])/2] ^= 4
	})
}

func (m *memory) remove(name string) { m.locked(func() { delete(m.objects, name) }) }

// requests returns the number of reads that f causes.
func (m *memory) requests(f func()) (n int) {
	m.locked(func() { m.gets = 0 })
	f()
	m.locked(func() { n = m.gets })
	return n
}

func (l *testLog) backUp(s Store, o Options) Result {
	l.t.Helper()
	result, err := Run(l.t.Context(), l.client, s, o)
	require.NoError(l.t, err)
	return result
}

// trickle appends one transaction a second, to one partition after the other.
func (l *testLog) trickle(seconds int) {
	for i := range seconds {
		time.Sleep(time.Second / 4) // between two rounds
		_, err := l.client.Append(l.t.Context(), waltz.Partition(i%l.partitions), waltz.Transaction{Data: fmt.Append(nil, i)})
		require.NoError(l.t, err)
		time.Sleep(time.Second * 3 / 4)
	}
}

func prune(t *testing.T, s Store) PruneResult {
	t.Helper()
	result, err := Prune(t.Context(), s, PruneOptions{})
	require.NoError(t, err)
	return result
}

func open(t *testing.T, s Store) *Reader {
	t.Helper()
	r, err := Open(t.Context(), s)
	require.NoError(t, err)
	return r
}

// packed returns a backup with two checkpoints, and two small objects after them. Packs have the
// records of the first of those.
func packed(l *testLog) *memory {
	s := newMemory()
	l.append(0, 7)
	l.append(1, 2)
	l.backUp(s, small)
	time.Sleep(time.Minute)
	l.append(1, 2)
	l.backUp(s, small)
	l.append(0, 6)
	l.backUp(s, Options{PackBytes: 450})
	l.append(1, 1)
	l.backUp(s, small)
	return s
}

// modelOf returns the records of a log.
func modelOf(l *testLog) *model {
	m := &model{}
	for p, all := range recordsOf(l.t, l.client) {
		for f := record.Frame(all); len(f) > 0; f = f[f.TrustedLen():] {
			m.records[p] = append(m.records[p], f[:f.TrustedLen()])
		}
	}
	return m
}

func TestPrunedBackupIsReadLikeTheLog(t *testing.T) {
	t.Parallel()
	withLog(t, 3, func(t *testing.T, l *testLog) {
		s := newMemory()
		began := time.Now()
		f := follow(t, l.client, s, Options{Packs: true, PackBytes: 400, PackAge: 20 * time.Second, PruneAfter: 15 * time.Second})
		l.trickle(100)
		require.NoError(t, f.stop())
		require.Less(t, len(s.names(objectsDir)), 45)
		require.Greater(t, f.Status().Pruned, int64(55))
		require.Zero(t, f.Status().Failures)

		m := modelOf(l)
		require.Equal(t, m.want(ReadOptions{}), contents(t, s))
		r := open(t, s)
		rng := rand.New(rand.NewPCG(1, 0))
		ids := func() []txn.ID { return []txn.ID{txn.ID(rng.IntN(36)), txn.ID(rng.IntN(36)), txn.ID(rng.IntN(36))} }
		for range 30 {
			at := began.Add(time.Duration(rng.IntN(420)-8) * time.Second / 4)
			until := txn.TimestampOf(at)
			o := ReadOptions{From: ids(), To: ids(), Until: until * txn.Timestamp(rng.IntN(2))}
			got, err := read(t, r, o)
			require.NoError(t, err)
			require.Equal(t, m.want(o), got, "%+v", o)

			cut, err := r.TimeCut(t.Context(), until)
			require.NoError(t, err)
			require.Equal(t, m.want(ReadOptions{Until: until}), m.want(ReadOptions{To: cut}), at)

			then, err := r.AsOf(t.Context(), until)
			if at.Before(began) {
				require.ErrorIs(t, err, ErrIncomplete)
				continue
			}
			require.NoError(t, err)
			gap := 22 * time.Second
			if time.Since(at) < 15*time.Second {
				gap = 2 * time.Second
			}
			require.WithinRange(t, then.Point.Time.Time(), at.Add(-gap), at)
			_, err = then.CompleteCut(t.Context())
			require.NoError(t, err)
		}
	})
}

func TestRequestsDoNotGrowWithTheSeconds(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := newMemory()
		began := txn.TimestampOf(time.Now())
		seconds := testrun.Size(200, 1000, 1000)
		f := follow(t, l.client, s, Options{Packs: true, PackAge: time.Duration(seconds/2) * time.Second})
		l.trickle(seconds + 5)
		require.NoError(t, f.stop())
		require.Greater(t, len(s.names(objectsDir)), seconds*9/10)
		require.LessOrEqual(t, len(s.names("/data/")), 6)
		require.Less(t, s.requests(func() { contents(t, s) }), 150)
		require.Less(t, s.requests(func() {
			r := open(t, s)
			_, err := r.TimeCut(t.Context(), began+txn.Timestamp(seconds)*1e6/4)
			require.NoError(t, err)
			_, err = r.CompleteCut(t.Context())
			require.NoError(t, err)
		}), 60)
	})
}

func TestHeadIsWrittenEveryTenSeconds(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		s := newMemory()
		heads := 0
		s.after = func(name string) error {
			if name == headName {
				heads++
			}
			return nil
		}
		f := follow(t, l.client, s, Options{})
		l.trickle(30)
		require.NoError(t, f.stop())
		require.LessOrEqual(t, heads, 7)
		require.EqualValues(t, 1, s.objects[headName][len(magic)], "the format")
		require.Len(t, s.objects, len(s.names(objectsDir))+1)
	})
}

// The head is behind, so only the next object shows the loss.
func TestLossAfterTheHeadIsNoticed(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := newMemory()
		l.backUp(s, Options{})
		old := s.objects[headName]
		for range 4 {
			l.append(0, 1)
			l.backUp(s, Options{})
		}
		s.objects[headName] = old
		s.remove(objectName(2))
		_, err := Open(t.Context(), s)
		require.ErrorContains(t, err, objectName(2))
		report, err := Verify(t.Context(), s, nil)
		require.NoError(t, err)
		require.Len(t, report.Damage, 1)

		s.before = func(name string) error {
			if strings.HasPrefix(name, "packs/") {
				return errDown
			}
			return nil
		}
		_, err = Run(t.Context(), l.client, s, small)
		require.ErrorIs(t, err, errDown)
		require.Equal(t, []txn.ID{3, txn.None}, open(t, s).Last(), "the records were copied again")
		s.before = nil
		l.backUp(s, small)
		require.Equal(t, recordsOf(t, l.client), contents(t, s))
	})
}

func TestEveryDamageIsRepairedFromTheLog(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		whole := packed(l)
		prune(t, whole)
		want := recordsOf(t, l.client)
		tail := whole.names(objectsDir)
		require.Len(t, tail, 3)
		for _, name := range whole.names("") {
			for harm, do := range map[string]func(*memory, string){"missing": (*memory).remove, "flipped": (*memory).flip} {
				s := whole.clone()
				do(s, name)
				report, err := Verify(t.Context(), s, nil)
				require.NoError(t, err)
				switch {
				case name == headName || name == tail[2] || strings.Contains(name, "/data/"):
					require.Len(t, report.Damage, 1, "%s is %s", name, harm)
					require.Equal(t, name, report.Damage[0].Object)
				case !strings.Contains(name, "/catalog/"):
					require.Equal(t, want, contents(t, s), "%s is %s, which costs nothing", name, harm)
				}
				_, err = Run(t.Context(), l.client, s, Options{Check: true})
				require.NoError(t, err, "%s is %s", name, harm)
				require.Equal(t, want, contents(t, s), "%s is %s", name, harm)
			}
		}
	})
}

func TestDamagedPackCostsOnlyItsPartition(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := packed(l)
		m := modelOf(l)
		sound := s.clone()
		name := s.names("/0/data/")[1]
		s.flip(name)
		got, err := read(t, open(t, s), ReadOptions{})
		require.NoError(t, err, "the small objects are still there")
		require.Equal(t, m.want(ReadOptions{})[:2], got)

		before := s.clone()
		_, err = Prune(t.Context(), s, PruneOptions{})
		require.ErrorContains(t, err, name)
		require.Equal(t, before.objects, s.objects)

		s = sound
		prune(t, s)
		s.flip(name)
		_, err = read(t, open(t, s), ReadOptions{})
		require.ErrorContains(t, err, name)
		r, d, err := OpenIntact(t.Context(), s)
		require.NoError(t, err)
		require.Equal(t, &Range{0, 6, 6}, d.Range)
		require.Equal(t, []txn.ID{5, 4}, r.Last())
		require.Equal(t, []txn.Partition{0}, slices.Collect(maps.Keys(r.Damage)))
		got, err = read(t, r, ReadOptions{})
		require.NoError(t, err)
		require.Equal(t, m.want(ReadOptions{To: []txn.ID{5, 4, 0}})[:2], got)
		_, err = r.CompleteCut(t.Context())
		require.ErrorIs(t, err, ErrIncomplete)
	})
}

func TestPruneKeepsWhatTheCatalogLacks(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := packed(l)
		s.remove(s.names("/1/catalog/")[1])
		result, err := Prune(t.Context(), s, PruneOptions{})
		require.ErrorContains(t, err, "lacks transactions 2 to 3")
		require.EqualValues(t, 1, result.Deleted)

		result, err = Prune(t.Context(), packed(l), PruneOptions{Keep: time.Hour})
		require.NoError(t, err)
		require.Zero(t, result.Deleted)
	})
}

func TestPackingAndPruningContinueAfterAnEndAtAnyWrite(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		plain := newMemory()
		l.append(0, 6)
		l.backUp(plain, Options{})
		l.append(1, 1)
		want := recordsOf(t, l.client)
		all := func(s Store) error {
			if _, err := Run(t.Context(), l.client, s, small); err != nil {
				return err
			}
			_, err := Prune(t.Context(), s, PruneOptions{})
			return err
		}
		for writes := 1; ; writes++ {
			s := plain.clone()
			var killed *memory
			left := writes
			s.after = func(string) error {
				s.locked(func() {
					if left--; left == 0 {
						killed = &memory{objects: maps.Clone(s.objects)}
					}
				})
				return nil
			}
			require.NoError(t, all(s))
			if killed == nil {
				require.Greater(t, writes, 10)
				return
			}
			require.Equal(t, want[0], contents(t, killed)[0])
			require.NoError(t, all(killed))
			require.Equal(t, want, contents(t, killed))
			require.Equal(t, []string{objectName(0)}, killed.names(objectsDir))
		}
	})
}

// At each write of a slow backup, another one adds, packs with other sizes, and prunes.
func TestSlowWriterDoesNotCommitToADeletedName(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		for writes := 1; ; writes++ {
			s := newMemory()
			l.backUp(s, Options{})
			l.append(0, 1)
			left := writes
			s.before = func(string) error {
				if left--; left != 0 {
					return nil
				}
				for range 3 {
					l.append(0, 1)
					l.backUp(s, Options{Packs: true, PackBytes: 1000, PackAge: 1})
					time.Sleep(time.Second)
				}
				prune(t, s)
				return nil
			}
			l.backUp(s, Options{Packs: true})
			require.Equal(t, recordsOf(t, l.client), contents(t, s))
			if left > 0 {
				require.Greater(t, writes, 5)
				break
			}
		}

		s := newMemory()
		l.backUp(s, Options{})
		w, err := OpenWriter(t.Context(), s, open(t, s).Manifest)
		require.NoError(t, err)
		for range 3 {
			l.append(0, 1)
			l.backUp(s, Options{Packs: true, PackAge: 1})
			time.Sleep(time.Second)
		}
		prune(t, s)
		require.EqualValues(t, 2, s.objects[objectName(0)][len(magic)], "the format, which stops an older release")
		require.NoError(t, w.Add(modelOf(l).records[0][w.Ends[0].Last+1]))
		require.ErrorIs(t, w.Flush(t.Context()), ErrOvertaken)
		require.EqualValues(t, 1, prune(t, s).Deleted)
	})
}

func TestPacksNeverHaveAnotherHistory(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		s := newMemory()
		l.append(0, 1)
		old := l.copyFiles()
		l.append(0, 2)
		s.after = func(name string) error { // the copy is done, and the packer comes next
			if name == headName && len(s.names(objectsDir)) == 2 {
				l.stop()
				l.start(old)
				l.append(0, 3)
			}
			return nil
		}
		_, err := Run(t.Context(), l.dial(), s, small)
		require.ErrorIs(t, err, ErrOtherHistory)
		require.Empty(t, s.names("packs/"))
	})
}

func TestSlowPacksDoNotDelayTheCopy(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := newMemory()
		stuck, release := context.WithCancel(t.Context())
		defer release()
		s.before = func(name string) error {
			if strings.HasPrefix(name, "packs/") {
				<-stuck.Done()
			}
			return nil
		}
		f := follow(t, l.client, s, small)
		l.trickle(30)
		require.Less(t, f.Status().Lag, 2*time.Second)
		require.Greater(t, f.Status().PackLag, 10*time.Second)
		require.Greater(t, f.Status().Unpacked, int64(25))
		release()
		time.Sleep(2 * time.Minute)
		require.Zero(t, f.Status().PackLag)
		require.Zero(t, f.Status().Unpacked, "idle partitions are packed, too")
	})
}

func TestNothingIsWrittenToAnUnmountedFolder(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		s := newMemory()
		f := follow(t, l.client, s, Options{Packs: true, PackAge: time.Minute, CheckEvery: time.Minute})
		l.trickle(5)
		time.Sleep(time.Second / 2)
		var hidden map[string][]byte
		s.locked(func() { hidden, s.objects = s.objects, map[string][]byte{} })
		time.Sleep(3 * time.Minute)
		require.Empty(t, s.names(""))
		require.Error(t, f.Status().JobTrouble)
		s.locked(func() { s.objects = hidden })
		time.Sleep(time.Minute)
		require.NoError(t, f.Status().JobTrouble)
		require.NoError(t, f.stop())
		require.Equal(t, recordsOf(t, l.client), contents(t, s))
	})
}

func TestCheckKeepsItsRateAndContinuesAfterARestart(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := packed(l)
		packs := s.names("/data/")
		s.flip(packs[0])
		s.flip(packs[len(packs)-1])
		s.flip(objectName(open(t, s).objects - 2))
		o := Options{CheckBytesPerSecond: requestBytes / 8, CheckEvery: time.Hour}
		f := follow(t, l.client, s, o)
		time.Sleep(20 * time.Second)
		require.NoError(t, f.stop())
		require.EqualValues(t, 1, f.Status().Repaired)

		s.flip(packs[0])
		f = follow(t, l.client, s, o)
		time.Sleep(2 * time.Minute)
		require.EqualValues(t, 2, f.Status().Repaired, "the last pack and the small object, but not the first pack again")
		require.Less(t, f.Status().CheckAge, 2*time.Minute)
		require.NoError(t, f.stop())

		time.Sleep(time.Hour)
		f = follow(t, l.client, s, o)
		time.Sleep(5 * time.Second) // the jobs have begun, and the check has not ended
		require.Greater(t, f.Status().CheckAge, time.Hour)
		time.Sleep(2 * time.Minute)
		require.NoError(t, f.stop())
		require.Equal(t, recordsOf(t, l.client), contents(t, s))
	})
}

func TestRunFailsWhileKnownDamageIsNotRepaired(t *testing.T) {
	t.Parallel()
	withLog(t, 2, func(t *testing.T, l *testLog) {
		s := packed(l)
		name := s.names("/data/")[0]
		s.flip(name)
		s.after = func(written string) error {
			if written == name {
				s.flip(name)
			}
			return nil
		}
		f := follow(t, l.client, s, Options{})
		l.trickle(3)
		require.EqualValues(t, 1, f.Status().Damaged)
		require.ErrorContains(t, f.stop(), name)
		_, err := Run(t.Context(), l.client, s, Options{})
		require.ErrorContains(t, err, name)
		s.after = nil
		l.backUp(s, Options{})
		require.Equal(t, recordsOf(t, l.client), contents(t, s))
	})
}

var freeze = flag.Bool("freeze", false, "write the backup in testdata for the present format version, if there is none")

// The files in testdata/v2 never change.
func TestFrozenFormatWithPacks(t *testing.T) {
	t.Parallel()
	m := Manifest{ClusterKey: "0123", Name: "frozen", Partitions: 1, Packs: true, Begin: []End{{Last: 6}}}
	frames := []record.Frame{
		record.Append(nil, &record.Record{ID: 7, Stamp: 7, Time: 100, Data: []byte("one")}, nil),
		record.Append(nil, &record.Record{ID: 8, Stamp: 8, Time: 200, Data: []byte("two")}, nil),
	}
	write := func(s Store) {
		w, err := OpenWriter(t.Context(), s, m)
		require.NoError(t, err)
		require.NoError(t, w.Add(frames[0]))
		require.NoError(t, w.Flush(t.Context()))
		var b archive.Builder
		require.NoError(t, b.Add(frames[0]))
		_, err = archive.New(s, m.ClusterKey).Add(t.Context(), &b)
		require.NoError(t, err)
		c := &checkpoint{position: w.position, made: 150}
		c.checkpoints = 1
		require.NoError(t, s.Create(t.Context(), checkpointName(0), c.encode()))
		require.NoError(t, w.Add(frames[1]))
		require.NoError(t, w.Flush(t.Context()))
		prune(t, s)
	}
	const dir = "testdata/v2"
	if _, err := os.Stat(dir); err != nil && *freeze {
		write(Folder(dir))
	}
	frozen := Folder(dir)
	require.Equal(t, []string{string(slices.Concat(frames...))}, contents(t, frozen))
	now := newMemory()
	write(now)
	for name, data := range now.objects {
		want, err := frozen.Get(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, want, data, "%s: other bytes need a new format version", name)
	}
}

type inBucket struct{ Store }

func (inBucket) String() string { return "s3://bucket/log" }

func TestABucketIsCheckedMonthly(t *testing.T) {
	t.Parallel()
	withLog(t, 1, func(t *testing.T, l *testLog) {
		period := func(s Store, o Options) time.Duration {
			o.Monitor = NewMonitor()
			_, err := Run(t.Context(), l.client, s, o)
			require.NoError(t, err)
			return o.Monitor.Status().CheckEvery
		}
		s := newMemory()
		require.Equal(t, 24*time.Hour, period(s, Options{}))
		require.Equal(t, 720*time.Hour, period(inBucket{s}, Options{}))
		require.Equal(t, time.Hour, period(inBucket{s}, Options{CheckEvery: time.Hour}))
	})
}
