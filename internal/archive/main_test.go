package archive

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

var errAway = errors.New("the store is away")

// memory is a store that counts its requests, and fails when told to.
type memory struct {
	mu       sync.Mutex
	names    []string // sorted
	objects  map[string][]byte
	requests int
	failFrom int                 // the number of the first request that fails, or 0
	garble   func([]byte) []byte // changes what is written; may be nil
}

func newMemory() *memory { return &memory{objects: map[string][]byte{}} }

func (m *memory) String() string { return "memory" }

func (m *memory) request(do func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.requests++; m.failFrom > 0 && m.requests >= m.failFrom {
		return errAway
	}
	return do()
}

func (m *memory) Get(_ context.Context, name string) (data []byte, err error) {
	err = m.request(func() error {
		if data = bytes.Clone(m.objects[name]); data == nil {
			return fs.ErrNotExist
		}
		return nil
	})
	return data, err
}

func (m *memory) GetRange(_ context.Context, name string, offset int64, buf []byte) error {
	return m.request(func() error {
		switch data := m.objects[name]; {
		case data == nil:
			return fs.ErrNotExist
		case int(offset)+len(buf) > len(data):
			return objectstore.ErrShort
		default:
			copy(buf, data[offset:])
			return nil
		}
	})
}

func (m *memory) List(_ context.Context, dir, after string, limit int) (names []string, err error) {
	err = m.request(func() error {
		i, _ := slices.BinarySearch(m.names, max(dir, after+"\x00"))
		for ; i < len(m.names) && len(names) < limit && strings.HasPrefix(m.names[i], dir); i++ {
			names = append(names, m.names[i])
		}
		return nil
	})
	return names, err
}

func (m *memory) Create(_ context.Context, name string, data []byte) error {
	return m.request(func() error {
		if m.objects[name] != nil {
			return fs.ErrExist
		}
		m.set(name, data)
		return nil
	})
}

func (m *memory) Replace(_ context.Context, name string, data []byte) error {
	return m.request(func() error {
		m.set(name, data)
		return nil
	})
}

func (m *memory) set(name string, data []byte) {
	if i, found := slices.BinarySearch(m.names, name); !found {
		m.names = slices.Insert(m.names, i, name)
	}
	if data = bytes.Clone(data); m.garble != nil {
		data = m.garble(data)
	}
	m.objects[name] = data
}

func (m *memory) Delete(_ context.Context, name string) error {
	return m.request(func() error {
		m.names = slices.DeleteFunc(m.names, func(n string) bool { return n == name })
		delete(m.objects, name)
		return nil
	})
}

// history has the records of partition 1 of a log, by ID.
type history []record.Frame

// extend adds n records with up to size bytes of data, in new sessions. Their time is ten times their ID.
func (h history) extend(seed uint64, n, size int) history {
	random := rand.New(rand.NewPCG(seed, 0))
	h = slices.Clone(h)
	stamp := txn.SessionID(seed * 1e6)
	for range n {
		if random.IntN(5) == 0 {
			stamp++
		}
		r := record.Record{Partition: 1, ID: txn.ID(len(h)), Stamp: stamp, Time: txn.Timestamp(10 * len(h))}
		r.Data = bytes.Repeat([]byte{byte(random.Int())}, random.IntN(size))
		h = append(h, record.Append(nil, &r, nil))
	}
	return h
}

func (h history) frame(first, last txn.ID) record.Frame { return slices.Concat(h[first : last+1]...) }

func (h history) builder(t testing.TB, first, last txn.ID) *Builder {
	var b Builder
	require.NoError(t, b.Add(h.frame(first, last)))
	return &b
}

// pack adds one pack between each two neighboring bounds.
func (h history) pack(t testing.TB, a *Archive, bounds ...txn.ID) (packs []Pack) {
	for i, end := range bounds[1:] {
		k, err := a.Add(t.Context(), h.builder(t, bounds[i], end-1))
		require.NoError(t, err)
		packs = append(packs, k)
	}
	return packs
}

// readAll reads a range in frames of up to bytesMax, until the first error.
func readAll(ctx context.Context, r *Reader, first, last txn.ID, bytesMax int) (all record.Frame, err error) {
	for first <= last {
		f, err := r.Read(ctx, 1, first, last, bytesMax)
		if err != nil {
			return all, err
		}
		end, _ := f.End()
		if len(f) > bytesMax && end.ID != first {
			return all, errors.New("the frame is too large")
		}
		all = append(all, f...)
		first = end.ID + 1
	}
	return all, nil
}

func (h history) requireReadable(t *testing.T, r *Reader, first, last txn.ID) {
	t.Helper()
	got, err := readAll(t.Context(), r, first, last, 30<<10)
	require.NoError(t, err)
	require.True(t, bytes.Equal(h.frame(first, last), got))
}

func requireDamage(t *testing.T, err error, first, last txn.ID) {
	t.Helper()
	d, ok := errors.AsType[*DamageError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []txn.ID{first, last}, []txn.ID{d.First, d.Last})
	require.NotErrorIs(t, err, ErrUnreachable)
}

func readerOf(a *Archive) *Reader { return NewReader(ReaderOptions{Current: a}) }
