package compat

import (
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestStoredDataOpens(t *testing.T) {
	t.Parallel()
	for _, e := range catalog {
		for _, system := range e.systemsOfThisRun() {
			t.Run(path.Join(e.release, e.scenario, system), func(t *testing.T) {
				t.Parallel()
				scenarios[e.scenario].open(loadFixture(t, e.file(system), system, e.writer(), checkout))
			})
		}
	}
}

// systemsOfThisRun returns the systems on which an entry is opened. The short form uses a second one only for new
// formats. Those of edition 1 differ in what they mean, and are stored like the others.
func (e entry) systemsOfThisRun() []string {
	if testrun.Short() && (e.formats == latest || e.release == "0.9.0-edition1") {
		return e.systems()[:1]
	}
	return e.systems()
}

func TestTheCatalogListsExactlyTheFixtures(t *testing.T) {
	var listed []string
	unused := map[string]bool{}
	for name := range scenarios {
		unused[name] = true
	}
	for _, e := range catalog {
		require.Contains(t, scenarios, e.scenario)
		delete(unused, e.scenario)
		for _, system := range e.systems() {
			listed = append(listed, e.file(system))
		}
	}

	stored, err := filepath.Glob("testdata/*/*")
	require.NoError(t, err)
	require.ElementsMatch(t, listed, stored)
	require.Empty(t, unused, "scenarios without a fixture")
	require.Equal(t, testrun.LastRelease, lastRelease().commit, "the last release needs its commit in the list")

	number, isDev := strings.CutSuffix(version.Number, "-dev")
	if newest := releases[len(releases)-1]; !isDev || newest.commit == "" {
		require.Equal(t, number, newest.name, "a release needs its fixtures, and then its commit: see docs/internals/releasing.md")
	}
}
