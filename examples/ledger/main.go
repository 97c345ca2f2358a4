// Command ledger serves, fills, audits and measures the ledger of the package below. README.md says what to read first.
//
// Results go to stdout, as text or as one JSON object. Progress and logs go to stderr. The
// exit code is 0 for success, 1 for a failure, and 2 for a mistake in the command line.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/examples/ledger/audit"
	"github.com/waltz-log/waltz/examples/ledger/berka"
	"github.com/waltz-log/waltz/examples/ledger/command"
	"github.com/waltz-log/waltz/examples/ledger/demo"
	"github.com/waltz-log/waltz/examples/ledger/load"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func newRoot() *cobra.Command {
	return command.Root(serveCommand(), migrateCommand(), balancesCommand(), statementCommand(),
		audit.Command(), berka.ImportCommand(), berka.GenerateCommand(), demo.Command(), load.Command())
}

// run runs one command line, and returns its exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := newRoot()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	fmt.Fprintln(stderr, "ledger:", err)
	if command.IsUsage(err) {
		return 2
	}
	return 1
}
