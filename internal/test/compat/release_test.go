package compat

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// release is a version of Waltz, with the edition in which its programs run.
type release struct {
	name    string
	commit  string // empty for the release that is being made
	edition int    // of releases up to 0.9.0; later ones behave like the second

	// build returns the file of a program, given its folder. Only the build tag compat gives one to an earlier release.
	build func(folder string) (string, error)
}

const appsFolder = "./internal/test/compat/apps"

var checkout = release{name: "checkout", edition: 2, build: func(folder string) (string, error) { return programs.Path(folder) }}

func (r release) waltz(t *testing.T) string  { return r.program(t, "./cmd/waltz") }
func (r release) ledger(t *testing.T) string { return r.program(t, "./examples/ledger") }
func (r release) apps(t *testing.T) string   { return r.program(t, appsFolder) }

func (r release) program(t *testing.T, folder string) string {
	t.Helper()
	file, err := r.build(folder)
	require.NoError(t, err)
	return file
}

// lastRelease returns the last release that has a commit.
func lastRelease() (last release) {
	for _, r := range releases {
		if r.commit != "" {
			last = r
		}
	}
	return last
}

// since reports whether the release is the one with a name, or a later one.
func (r release) since(name string) bool { return releaseIndex(r.name) >= releaseIndex(name) }

// releaseIndex returns the place of a name in releases. The checkout follows them all.
func releaseIndex(name string) int {
	if name == checkout.name {
		return len(releases)
	}
	return slices.IndexFunc(releases, func(r release) bool { return r.name == name })
}
