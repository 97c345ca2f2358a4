package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

type sinkInitFlags struct{ real bool }

func newSinkInit() *command {
	var flags sinkInitFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "init",
		Short: "Write a first sink file for a log",
		Long: `Write a first sink file for a log to stdout, with comments and a test. It looks at up to
20,000 transactions from all over the log to find out which kinds and fields they have,
and proposes a table that keeps the kinds apart. The file works as it is. It describes up
to 40 kinds and six levels of records and lists. What is deeper has the type json.
For changes of rows that name their tables, it searches the log for all tables, and
proposes a mirror of each. It warns of what it has guessed. If it finds no key for a
table, you must write one before the file works.

Strings, dates and long numbers are replaced in the test, because they may be personal.
Amounts stay, and so do the codes in fields such as type, status and currency. Add --real
to keep everything.`,
		Example: "  waltz sink init --log waltz://127.0.0.1:7171 --db sqlite:///var/tmp/reports.db > balances.yaml",
		Args:    cobra.NoArgs,
	})
	logFlags(cmd)
	dbFlags(cmd)
	cmd.Flags().BoolVar(&flags.real, "real", false, "keep the values of transactions in the test")
	return cmd
}

func (flags *sinkInitFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if err := checkDB(cmd.db); err != nil {
		return err
	}
	o := sinks.ProposeOptions{Log: cmd.log, DB: cmd.db, Real: flags.real, Warnings: cmd.stderr}
	if shown := safeurl.Show(cmd.db); shown != cmd.db {
		o.DB = "${env:REPORTS_DB}"
		fmt.Fprintf(cmd.stderr, "the address of the database has a password, so the file refers to a variable: before you use the file, export REPORTS_DB='...' with the address of %s\n", shown)
	}
	if !isPlainLog(cmd.log) && !strings.HasPrefix(cmd.log, "file:") {
		o.Log = "${env:WALTZ_LOG}"
		fmt.Fprintf(cmd.stderr, "the address of the log may have a password, so the file refers to a variable: before you use the file, export WALTZ_LOG='...' with the address of %s\n", safeurl.Show(cmd.log))
	}
	return onLog(ctx, cmd, func(c *waltz.Client) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		text, err := sinks.Propose(ctx, c, o)
		if err != nil {
			return err
		}
		_, err = cmd.stdout.Write(text)
		return err
	})
}
