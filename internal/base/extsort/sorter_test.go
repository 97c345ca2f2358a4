package extsort

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSorterNeedsLittleMemory(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("TMPDIR", folder)
	r := rand.New(rand.NewPCG(1, 2))
	for _, bytesMax := range []int{1, 5000, 1 << 20} {
		s := &Sorter{BytesMax: bytesMax}
		var want, got []string
		for range 500 {
			want = append(want, strings.Repeat(fmt.Sprint(r.IntN(50)), r.IntN(200)))
			require.NoError(t, s.Add(want[len(want)-1]))
			require.Less(t, s.bytes, bytesMax)
		}
		require.NoError(t, s.Each(func(record string) error {
			got = append(got, record)
			return nil
		}))
		slices.Sort(want)
		require.Equal(t, want, got)
		require.NoError(t, s.Close())
	}
	left, err := os.ReadDir(folder)
	require.NoError(t, err)
	require.Empty(t, left)

	t.Setenv("TMPDIR", folder+"/missing")
	require.ErrorContains(t, (&Sorter{BytesMax: 1}).Add("a"), "set TMPDIR")
}

func TestSorterKeepsNoLargeRecordInMemory(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	const recordBytes = 4 * blockBytes
	s := &Sorter{BytesMax: 4 * recordBytes}
	for i := range 100 {
		require.NoError(t, s.Add(fmt.Sprint(i, strings.Repeat("x", recordBytes))))
	}

	require.Less(t, s.spilled.IndexBytes(), recordBytes)
	require.NoError(t, s.Close())
}
