package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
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

// done reports whether it has passed with nothing left out.
func (r result) done() bool { return r.Action == "pass" && len(r.Left) == 0 }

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

// printLeft prints for each reason how many tests were left out, wholly or in part.
func (all results) printLeft(out io.Writer) {
	counts := map[string]int{}
	for _, r := range all {
		if !r.topLevel() {
			continue
		}
		for _, reason := range r.Left {
			counts[reason]++
		}
	}

	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(out, "%7d  %s\n", counts[reason], reason)
	}
}

// writeDone lists the packages that are done in dir/packages. For the top-level tests that are done,
// it writes a pattern for go test -skip into dir/PACKAGE/skip.
func (all results) writeDone(dir string) error {
	var packages strings.Builder
	tests := map[string][]string{}
	for _, r := range all {
		if r.done() && r.Test == "" {
			fmt.Fprintln(&packages, "./"+r.Package)
		}
		if r.done() && r.topLevel() {
			tests[r.Package] = append(tests[r.Package], r.Test)
		}
	}

	for pkg, names := range tests {
		if err := write(filepath.Join(dir, pkg, "skip"), "^("+strings.Join(names, "|")+")$"); err != nil {
			return err
		}
	}
	return write(filepath.Join(dir, "packages"), packages.String())
}

func write(file, text string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}

// checkComplete returns an error for each test of which every run has left something out.
func (all results) checkComplete() error {
	left := map[string][]string{}
	whole := map[string]bool{}
	for _, r := range all {
		if !r.topLevel() {
			continue
		}
		if name := r.Package + "." + r.Test; len(r.Left) > 0 {
			left[name] = r.Left
		} else {
			whole[name] = true
		}
	}

	var errs []error
	for _, name := range slices.Sorted(maps.Keys(left)) {
		if !whole[name] {
			errs = append(errs, fmt.Errorf("%s was skipped in every run: %s", name, strings.Join(left[name], ", ")))
		}
	}
	return errors.Join(errs...)
}
