package testrun

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const module = "github.com/waltz-log/waltz"

// binVariable is an environment variable. If it names a folder, the tests run waltz and ledger from
// there, and do not build them. make test ALL=1 sets it, so that all packages share one build.
const binVariable = "WALTZ_TEST_BIN"

// raceExperiment is what scripts/test.sh adds to GOEXPERIMENT for the race detector. Other programs are
// built without it, so that their packages come from the cache of make build.
const raceExperiment = ",nosizespecializedmalloc"

// Programs are the commands that the tests of a package start. Each is built when a test first asks
// for it. A package declares one variable, and calls [Programs.Remove] at the end of its TestMain.
type Programs struct {
	watched sync.Once

	mu     sync.Mutex
	dir    string
	builds map[string]func() (string, error) // by package and flags
}

// Path returns the file of a command, built with these flags. pkg is a folder of this module, such as
// "./cmd/waltz", or the absolute path of a Go file.
func (p *Programs) Path(pkg string, flags ...string) (string, error) {
	// The compiler reads the checkout, and so may the program.
	var err error
	p.watched.Do(func() { err = watchCheckout() })
	if err != nil {
		return "", err
	}

	name := path.Base(pkg)
	if dir := os.Getenv(binVariable); dir != "" && (name == "waltz" || name == "ledger") {
		if !filepath.IsAbs(dir) {
			return "", fmt.Errorf("%s is %s: want an absolute path", binVariable, dir)
		}
		watchBin()
		return exec.LookPath(filepath.Join(dir, name))
	}
	build, err := p.builder(pkg, flags)
	if err != nil {
		return "", err
	}
	return build()
}

// builder returns a function that builds a command at its first call, and returns the file.
func (p *Programs) builder(pkg string, flags []string) (func() (string, error), error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dir == "" {
		dir, err := os.MkdirTemp("", "waltz-bin-")
		if err != nil {
			return nil, err
		}
		p.dir = dir
		p.builds = make(map[string]func() (string, error))
	}
	key := fmt.Sprint(pkg, flags)
	if p.builds[key] == nil {
		// Each build has a folder, so that its processes have the name that users see.
		file := filepath.Join(p.dir, strconv.Itoa(len(p.builds)), path.Base(pkg))
		p.builds[key] = sync.OnceValues(func() (string, error) { return file, compile(pkg, file, flags) })
	}
	return p.builds[key], nil
}

func compile(pkg, file string, flags []string) error {
	if !filepath.IsAbs(pkg) {
		pkg = path.Join(module, pkg)
	}
	args := slices.Concat([]string{"build", "-buildvcs=false", stripped, "-o", file}, flags, []string{pkg})
	cmd := exec.Command("go", args...)
	if !slices.Contains(flags, "-race") {
		experiments := strings.ReplaceAll(os.Getenv("GOEXPERIMENT"), raceExperiment, "")
		cmd.Env = append(cmd.Environ(), "GOEXPERIMENT="+experiments)
	}

	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// Remove removes the files that were built.
func (p *Programs) Remove() { _ = os.RemoveAll(p.dir) }
