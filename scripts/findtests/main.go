// Command findtests prints the tests that have a mark, each on a line with its package and its name.
// It finds them in the source, by what they use of package testrun, directly or through other
// functions. So there is no list in which a new test could be missing.
//
//	go run ./scripts/findtests OnMySQL    the tests that call testrun.Also with this step
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
)

func main() {
	if err := run(os.DirFS("."), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "findtests:", err)
		os.Exit(1)
	}
}

func run(root fs.FS, steps []string, out io.Writer) error {
	if len(steps) == 0 {
		return errors.New("want a step, such as OnMySQL")
	}
	g, err := read(root)
	if err != nil {
		return err
	}

	var tests []symbol
	for _, step := range steps {
		found, err := g.testsOf(step)
		if err != nil {
			return err
		}
		tests = append(tests, found...)
	}

	// go test starts the packages in this order, and the largest should not be the last.
	counts := map[string]int{}
	for _, test := range tests {
		counts[test.pkg]++
	}
	slices.SortFunc(tests, func(a, b symbol) int {
		return cmp.Or(counts[b.pkg]-counts[a.pkg], cmp.Compare(a.pkg, b.pkg), cmp.Compare(a.name, b.name))
	})

	for _, test := range slices.Compact(tests) {
		fmt.Fprintf(out, "./%s %s\n", test.pkg, test.name)
	}
	return nil
}
