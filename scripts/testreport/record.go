package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

const (
	module       = "github.com/waltz-log/waltz/"
	lineBytesMax = 16 << 20
)

// event is a line of go test -json. Without a test, it is about the whole package.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// packageRun is what is known of a package whose tests are running.
type packageRun struct {
	output []event
	ended  map[string]string   // pass, fail or skip, by test
	left   map[string][]string // reasons, by top-level test; "" has those of the whole package
}

// record reads the output of go test -json. It prints that to out in a format, and writes a
// result to file for each test and package.
func record(in io.Reader, out, file io.Writer, format string) error {
	running := map[string]*packageRun{}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, lineBytesMax)

	for lines.Scan() {
		var e event
		isEvent := json.Unmarshal(lines.Bytes(), &e) == nil
		if !isEvent || format == "json" {
			fmt.Fprintln(out, lines.Text())
		} else if format == "v" || e.Action == "build-output" {
			fmt.Fprint(out, e.Output)
		}

		p := running[e.Package]
		if p == nil {
			p = &packageRun{ended: map[string]string{}, left: map[string][]string{}}
			running[e.Package] = p
		}

		switch e.Action {
		case "output":
			p.addOutput(e)
		case "pass", "fail", "skip":
			p.ended[e.Test] = e.Action
			r := result{e.Action, strings.TrimPrefix(e.Package, module), e.Test, e.Elapsed, p.left[e.Test]}
			if err := json.NewEncoder(file).Encode(r); err != nil {
				return err
			}
		}

		if p.ended[""] != "" {
			delete(running, e.Package)
			if format == "plain" {
				p.print(out)
			}
		}
	}
	return lines.Err()
}

func (p *packageRun) addOutput(e event) {
	p.output = append(p.output, e)

	_, reason, found := strings.Cut(strings.TrimSpace(e.Output), testrun.LeftPrefix)
	if !found {
		return
	}
	top, _, _ := strings.Cut(e.Test, "/")
	for _, test := range []string{top, ""} {
		if !slices.Contains(p.left[test], reason) {
			p.left[test] = append(p.left[test], reason)
		}
	}
}

// print prints the last line of a package that has passed. If it has failed, print begins with the
// output of each test that has failed or never ended, and the output that belongs to no test.
func (p *packageRun) print(out io.Writer) {
	if p.ended[""] == "pass" && len(p.output) > 0 {
		fmt.Fprint(out, p.output[len(p.output)-1].Output)
	}
	if p.ended[""] != "fail" {
		return
	}

	// The trace of a crash is attributed to the test that has printed last, which may have passed.
	crash := slices.IndexFunc(p.output, func(e event) bool {
		return strings.HasPrefix(e.Output, "panic: ") || strings.HasPrefix(e.Output, "fatal error: ") ||
			strings.HasPrefix(e.Output, "WARNING: DATA RACE")
	})

	var tests []string
	output := map[string][]string{}
	for i, e := range p.output {
		if crash >= 0 && i >= crash {
			e.Test = ""
		}
		ended := p.ended[e.Test]
		if ended == "pass" || ended == "skip" || strings.HasPrefix(e.Output, "=== ") {
			continue
		}
		if e.Test != "" && output[e.Test] == nil {
			tests = append(tests, e.Test)
		}

		// Without -v, this line is the heading of a test's output. scripts/timed.sh relies on that.
		if e.Test != "" && strings.HasPrefix(e.Output, "--- FAIL") {
			output[e.Test] = slices.Insert(output[e.Test], 0, e.Output)
		} else {
			output[e.Test] = append(output[e.Test], e.Output)
		}
	}

	for _, test := range append(tests, "") {
		if p.ended[test] == "" {
			fmt.Fprintf(out, "--- FAIL: %s (did not end)\n", test)
		}
		fmt.Fprint(out, strings.Join(output[test], ""))
	}
}
