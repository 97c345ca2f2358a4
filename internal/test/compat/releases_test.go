//go:build compat

package compat

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const module = "github.com/waltz-log/waltz"

var (
	servers  dbtest.Servers
	releases sync.Map // by commit, the functions that unpack them once
)

func TestMain(m *testing.M) {
	// The programs inherit the environment, and no test may act on a developer's own log or database.
	_ = os.Unsetenv("WALTZ_LOG")
	_ = os.Unsetenv("WALTZ_DB")

	os.Exit(servers.Run(m))
}

// release is a version of the source: a baseline, or the checkout.
type release struct {
	name   string
	source string
	bin    string // folder of its programs
	built  sync.Map

	// Two go commands at once would each compile the packages that the cache lacks.
	compiling sync.Mutex
}

const checkout = "checkout"

// find returns a release, or skips the test if this run leaves the release out.
func find(t *testing.T, name string) *release {
	t.Helper()
	if name != checkout {
		skipUnlessSelected(t, name)
	}

	once, _ := releases.LoadOrStore(name, sync.OnceValues(func() (*release, error) { return unpack(name) }))
	r, err := once.(func() (*release, error))()
	require.NoError(t, err, "release %s; a shallow clone needs git fetch --unshallow", name)
	return r
}

func unpack(name string) (*release, error) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		return nil, err
	}
	r := &release{name: name, source: root, bin: filepath.Join(root, "bin", "compat", name)}
	if name == checkout {
		return r, nil
	}
	r.source, err = testrun.ReleaseSource(name)
	return r, err
}

// has reports whether the release has a folder. So tests find out what it can do.
func (r *release) has(folder string) bool {
	_, err := os.Stat(filepath.Join(r.source, folder))
	return err == nil
}

func (r *release) waltz(t *testing.T) string  { return r.build(t, "waltz", "./cmd/waltz") }
func (r *release) ledger(t *testing.T) string { return r.build(t, "ledger", "./examples/ledger") }

// application builds a folder of this package with the release's library.
func (r *release) application(t *testing.T, folder string) string {
	dir, err := filepath.Abs(folder)
	require.NoError(t, err)
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	return r.build(t, folder, files...)
}

// compileFlags returns the flags with which the go command compiles the release. All releases share
// the compiled dependencies of a plain go build. With -trimpath, as in CI, the newest release also
// shares the packages that have not changed since. The own packages of an older release serve only
// these tests, and compile a third faster without inlining.
func (r *release) compileFlags() []string {
	if r.name == checkout || r.name == newest {
		return nil
	}
	return []string{"-gcflags=" + module + "/...=-dwarf=false -l"}
}

// build builds a program once. The release's name makes it another build even if the source is the same.
func (r *release) build(t *testing.T, name string, sources ...string) string {
	t.Helper()
	path := filepath.Join(r.bin, name)
	args := []string{"-C", r.source, "build", "-buildvcs=false", "-ldflags=-s -w -X main.builtWith=" + r.name, "-o", path}
	cmd := exec.Command("go", slices.Concat(args, r.compileFlags(), sources)...)
	once, _ := r.built.LoadOrStore(name, sync.OnceValues(func() ([]byte, error) {
		r.compiling.Lock()
		defer r.compiling.Unlock()
		return cmd.CombinedOutput()
	}))
	out, err := once.(func() ([]byte, error))()
	require.NoError(t, err, "build %s of %s: %s", name, r.name, out)
	return path
}

// requireNoBreaks fails unless the breaks of one kind are exactly those that the release's file in
// testdata lists. A line there is the kind, a colon, a space and the break.
func requireNoBreaks(t *testing.T, old *release, kind string, breaks []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", old.name+".txt"))
	if !errors.Is(err, fs.ErrNotExist) {
		require.NoError(t, err)
	}
	var known []string
	for line := range strings.Lines(string(text)) {
		if one, ok := strings.CutPrefix(strings.TrimSpace(line), kind+": "); ok {
			known = append(known, one)
		}
	}
	if found := without(breaks, known); len(found) > 0 {
		t.Errorf("what was written against %s would break; add and deprecate instead:\n%s: %s", old.name, kind, strings.Join(found, "\n"+kind+": "))
	}
	if mended := without(known, breaks); len(mended) > 0 {
		t.Errorf("testdata/%s.txt lists what is not broken:\n%s", old.name, strings.Join(mended, "\n"))
	}
}

// without returns those of all that are not in others, sorted, and each once.
func without(all, others []string) []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(all))), func(s string) bool { return slices.Contains(others, s) })
}
