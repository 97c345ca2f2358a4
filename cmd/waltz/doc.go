// Command waltz runs the processes of Waltz and all its tools. Each of them is a sub-command, in a
// file of its own. Most programs that use the log start with package [applier/service] or [sinks].
//
// A command binds its flags to a struct, calls a package, and prints.
//
// The exit code is 0 for success, 2 for a mistake in the command line, and 1 for
// every other error. Results go to stdout, as a table or as exactly one JSON object.
// Logs and progress go to stderr.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
package main
