// Command findtests prints the arguments of go test for a step of make check: a -run flag and the
// packages, one on each line. It finds the tests in the source, by what they use of package testrun,
// directly or through other functions. So there is no list in which a new test could be missing.
//
//	go run ./scripts/findtests InCheck                 long tests, and those with a longer form
//	go run ./scripts/findtests Long                    only the long tests
//	go run ./scripts/findtests OnMySQL OnPostgreSQL    those for either of these servers
//	go run ./scripts/findtests -list InCheck           the names of the tests instead
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
)

func main() {
	list := flag.Bool("list", false, "print the names of the tests")
	flag.Parse()
	if err := run(os.DirFS("."), flag.Args(), *list, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "findtests:", err)
		os.Exit(1)
	}
}

func run(root fs.FS, steps []string, list bool, out io.Writer) error {
	if len(steps) == 0 {
		return errors.New("want a step, such as InCheck")
	}
	g, err := read(root)
	if err != nil {
		return err
	}
	tests := map[string][]string{} // by package
	for _, step := range steps {
		found, err := g.testsOf(step)
		if err != nil {
			return err
		}
		for _, test := range found {
			if !slices.Contains(tests[test.pkg], test.name) {
				tests[test.pkg] = append(tests[test.pkg], test.name)
			}
		}
	}
	// go test starts the packages in this order, and the largest should not be the last.
	pkgs := slices.SortedFunc(maps.Keys(tests), func(a, b string) int {
		return cmp.Or(len(tests[b])-len(tests[a]), cmp.Compare(a, b))
	})
	var names []string
	for _, pkg := range pkgs {
		slices.Sort(tests[pkg])
		names = append(names, tests[pkg]...)
		if list {
			fmt.Fprintf(out, "%s: %s\n", pkg, strings.Join(tests[pkg], " "))
		}
	}
	if !list {
		fmt.Fprintf(out, "-run=^(%s)$\n./%s\n", strings.Join(names, "|"), strings.Join(pkgs, "\n./"))
	}
	return nil
}
