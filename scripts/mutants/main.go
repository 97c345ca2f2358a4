// Command mutants checks that the tests catch bugs. It plants the bugs of mutants.tsv
// in the code, one at a time, and runs the test that should catch each. It fails if a
// test passes with its bug, or fails without any. Each bug is a patch in this folder. It
// is applied only to a copy of the code.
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
)

const (
	table    = patches + "/mutants.tsv"
	simTable = patches + "/simulated.tsv"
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
	sim := flags.Bool("sim", false, "print which seed of the simulator finds each mutant of "+simTable)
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
	h := hunt{out: out, dir: dir, sound: map[string]error{}}
	do := h.check
	switch {
	case *fit:
		do = func(_ context.Context, m mutant) error { return refresh(m.name) }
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

// read returns the mutants that a table lists. If names are given, it returns only those.
// Cells are separated by tabs. Empty lines and lines that begin with # are skipped.
func read(file string, parse func(cells []string) (mutant, bool), names []string) ([]mutant, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var found []mutant
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		m, ok := parse(strings.Split(line, "\t"))
		if !ok {
			return nil, fmt.Errorf("%s: wrong number of tab-separated cells in %q", file, line)
		}
		if len(names) == 0 || slices.Contains(names, m.name) {
			found = append(found, m)
		}
	}
	if len(found) < max(1, len(names)) {
		return nil, fmt.Errorf("%s lists %d mutants of %s", file, len(found), strings.Join(names, ", "))
	}
	return found, nil
}

// parse reads a row: mutant, package, test, what it breaks.
func parse(cells []string) (mutant, bool) {
	if len(cells) != 4 {
		return mutant{}, false
	}
	return mutant{name: cells[0], pkg: cells[1], test: cells[2], what: cells[3]}, true
}

// parseSim reads a row: mutant, what is wrong.
func parseSim(cells []string) (mutant, bool) {
	if len(cells) != 2 {
		return mutant{}, false
	}
	return mutant{name: cells[0], what: cells[1]}, true
}
