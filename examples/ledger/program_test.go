package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// program is the command ledger as a file, for tests that need it in a process of its
// own. The first of them builds it.
type program struct {
	once sync.Once
	dir  string
	err  error
}

var built program

func (p *program) build() {
	if p.dir, p.err = os.MkdirTemp("", "ledger-bin-"); p.err != nil {
		return
	}
	args := slices.Concat([]string{"build", "-buildvcs=false", "-o", p.file()}, testrun.ProgramFlags(), []string{"."})
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		p.err = fmt.Errorf("build ledger: %w\n%s", err, out)
	}
}

func (p *program) file() string { return filepath.Join(p.dir, "ledger") }

// command returns a command that runs ledger in a process of its own.
func (p *program) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	p.once.Do(p.build)
	return exec.CommandContext(ctx, p.file(), args...), p.err
}

// setUp prepares a script, so that exec ledger runs the file.
func setUp(env *testscript.Env) error {
	ledger, err := built.command(context.Background())
	env.Setenv("PATH", filepath.Dir(ledger.Path)+string(filepath.ListSeparator)+env.Getenv("PATH"))
	env.Setenv("GORACE", os.Getenv("GORACE"))
	return err
}

// remove removes the file, at the end of the test run.
func (p *program) remove() { _ = os.RemoveAll(p.dir) }
