package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// program is the command waltz as a file, for tests that need it in a process of its own.
type program struct{ testrun.Programs }

var built program

// command returns a command that runs waltz in a process of its own.
func (p *program) command(args ...string) (*exec.Cmd, error) {
	file, err := p.Path("./cmd/waltz", testrun.ProgramFlags()...)
	return exec.Command(file, args...), err
}

type subtestKey struct{}

// subtest returns a script's own test. A command that asks for a server skips only that.
func subtest(ts *testscript.TestScript) testing.TB { return ts.Value(subtestKey{}).(testing.TB) }

// setUp prepares a script that runs waltz.
func setUp(env *testscript.Env) error {
	waltz, err := built.command()
	env.Setenv("PATH", filepath.Dir(waltz.Path)+string(filepath.ListSeparator)+env.Getenv("PATH"))
	env.Setenv("GORACE", os.Getenv("GORACE"))
	env.Values[subtestKey{}] = env.T()
	env.Values[processKey{}] = map[string]*devProcess{}
	return err
}

// runWaltz runs waltz for a script and returns its exit code. Most commands run in the
// process of the tests, which saves the start, and has the race detector. A script that
// needs another process says exec waltz.
func runWaltz(ts *testscript.TestScript, args []string) int {
	if ownProcess(args) {
		err := ts.Exec("waltz", args...)
		if exit, ended := errors.AsType[*exec.ExitError](err); ended {
			return exit.ExitCode()
		}
		ts.Check(err)
		return 0
	}
	stdout, stderr, code := runHere(args)
	fmt.Fprint(ts.Stdout(), stdout)
	fmt.Fprint(ts.Stderr(), stderr)
	return code
}

// runHere runs a command line in this process. Files must have absolute names.
func runHere(args []string) (stdout, stderr string, code int) {
	var out, errs lines
	code = report(run(context.Background(), args, strings.NewReader(""), &out, &errs), &errs)
	return out.String(), errs.String(), code
}

// ownProcess reports whether a command sets up its whole process: the number of its
// processors, or its profile.
func ownProcess(args []string) bool {
	words := strings.Join(args, " ") + " "
	return slices.ContainsFunc([]string{"dev ", "server run ", "storage run ", "bench "}, func(command string) bool {
		return strings.HasPrefix(words, command)
	})
}
