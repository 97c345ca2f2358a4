package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// result is a line of the file. Without a test, it is about the whole package.
type result struct {
	Action  string // pass, fail or skip
	Package string // its folder
	Test    string `json:",omitempty"`
	Elapsed float64
	Left    []string `json:",omitempty"` // why parts were left out; only for packages and top-level tests
}

func (r result) topLevel() bool { return r.Test != "" && !strings.Contains(r.Test, "/") }

type results []result

func readResults(in io.Reader) (results, error) {
	var all results
	for lines := json.NewDecoder(in); lines.More(); {
		var r result
		if err := lines.Decode(&r); err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}

// countLeft returns how many tests were left out, wholly or in part.
func (all results) countLeft() (n int) {
	for _, r := range all {
		if r.topLevel() && len(r.Left) > 0 {
			n++
		}
	}
	return n
}

// checkComplete returns an error for each test that has left something out, unless it runs later.
// The later tests are lines of scripts/findtests.
func (all results) checkComplete(later []string) error {
	var errs []error
	for _, r := range all {
		skipped := r.topLevel() && len(r.Left) > 0
		if skipped && !slices.Contains(later, "./"+r.Package+" "+r.Test) {
			reasons := strings.Join(r.Left, ", ")
			errs = append(errs, fmt.Errorf("%s.%s was skipped (%s), and make check would not run it: call testrun.Long in the test itself", r.Package, r.Test, reasons))
		}
	}
	return errors.Join(errs...)
}
