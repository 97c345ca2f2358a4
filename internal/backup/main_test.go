package backup

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/record"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errDown = errors.New("the store is down")

// memory is a store that counts its requests, and can fail.
type memory struct {
	mu         sync.Mutex
	objects    map[string][]byte
	gets, puts int
	down       bool
	overwrites bool
	// before is called before each write, and after after it. Their errors are those of the write.
	before, after func(name string) error
}

func newMemory() *memory { return &memory{objects: map[string][]byte{}} }

func (m *memory) String() string { return "memory" }

func (m *memory) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *memory) clone() *memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memory{objects: maps.Clone(m.objects)}
}

func (m *memory) Get(ctx context.Context, name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gets++
	data, ok := m.objects[name]
	switch {
	case m.down:
		return nil, errDown
	case !ok:
		return nil, fs.ErrNotExist
	}
	return slices.Clone(data), ctx.Err()
}

func (m *memory) GetRange(ctx context.Context, name string, offset int64, buf []byte) error {
	data, err := m.Get(ctx, name)
	if err == nil && copy(buf, data[min(offset, int64(len(data))):]) < len(buf) {
		err = objectstore.ErrShort
	}
	return err
}

func (m *memory) List(ctx context.Context, dir, after string, limit int) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gets++
	if m.down {
		return nil, errDown
	}
	var names []string
	for name := range m.objects {
		if strings.HasPrefix(name, dir) && name > after {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names[:min(limit, len(names))], ctx.Err()
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.locked(func() { delete(m.objects, name) })
	if m.after != nil {
		return m.after(name)
	}
	return nil
}

func (m *memory) Create(_ context.Context, name string, data []byte) error {
	return m.put(name, data, m.overwrites)
}

func (m *memory) Replace(_ context.Context, name string, data []byte) error {
	return m.put(name, data, true)
}

func (m *memory) put(name string, data []byte, replace bool) (err error) {
	if m.before != nil {
		if err := m.before(name); err != nil {
			return err
		}
	}
	m.locked(func() {
		m.puts++
		switch _, exists := m.objects[name]; {
		case m.down:
			err = errDown
		case exists && !replace:
			err = fs.ErrExist
		default:
			m.objects[name] = slices.Clone(data)
		}
	})
	if err == nil && m.after != nil {
		err = m.after(name)
	}
	return err
}

// read returns the bytes of each partition's records.
func read(t *testing.T, r *Reader, o ReadOptions) ([]string, error) {
	t.Helper()
	all := make([][]byte, r.Partitions)
	err := r.Read(t.Context(), o, func(f record.Frame, s record.Span) error {
		span, err := f.Check()
		require.NoError(t, err)
		require.Equal(t, span, s)
		all[s.Partition] = append(all[s.Partition], f...)
		return nil
	})
	var text []string
	for _, b := range all {
		text = append(text, string(b))
	}
	return text, err
}

// contents returns the records of a backup, which must have no damage.
func contents(t *testing.T, s Store) []string {
	t.Helper()
	report, err := Verify(t.Context(), s, nil)
	require.NoError(t, err)
	require.Empty(t, report.Damage)
	r, err := Open(t.Context(), s)
	require.NoError(t, err)
	all, err := read(t, r, ReadOptions{})
	require.NoError(t, err)
	return all
}
