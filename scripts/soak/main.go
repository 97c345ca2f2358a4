// Command soak runs the tests in their long form, in parts of at most an hour.
//
// A part is usually a package. If a package has tests with a long form, each of its tests
// is a part.
//
// The tests are built without the race detector, which makes some long forms take more than
// an hour.
//
//	go run ./scripts/soak                            all parts
//	go run ./scripts/soak storage                    the parts of one package
//	go run ./scripts/soak internal/test/e2e.TestKill9     one part
//	go run ./scripts/soak -list                      print the names of all parts
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// partMax is the longest time for a part. A part that takes longer fails, and must be
// made smaller.
const partMax = time.Hour

// separateSubtests names subtests that are parts of their own, because their test would take longer
// than partMax with them.
var separateSubtests = map[string][]string{
	"internal/test/e2e.TestTorture": {"every_fault_1", "every_fault_2", "every_fault_3", "every_fault_4"},
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("soak", flag.ContinueOnError)
	list := flags.Bool("list", false, "print the names of the parts")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil
		}
		return err
	}
	all, err := parts(ctx)
	if err != nil {
		return err
	}
	chosen := choose(all, flags.Args())
	if len(chosen) == 0 {
		return fmt.Errorf("no part is named %s; go run ./scripts/soak -list prints the names", strings.Join(flags.Args(), " or "))
	}
	dir, err := os.MkdirTemp("", "waltz-soak-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	r := runner{program: filepath.Join(dir, "soak.test"), out: out}
	var failed []string
	for i, p := range chosen {
		name := p.name()
		if *list {
			fmt.Fprintln(out, name)
			continue
		}
		fmt.Fprintf(out, "part %d of %d: %s\n", i+1, len(chosen), name)
		began := time.Now()
		err := r.run(ctx, p)
		if ctx.Err() != nil {
			return fmt.Errorf("stopped in %s", name)
		}
		took := time.Since(began).Round(time.Second)
		if err != nil {
			fmt.Fprintf(out, "FAILED after %v: %s: %v\n", took, name, err)
			failed = append(failed, name)
			continue
		}
		fmt.Fprintf(out, "passed in %v: %s\n", took, name)
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// part is a package, one of its tests, or a subtest. Each part runs in its own process.
type part struct{ pkg, test string }

func (p part) name() string {
	if p.test == "" {
		return p.pkg
	}
	return p.pkg + "." + p.test
}

// flags returns the flags for the test program of the package.
func (p part) flags() []string {
	flags := []string{"-test.paniconexit0", "-test.timeout", partMax.String()}
	if p.test != "" {
		flags = append(flags, "-test.run", "^"+strings.ReplaceAll(p.test, "/", "$/^")+"$")
	}
	if subtests := separateSubtests[p.name()]; subtests != nil {
		flags = append(flags, "-test.skip", p.test+"/^("+strings.Join(subtests, "|")+")$")
	}
	return flags
}

// runner runs parts. It builds the tests of a package once for all of its parts.
type runner struct {
	program string // file of the test program
	built   string // the package whose tests it has
	out     io.Writer
}

func (r *runner) run(ctx context.Context, p part) error {
	if r.built != p.pkg {
		// With the tag, the storage overwrites buffers after their use, as with the race detector.
		if err := r.exec(ctx, ".", "go", "test", "-vet=off", "-tags=poison", "-c", "-o", r.program, "./"+p.pkg); err != nil {
			return fmt.Errorf("build the tests: %w", err)
		}
		r.built = p.pkg
	}
	return r.exec(ctx, p.pkg, r.program, p.flags()...)
}

func (r *runner) exec(ctx context.Context, dir, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "WALTZ_SOAK=1")
	cmd.Stdout, cmd.Stderr = r.out, r.out
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	return cmd.Run()
}

func choose(all []part, names []string) []part {
	if len(names) == 0 {
		return all
	}
	return slices.DeleteFunc(all, func(p part) bool {
		return !slices.Contains(names, p.name()) && !slices.Contains(names, p.pkg)
	})
}

// parts returns the parts of all packages with tests.
func parts(ctx context.Context) ([]part, error) {
	const format = `{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Module.Path}}{{range .TestGoFiles}} {{.}}{{end}}{{range .XTestGoFiles}} {{.}}{{end}}{{end}}`
	listed, err := exec.CommandContext(ctx, "go", "list", "-f", format, "./...").Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all []part
	for line := range strings.Lines(string(listed)) {
		words := strings.Fields(line)
		pkg := strings.TrimPrefix(words[0], words[1]+"/")
		tests, err := longTests(pkg, words[2:])
		if err != nil {
			return nil, err
		}
		for _, test := range tests {
			p := part{pkg, test}
			all = append(all, p)
			for _, sub := range separateSubtests[p.name()] {
				all = append(all, part{pkg, test + "/" + sub})
			}
		}
	}
	return all, nil
}

// longTests returns the names of a package's tests if some of them have a long form.
// Otherwise it returns a single "", which stands for the whole package.
func longTests(pkg string, files []string) ([]string, error) {
	long := strings.HasPrefix(pkg, "applier/") // the suite that these packages share has a long form
	var tests []string
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(pkg, file))
		if err != nil {
			return nil, err
		}
		long = long || bytes.Contains(text, []byte("testrun."))
		for line := range strings.Lines(string(text)) {
			name, is := strings.CutPrefix(line, "func Test")
			if name, _, _ := strings.Cut(name, "("); is && name != "Main" {
				tests = append(tests, "Test"+name)
			}
		}
	}
	if !long {
		return []string{""}, nil
	}
	return tests, nil
}
