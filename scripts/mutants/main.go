// Command mutants checks that the tests catch bugs. It plants the bugs of docs/internals/mutants.md
// in the code, one at a time, and runs the test that should catch each. It fails if a
// test passes with its bug, or fails without any. Each bug is a patch in this folder. It
// is applied only to a copy of the code.
//
// The command remembers which bugs were caught at this commit. You can stop it at any
// time, and start it again to go on.
//
//	go run ./scripts/mutants [NAME...]            run the tests of all, or of some
//	go run ./scripts/mutants -build [NAME...]     only compile them
//	go run ./scripts/mutants -by internal/test/e2e.TestTorture NAME...    run another test than the table's
//	go run ./scripts/mutants -refresh [NAME...]   fit the patches to code that has moved
//	go run ./scripts/mutants -sim [NAME...]       which seed of the simulator shows each
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/scripts/passed"
)

const (
	table    = "docs/internals/mutants.md"
	simTable = "docs/internals/simulation.md"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("mutants", flag.ContinueOnError)
	build := flags.Bool("build", false, "only compile the mutants")
	fit := flags.Bool("refresh", false, "write the patches again, after lines around their bugs were changed")
	sim := flags.Bool("sim", false, "compute and print the table of "+simTable)
	by := flags.String("by", "", "run this test, PACKAGE.TEST, instead of the one that the table names")
	seeds := flags.Int("seeds", 500_000, "how many schedules of the simulator a mutant may survive")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil
		}
		return err
	}
	file, parse := table, parse
	if *sim {
		file, parse = simTable, parseSim
	}
	mutants, err := read(file, parse, flags.Args())
	if err != nil {
		return err
	}
	if at := strings.LastIndex(*by, "."); at > 0 {
		for i := range mutants {
			mutants[i].pkg, mutants[i].test = (*by)[:at], (*by)[at+1:]
		}
	}
	dir, err := os.MkdirTemp("", "waltz-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // it is a temporary folder
	done, err := passed.Open("bin/passed-mutants")
	if err != nil {
		return err
	}
	h := hunt{out: out, dir: dir, sound: map[string]error{}, done: done, again: flags.NArg() > 0}
	do := h.checkOnce
	switch {
	case *fit:
		do = func(_ context.Context, m mutant) error { return refresh(m.name) }
	case *by != "":
		do = h.check // what it catches does not count for the table
	case *build:
		do = h.compile
	case *sim:
		fmt.Fprintln(out, "| mutant | what is wrong | seed | schedules | what breaks |\n| --- | --- | --- | --- | --- |")
		do = func(ctx context.Context, m mutant) error { return h.simulate(ctx, m, *seeds) }
	}
	var errs []error
	for _, m := range mutants {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		errs = append(errs, do(ctx, m))
	}
	return errors.Join(errs...)
}

// mutant is one row of a table.
type mutant struct {
	name, what, pkg, test string
}

// read returns the mutants that a page lists. If names are given, it returns only those.
func read(file string, parse func(cells []string) (mutant, bool), names []string) ([]mutant, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var found []mutant
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		m, is := parse(cells)
		if is && (len(names) == 0 || slices.Contains(names, m.name)) {
			found = append(found, m)
		}
	}
	if len(found) < max(1, len(names)) {
		return nil, fmt.Errorf("%s lists %d mutants of %s", file, len(found), strings.Join(names, ", "))
	}
	return found, nil
}

// parse reads a row: mutant | what it breaks | package | test.
func parse(cells []string) (mutant, bool) {
	if len(cells) != 4 || !strings.HasPrefix(cells[0], "`") {
		return mutant{}, false
	}
	return mutant{name: code(cells[0]), what: cells[1], pkg: code(cells[2]), test: code(cells[3])}, true
}

// parseSim reads a row: mutant | what is wrong | seed | schedules | what breaks.
func parseSim(cells []string) (mutant, bool) {
	if len(cells) != 5 || !strings.HasPrefix(cells[0], "`") {
		return mutant{}, false
	}
	return mutant{name: code(cells[0]), what: cells[1]}, true
}

func code(cell string) string { return strings.Trim(cell, "`") }
