// Package compat holds the checkout against earlier releases, which it builds from Git's history.
// make compat runs its tests; they have the build tag compat.
//
// The newest release runs every check, and an older one only those that it does not repeat.
// baselines_test.go has that table. With -releases=newest, the tests of older releases are skipped, and
// -releases=older runs only those.
//
// Interfaces are compared: the Go API, examples, commands, flags, JSON fields, routes and metrics.
// Whatever a release had and the checkout lacks is a break. Where two releases contradict each
// other, the later one counts, and testdata/COMMIT.txt lists what the earlier one has lost.
//
// Data is written by a release's own programs, and then opened by those of the checkout. Processes of
// both are also run together, as in a rolling upgrade. The folders with a main.go are
// applications that are built with each release's library, so they may use only the API of the
// oldest release that runs them.
package compat
