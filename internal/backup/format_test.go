package backup

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// model is a log of three partitions, of which the last one stays empty.
type model struct {
	rng     *rand.Rand
	now     txn.Timestamp
	stamp   txn.SessionID
	records [3][]record.Frame
	// oldRelease writes times, but no recovery points.
	oldRelease bool
}

func newModel(seed uint64) *model {
	return &model{rng: rand.New(rand.NewPCG(seed, 0)), now: 1000, stamp: 1}
}

var manifest = Manifest{ClusterKey: "key", Name: "test", Partitions: 3}

// object adds one object to a backup.
func (m *model) object(t *testing.T, w *Writer) error {
	t.Helper()
	for range 1 + m.rng.IntN(5) {
		m.now += txn.Timestamp(m.rng.IntN(3))
		m.stamp += txn.SessionID(m.rng.IntN(8) / 7)
		p := m.rng.IntN(2)
		f := record.Append(nil, &record.Record{
			Partition: txn.Partition(p), ID: txn.ID(len(m.records[p])), Stamp: m.stamp, Time: m.now, Data: fmt.Append(nil, m.rng.Uint32()),
		}, nil)
		m.records[p] = append(m.records[p], f)
		require.NoError(t, w.Add(f))
	}
	m.now++
	if m.oldRelease {
		w.Point = nil
		for p := range w.Ends {
			w.Ends[p].Complete = m.now
		}
	} else {
		w.Reach(&RecoveryPoint{Low: w.Last(), Mark: w.Last(), High: w.Last(), Time: m.now})
	}
	return w.Flush(t.Context())
}

func (m *model) backup(t *testing.T, objects int) *memory {
	t.Helper()
	s := newMemory()
	w, err := OpenWriter(t.Context(), s, manifest)
	require.NoError(t, err)
	for range objects {
		require.NoError(t, m.object(t, w))
	}
	return s
}

func (m *model) want(o ReadOptions) []string {
	all := make([]string, len(m.records))
	for p, records := range m.records {
		for id, f := range records {
			if r, _ := f.End(); (o.From == nil || txn.ID(id) >= o.From[p]) && (o.Until == 0 || r.Time <= o.Until) && (o.To == nil || r.ID <= o.To[p]) {
				all[p] += string(f)
			}
		}
	}
	return all
}

func TestReadReturnsWhatWasAdded(t *testing.T) {
	t.Parallel()
	m := newModel(1)
	s := m.backup(t, 4*stateEvery+5)
	require.Equal(t, m.want(ReadOptions{}), contents(t, s))
	r, err := Open(t.Context(), s)
	require.NoError(t, err)
	require.Equal(t, End{Last: txn.None, Complete: m.now}, r.Ends[2])
	for i := range 30 {
		o := ReadOptions{From: []txn.ID{txn.ID(m.rng.IntN(len(m.records[0]) + 2)), txn.ID(m.rng.IntN(len(m.records[1]) + 2)), 0}}
		if i%2 == 0 {
			o.Until = 999 + txn.Timestamp(m.rng.Int64N(int64(m.now)-990))
		}
		if i%3 == 0 {
			o.To = []txn.ID{txn.ID(m.rng.IntN(len(m.records[0]) + 2)), txn.ID(m.rng.IntN(len(m.records[1]))) - 1, txn.None}
		}
		got, err := read(t, r, o)
		require.NoError(t, err)
		require.Equal(t, m.want(o), got, "%+v", o)
	}

	s.gets = 0
	_, err = read(t, r, ReadOptions{From: []txn.ID{r.Ends[0].Last, r.Ends[1].Last, 0}})
	require.NoError(t, err)
	require.Less(t, s.gets, stateEvery+10, "a read near the end begins there")
}

func TestAddRefusesWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	w, err := OpenWriter(t.Context(), newMemory(), manifest)
	require.NoError(t, err)
	require.NoError(t, w.Add(record.Append(nil, &record.Record{Stamp: 5}, nil)))
	require.ErrorContains(t, w.Add(record.Append(nil, &record.Record{ID: 2, Stamp: 5}, nil)), "transaction 2 of partition 0 where 1 is due")
	require.ErrorContains(t, w.Add(record.Append(nil, &record.Record{ID: 1, Stamp: 4}, nil)), "stamp 4 after stamp 5")
	require.ErrorContains(t, w.Add(record.Append(nil, &record.Record{Partition: 3}, nil)), "the log has 3 partitions")
	require.ErrorContains(t, w.Add(record.AppendWithoutData(nil, &record.Record{ID: 1, Stamp: 5})), "without their data")
}

