// Package testrun tells a test how the tests were started: in which size, and with which
// flags they were built. It also has contexts for tests of deadlines.
//
// What a test needs decides whether make test runs it, or leaves it to CI: see [NeedsServer].
//
// The same test is short in make test, longer in the drills of make check and in the nightly workflow, and as
// long as it can be in make soak: see [Size].
package testrun

import (
	"os"
	"runtime/debug"
)

// Size returns the value for the size of this run: short by default, check with
// WALTZ_CHECK=1, and soak with WALTZ_SOAK=1.
func Size[T any](short, check, soak T) T {
	switch {
	case Soak():
		return soak
	case os.Getenv("WALTZ_CHECK") != "":
		return check
	default:
		return short
	}
}

// Short reports whether the tests run in their short form.
func Short() bool { return Size(true, false, false) }

// Soak reports whether the tests run in their longest form.
func Soak() bool { return os.Getenv("WALTZ_SOAK") != "" }

// ProgramFlags returns the flags of go build for programs that a test builds and starts. In
// make test, they are built as users build them. In the longer forms, they have the race
// detector if the test has it, which makes them several times slower.
func ProgramFlags() []string {
	if Short() {
		return []string{stripped}
	}
	return BuildFlags()
}

// stripped leaves out debugging information, because writing it takes a third of the time.
const stripped = "-ldflags=-w"

// BuildFlags returns the flags with which the test itself was built. With them, its packages
// are in the build cache.
func BuildFlags() []string {
	flags := []string{stripped}
	info, _ := debug.ReadBuildInfo()
	for _, s := range info.Settings {
		switch {
		case (s.Key == "-race" || s.Key == "-trimpath") && s.Value == "true":
			flags = append(flags, s.Key)
		case s.Key == "-gcflags" || s.Key == "-tags":
			flags = append(flags, s.Key+"="+s.Value)
		}
	}
	return flags
}
