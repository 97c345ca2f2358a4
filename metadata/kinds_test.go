package metadata_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

func kindsIn(t *testing.T, s metadata.Store) []string {
	names, err := metadata.LoadKinds(t.Context(), s)
	require.NoError(t, err)
	return names
}

func TestKindsThatAreAddedAtTheSameTimeAreAllKept(t *testing.T) {
	s := local.NewMemory()
	require.Empty(t, kindsIn(t, s))
	var g errgroup.Group
	want := []string{"all"}
	for i := range 10 {
		name := fmt.Sprint("kind ", i)
		want = append(want, name)
		g.Go(func() error { return metadata.AddKinds(t.Context(), s, []string{name, "all"}) })
	}
	require.NoError(t, g.Wait())
	require.Equal(t, want, kindsIn(t, s))
}

func TestKnownKindsAreNotWrittenAgain(t *testing.T) {
	s := local.NewMemory()
	var versions [2]metadata.Version
	for i := range versions {
		require.NoError(t, metadata.AddKinds(t.Context(), s, []string{"a", "b"}))
		_, version, err := s.Get(t.Context(), "kinds")
		require.NoError(t, err)
		versions[i] = version
	}
	require.Equal(t, versions[0], versions[1])
}

func TestARefusedKindDoesNotKeepOthersOut(t *testing.T) {
	seen := map[txn.Header]string{}
	var first, twin string
	for i := 0; first == ""; i++ {
		twin = fmt.Sprint("kind-", i)
		first, seen[txn.HeaderOf(twin)] = seen[txn.HeaderOf(twin)], twin
	}
	for name, want := range map[string]string{
		twin: "same header", "": "0 bytes", strings.Repeat("x", 256): "256 bytes", "a\x1b[0m": "printed", "\xff": "printed",
		"7": "number", "0x10": "number", "1.5": "number",
	} {
		s := local.NewMemory()
		err := metadata.AddKinds(t.Context(), s, []string{first, name, "später"})
		require.ErrorContains(t, err, want)
		require.False(t, metadata.IsStoreError(err))
		require.Equal(t, []string{first, "später"}, kindsIn(t, s))
	}
}

func TestTheNumberOfKindsIsLimited(t *testing.T) {
	s := local.NewMemory()
	var names []string
	for i := range 1001 {
		names = append(names, fmt.Sprintf("k%0254d", i))
	}
	require.ErrorContains(t, metadata.AddKinds(t.Context(), s, names), "no room")
	require.Equal(t, names[:1000], kindsIn(t, s))
	require.NoError(t, metadata.AddKinds(t.Context(), s, names[:1]))
}
