package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// program is the command ledger as a file, for tests that need it in a process of its own.
type program struct{ testrun.Programs }

var built program

// command returns a command that runs ledger in a process of its own.
func (p *program) command(ctx context.Context, args ...string) (*exec.Cmd, error) {
	file, err := p.Path("./examples/ledger", testrun.ProgramFlags()...)
	return exec.CommandContext(ctx, file, args...), err
}

// setUp prepares a script, so that exec ledger runs the file.
func setUp(env *testscript.Env) error {
	ledger, err := built.command(context.Background())
	env.Setenv("PATH", filepath.Dir(ledger.Path)+string(filepath.ListSeparator)+env.Getenv("PATH"))
	env.Setenv("LEDGER", ledger.Path)
	env.Setenv("GORACE", os.Getenv("GORACE"))
	return err
}