func TestEveryDamagedObjectIsNamed(t *testing.T) {
	t.Parallel()
	const objects = 4
	m := newModel(2)
	whole, other := m.backup(t, objects), newModel(3).backup(t, objects)
	harms := map[string]func(s *memory, name string){
		"missing": func(s *memory, name string) { delete(s.objects, name) },
		"empty":   func(s *memory, name string) { s.objects[name] = nil },
		"short":   func(s *memory, name string) { s.objects[name] = s.objects[name][:len(s.objects[name])-1] },
		"flipped": func(s *memory, name string) {
			s.objects[name] = slices.Clone(s.objects[name])
			s.objects[name][m.rng.IntN(len(s.objects[name]))] ^= 4
		},
		"from another history": func(s *memory, name string) { s.objects[name] = other.objects[name] },
		"under a wrong name":   func(s *memory, name string) { s.objects[name] = whole.objects[objectName(2)] },
	}
	for harm, do := range harms {
		for name := range whole.objects {
			s := whole.clone()
			if do(s, name); maps.EqualFunc(s.objects, whole.objects, slices.Equal) {
				continue
			}
			report, err := Verify(t.Context(), s, nil)
			require.NoError(t, err)
			require.NotEmpty(t, report.Damage, "%s is %s", name, harm)
			require.ErrorContains(t, report.Damage[0], name, harm)

			r, err := Open(t.Context(), s)
			if err == nil {
				_, err = read(t, r, ReadOptions{})
			}
			require.ErrorAs(t, err, new(*DamageError), "%s is %s", name, harm)
			require.ErrorContains(t, err, name, harm)

			if name == headName || name == objectName(0) || name == objectName(objects) {
				before := s.clone()
				_, err = OpenWriter(t.Context(), s, manifest)
				require.ErrorContains(t, err, name, harm)
				require.Equal(t, before.objects, s.objects)
			}
		}
	}
}

func TestVerifyGoesOnAfterDamage(t *testing.T) {
	t.Parallel()
	s := newModel(4).backup(t, stateEvery+3)
	lost := []string{objectName(3), objectName(4), objectName(stateEvery + 1), headName}
	for _, name := range lost {
		delete(s.objects, name)
	}
	report, err := Verify(t.Context(), s, nil)
	require.NoError(t, err)
	var named []string
	for _, d := range report.Damage {
		named = append(named, d.Object)
	}
	require.Equal(t, lost, named)
}

func TestWhatIsBeforeDamageCanBeRead(t *testing.T) {
	t.Parallel()
	m, early := newModel(5), newModel(5)
	s := m.backup(t, 6)
	early.backup(t, 3)

	headless := s.clone()
	delete(headless.objects, headName)
	r, d, err := OpenIntact(t.Context(), headless)
	require.NoError(t, err)
	require.Equal(t, headName, d.Object)
	got, err := read(t, r, ReadOptions{})
	require.NoError(t, err)
	require.Equal(t, m.want(ReadOptions{}), got)

	delete(s.objects, objectName(4))
	r, d, err = OpenIntact(t.Context(), s)
	require.NoError(t, err)
	require.Equal(t, objectName(4), d.Object)
	require.Equal(t, early.now, r.Complete())
	got, err = read(t, r, ReadOptions{})
	require.NoError(t, err)
	require.Equal(t, []string{early.want(ReadOptions{})[0], m.want(ReadOptions{})[1], ""}, got, "the object has only partition 0")
	require.Equal(t, map[txn.Partition]*DamageError{0: d}, r.Damage)

	r, err = Open(t.Context(), s)
	require.NoError(t, err)
	got, err = read(t, r, ReadOptions{Until: early.now - 1})
	require.NoError(t, err)
	require.Equal(t, early.want(ReadOptions{}), got)
	_, err = read(t, r, ReadOptions{Until: early.now})
	require.ErrorContains(t, err, objectName(4))
}

