package extsort

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func add(m *Map, pairs map[string]string) error {
	for key, value := range pairs {
		m.Put([]byte(key), []byte(value))
	}
	return m.Spill()
}

func TestMapEqualsOneInMemory(t *testing.T) {
	for seed, indexBytes := range []int{0, 4000, 1 << 20} {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		anyKey := func() string { return fmt.Sprint(random.IntN(2000)) }
		m := &Map{FilterBytes: indexBytes}
		want := map[string]string{}

		for spills := range 91 { // the last pairs stay in memory
			for range random.IntN(60) {
				key := anyKey()
				require.Equal(t, want[key], m.Get([]byte(key)))
				want[key] = strings.Repeat(anyKey(), max(0, random.IntN(200)-50))
				m.Put([]byte(key), []byte(want[key]))
			}
			if spills < 90 {
				require.NoError(t, m.Spill())
			}
		}
		for _, number := range random.Perm(2000)[:500] {
			key := fmt.Sprint(number)
			require.Equal(t, want[key], m.Take([]byte(key)))
			delete(want, key)
		}

		for key, value := range m.Rest() {
			require.Equal(t, want[key], value)
			delete(want, key)
		}
		for key, value := range want {
			require.Empty(t, value, "key %s was left out", key)
		}
		require.Zero(t, m.HeldBytes())
		require.Len(t, m.segments, 1+3+2, "90 is 132 in base 8")
		require.NoError(t, m.Err())
		m.Close()
	}
}

func TestMapHidesItsFilesAndReportsTheirErrors(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("TMPDIR", folder)
	var m Map
	defer m.Close()
	require.NoError(t, add(&m, map[string]string{"a": "1"}))
	require.NoError(t, add(&m, map[string]string{"b": "2"}))

	info, err := m.segments[0].file.Stat()
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
	require.NoError(t, os.Remove(folder), "it is empty already, so a kill would leave nothing")

	require.ErrorContains(t, add(&m, map[string]string{"b": "3"}), "set TMPDIR")
	require.Equal(t, "3", m.Get([]byte("b")))

	require.NoError(t, m.segments[1].file.Truncate(0))
	require.Empty(t, m.Get([]byte("a")))
	require.Error(t, m.Err())
}
