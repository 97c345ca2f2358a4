//go:build compat

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// last is the last release.
var last = built(releases[len(releases)-1])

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
		if sources, err = appSources(r, filepath.Join(root, folder)); err != nil {
			return "", err
		}
	}

	// The commit makes it another build than the checkout's, even if the source is the same.
	file := filepath.Join(root, "bin", "compat", r.commit, path.Base(folder))
	args := []string{"-C", source, "build", "-buildvcs=false", "-ldflags=-s -w -X main.builtFrom=" + r.commit, "-o", file}
	if !r.since("0.9.0-edition1") {
		args = append(args, "-gcflags=github.com/waltz-log/waltz/...=-dwarf=false -l")
	}
	if out, err := exec.Command("go", slices.Concat(args, sources)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s of %s: %w\n%s", folder, r.name, err, out)
	}
	return file, nil
}

// appFiles has the first release with which each file of the applications compiles, and its entry point.
var appFiles = map[string]struct{ since, entry string }{
	"main.go":    {"0.2.0", ""},
	"service.go": {"0.2.0", ""},
	"seats.go":   {"0.2.0", "runSeats"},
	"orders.go":  {"0.3.0", ""},
	"stock.go":   {"0.3.0", ""},
	"shop.go":    {"0.3.0", "runShop"},
	"members.go": {"0.4.0", "runMembers"},
	"hall.go":    {"0.5.0", "runHall"},
	"users.go":   {"0.6.0", "runUsers"},
	"wallet.go":  {"0.6.0", "runWallet"},
	"feeder.go":  {"0.7.0", "runFeeder"},
	"till.go":    {"0.8.0", "runTill"},
	"client.go":  {"0.8.0", "runClient"},
}

// appSources copies the applications, with an empty entry point for each that the release can't compile.
func appSources(r release, dir string) (files []string, err error) {
	copies := filepath.Join(dir, "../../../../bin/compat", r.commit, "source")
	if err := os.MkdirAll(copies, 0o755); err != nil {
		return nil, err
	}

	for name, app := range appFiles {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if !r.since(app.since) {
			if app.entry == "" {
				continue
			}
			text = fmt.Appendf(nil, "package main\nimport \"context\"\nfunc %s(context.Context) error { return nil }\n", app.entry)
		}

		files = append(files, filepath.Join(copies, name))
		if err := os.WriteFile(filepath.Join(copies, name), text, 0o644); err != nil {
			return nil, err
		}
	}
	slices.Sort(files)
	return files, nil
}
