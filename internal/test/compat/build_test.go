//go:build compat

package compat

import (
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// last is the last release.
var last = built(lastRelease())

// built returns the release with programs, each of which is built from Git's history when a test first asks for it.
func built(r release) release {
	r.build = func(folder string) (file string, err error) {
		stored, _ := builds.LoadOrStore(r.commit, &build{files: map[string]string{}})
		b := stored.(*build)

		b.mu.Lock()
		defer b.mu.Unlock()
		if b.files[folder] == "" {
			b.files[folder], err = compile(r, folder)
		}
		return b.files[folder], err
	}
	return r
}

// build has the programs of one commit.
type build struct {
	mu    sync.Mutex        // two go commands at once would each compile the packages that the cache lacks
	files map[string]string // by folder
}

var builds sync.Map // by commit

// compile builds a program of a release. The applications are always those of the checkout.
func compile(r release, folder string) (string, error) {
	source, err := testrun.ReleaseSource(r.commit)
	if err != nil {
		return "", fmt.Errorf("%w; a shallow clone needs git fetch --unshallow", err)
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		return "", err
	}

	sources := []string{folder}
	if folder == appsFolder {
		if sources, err = filepath.Glob(filepath.Join(root, folder, "*.go")); err != nil {
			return "", err
		}
	}

	// The commit makes it another build than the checkout's, even if the source is the same.
	file := filepath.Join(root, "bin", "compat", r.commit, path.Base(folder))
	args := []string{"-C", source, "build", "-buildvcs=false", "-ldflags=-s -w -X main.builtFrom=" + r.commit, "-o", file}
	if out, err := exec.Command("go", slices.Concat(args, sources)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s of %s: %w\n%s", folder, r.name, err, out)
	}
	return file, nil
}
