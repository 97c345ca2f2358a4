package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// hunt is one run of the command. It remembers which tests pass without a bug.
type hunt struct {
	out   io.Writer
	dir   string
	sound map[string]error // result without a bug, by package and test
}

// check returns an error unless the mutant's test fails with the bug and passes without
// it.
func (h *hunt) check(ctx context.Context, m mutant) error {
	if err := h.healthy(ctx, m); err != nil {
		return fmt.Errorf("%s: %s in %s fails without the mutant: %w", m.name, m.test, m.pkg, err)
	}
	env, err := h.plant(m.name)
	if err != nil {
		return err
	}
	start := time.Now()
	output, err := h.test(ctx, m, env)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil {
		fmt.Fprintf(h.out, "SURVIVED  %-36s %s %s\n", m.name, m.pkg, m.test)
		return fmt.Errorf("%s survived %s in %s", m.name, m.test, m.pkg)
	}
	if !died(output) {
		fmt.Fprintf(h.out, "UNDECIDED %-36s %s %s\n", m.name, m.pkg, m.test)
		return fmt.Errorf("%s: %s in %s did not fail as a test does: %w\n%s", m.name, m.test, m.pkg, err, output)
	}
	fmt.Fprintf(h.out, "caught    %-36s %s %s (%s)\n", m.name, m.pkg, m.test, time.Since(start).Round(time.Millisecond))
	return nil
}

// died reports whether the output shows that the test failed or panicked. A test that ran
// out of time has not caught the bug.
func died(output []byte) bool {
	if bytes.Contains(output, []byte("panic: test timed out")) {
		return false
	}
	return bytes.Contains(output, []byte("--- FAIL")) || bytes.Contains(output, []byte("panic:"))
}

func (h *hunt) healthy(ctx context.Context, m mutant) error {
	key := m.pkg + "." + m.test
	if err, known := h.sound[key]; known {
		return err
	}
	output, err := h.test(ctx, m, nil)
	if err == nil && bytes.Contains(output, []byte("no tests to run")) {
		err = errors.New("there is no such test")
	}
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, output)
	}
	h.sound[key] = err
	return err
}

// test builds and runs the mutant's test.
func (h *hunt) test(ctx context.Context, m mutant, env []string) ([]byte, error) {
	env = append(env, "RAPID_NOFAILFILE=true", "WALTZ_CHECK=1")
	bin := filepath.Join(h.dir, "tests")
	if err := goBuild(ctx, env, "test", "-c", "-o", bin, "./"+m.pkg); err != nil {
		return nil, err
	}
	exactly := "^" + strings.ReplaceAll(regexp.QuoteMeta(m.test), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, bin, "-test.run", exactly, "-test.failfast", "-test.timeout", "10m")
	cmd.Dir, cmd.Env = m.pkg, append(os.Environ(), env...)
	return cmd.CombinedOutput()
}

// compile builds the packages that the mutant changes.
func (h *hunt) compile(ctx context.Context, m mutant) error {
	env, err := h.plant(m.name)
	if err != nil {
		return err
	}
	_, files, err := planted(m.name, false)
	if err != nil {
		return err
	}
	args := []string{"build"}
	for file := range files {
		args = append(args, "./"+filepath.Dir(file))
	}
	if err := goBuild(ctx, env, args...); err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}
	return nil
}

func goBuild(ctx context.Context, env []string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), env...)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, output)
	}
	return nil
}

// plant writes changed copies of the files that a mutant changes. It returns environment
// variables with which the Go tool uses the copies instead of the files.
func (h *hunt) plant(name string) (env []string, err error) {
	_, files, err := planted(name, false)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(h.dir, name)
	if err := write(dir, files); err != nil {
		return nil, err
	}
	replace := map[string]string{}
	for file := range files {
		path, err := filepath.Abs(file)
		if err != nil {
			return nil, err
		}
		replace[path] = filepath.Join(dir, file)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "overlay.json")
	env = []string{"WALTZ_MUTANT=" + name, "WALTZ_MUTANT_DIR=" + dir, "GOFLAGS=" + os.Getenv("GOFLAGS") + " -overlay=" + path}
	return env, os.WriteFile(path, overlay, 0o644)
}

// finding returns what the simulator has found: the seed, the number of schedules, and what breaks. It
// returns nil if all schedules have passed. err is how the simulator has ended.
func finding(output []byte, err error) ([]string, error) {
	if err == nil {
		return nil, nil
	}
	if exit, is := errors.AsType[*exec.ExitError](err); is && exit.ExitCode() < 0 {
		return nil, fmt.Errorf("the simulator was killed: %w\n%s", err, output)
	}
	found := seen.FindSubmatch(output)
	if found == nil {
		return nil, fmt.Errorf("the simulator has failed: %w\n%s", err, output)
	}
	return []string{string(found[1]), string(found[2]), string(found[3])}, nil
}

var seen = regexp.MustCompile(`seed (\d+), (\d+) schedules: ([^\n]*)`)

// simulate runs the simulator until a schedule finds the mutant. It prints the mutant's
// row for the table.
func (h *hunt) simulate(ctx context.Context, m mutant, seeds int) error {
	env, err := h.plant(m.name)
	if err != nil {
		return err
	}
	bin := filepath.Join(h.dir, "sim")
	if err := goBuild(ctx, env, "build", "-o", bin, "./scripts/sim"); err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}
	output, err := exec.CommandContext(ctx, bin, "-terse", "-workers", "1", "-seeds", fmt.Sprint(seeds)).CombinedOutput()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	found, err := finding(output, err)
	if err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}
	if found == nil {
		fmt.Fprintf(h.out, "| `%s` | %s | SURVIVED | %d | %s |\n", m.name, m.what, seeds, bytes.TrimSpace(output))
		return fmt.Errorf("%s survived %d schedules", m.name, seeds)
	}
	fmt.Fprintf(h.out, "| `%s` | %s | %s | %s | %s |\n", m.name, m.what, found[0], found[1], found[2])
	return nil
}