func TestWriterRefusesOtherLogsAndUnsafeStores(t *testing.T) {
	t.Parallel()
	s := newModel(6).backup(t, 1)
	before := s.clone()
	other := Manifest{ClusterKey: "other", Partitions: 3}
	_, err := OpenWriter(t.Context(), s, other)
	require.ErrorIs(t, err, ErrOtherLog)
	require.ErrorContains(t, err, "give each log a destination of its own")

	other.Ancestors = []metadata.Ancestor{{Key: manifest.ClusterKey}}
	_, err = OpenWriter(t.Context(), s, other)
	require.ErrorIs(t, err, ErrOtherLog)
	require.ErrorContains(t, err, "from which this log (other) was restored")

	s.overwrites = true
	_, err = OpenWriter(t.Context(), s, manifest)
	require.ErrorIs(t, err, ErrOverwrites)
	require.Equal(t, before.objects, s.objects)

	_, err = Open(t.Context(), newMemory())
	require.ErrorIs(t, err, ErrNoBackup)
}

func TestNewerFormatIsNoDamage(t *testing.T) {
	t.Parallel()
	s := newModel(7).backup(t, 1)
	head := s.objects[headName]
	binary.LittleEndian.PutUint32(head[len(magic):], formatVersion+1)
	sum := xxh3.Hash128(head[:len(head)-sumSize]).Bytes()
	copy(head[len(head)-sumSize:], sum[:])
	_, err := Open(t.Context(), s)
	require.ErrorIs(t, err, ErrNewerFormat)
	_, err = OpenWriter(t.Context(), s, manifest)
	require.ErrorIs(t, err, ErrNewerFormat)
	_, err = Verify(t.Context(), s, nil)
	require.ErrorIs(t, err, ErrNewerFormat)
}

// The files in testdata/v1 never change.
func TestFrozenFormat(t *testing.T) {
	t.Parallel()
	m := Manifest{
		ClusterKey: "0123", Name: "frozen", Partitions: 2, Kinds: []string{"deposit"},
		Ancestors: []metadata.Ancestor{{Key: "abcd", RestoredAt: time.Unix(1700000000, 0).UTC(), Cuts: []txn.ID{0, txn.None}}},
	}
	frames := []record.Frame{
		record.Append(nil, &record.Record{Stamp: 7, Time: 100, Request: txn.RequestID{1, 2}, Header: 9, Key: []byte("key"), Data: []byte("one")}, []txn.Lock{{Hash: 5, Mode: txn.LockWrite}}),
		record.Append(nil, &record.Record{ID: 1, Stamp: 8, Time: 200, Data: []byte("two")}, nil),
	}
	write := func(s Store) {
		w, err := OpenWriter(t.Context(), s, m)
		require.NoError(t, err)
		for _, f := range frames {
			require.NoError(t, w.Add(f))
		}
		w.Ends[0].Complete = 300
		w.Ends[1].Complete = 250
		require.NoError(t, w.Flush(t.Context()))
	}
	frozen := Folder("testdata/v1")
	require.Equal(t, []string{string(slices.Concat(frames...)), ""}, contents(t, frozen))
	r, err := Open(t.Context(), frozen)
	require.NoError(t, err)
	require.Equal(t, State{Manifest: m, Ends: []End{{Last: 1, Stamp: 8, Time: 200, Complete: 300}, {Last: txn.None, Complete: 250}}, Bytes: 145}, r.State)

	now := newMemory()
	write(now)
	for name, data := range now.objects {
		want, err := frozen.Get(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, want, data, "%s: other bytes need a new format version", name)
	}
}

// decode never panics, even if the checksum is right, and returns only whole frames.
func FuzzDecode(f *testing.F) {
	for _, name := range []string{headName, objectName(1)} {
		data, err := Folder("testdata/v1").Get(f.Context(), name)
		require.NoError(f, err)
		f.Add(data[:len(data)-sumSize])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		sum := xxh3.Hash128(body).Bytes()
		o, err := decode(slices.Concat(body, sum[:]))
		if err != nil {
			return
		}
		for _, f := range o.frames {
			_, err := f.bytes.Check()
			require.NoError(t, err)
		}
	})
}
