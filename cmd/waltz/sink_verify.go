package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

type sinkVerifyFlags struct {
	sample int
	record bool
}

func newSinkVerify() *command {
	var flags sinkVerifyFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "verify FILE",
		Short: "Compare the tables of a sink with the log, or with a captured source",
		Long: `Compare the tables of a sink with the log: all rows are computed again from the whole
log, and the checks of the file are run. Both read the file's version, even if readers
see another one. The sink can keep running meanwhile. Large tables need temporary files,
in $TMPDIR. The exit code is 1 if something is wrong. If a table has wrong rows, the
output ends with the command that builds the tables again.

The command stores which checks have found something wrong, if its user may write. Then
waltz status is bad until those checks pass without --sample, or until the tables are
built again. With --record=false, it only reads.

A kind or an optional field is wrong if no event has it, while the log has another one
that the file does not name, unless it is in source.rare.

Each materialized view is compared with its SELECT. If they differ, and ties or rounding
may allow that, the view is NOT CHECKED. Then the exit code is 1, too, unless --skip names
that check, as in --skip "view best_sellers".

If the source is a captured database, each mirror is compared with its table, and each
view with its SELECT on the source, at one position. The source can be written meanwhile.
The sink must be running, and stands still for a moment. The source needs a free
replication slot for that moment, and its open transactions must end within 30 seconds.`,
		Example: "  waltz sink verify balances.yaml\n  waltz sink verify balances.yaml --record=false\n  waltz sink verify balances.yaml --sample 10000",
		Args:    cobra.ExactArgs(1),
	})
	sinkFlags(cmd, true)
	postgresFlag(cmd)
	skipFlag(cmd)
	cmd.Flags().IntVar(&flags.sample, "sample", 0, "check only about this many rows of each table, chosen at random (default: all rows)")
	cmd.Flags().BoolVar(&flags.record, "record", true, "store the result for waltz status")
	return cmd
}

func (flags *sinkVerifyFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	sample := flags.sample
	if sample < 1 && cmd.given("sample") {
		return usagef("--sample %d: want 1 or more", sample)
	}
	s, err := loadBuiltSink(cmd, args[0])
	if err != nil {
		return err
	}
	if s.Captured() && sample > 0 {
		return usagef("--sample: the source is captured, so all rows are compared with it")
	}
	var c *waltz.Client
	first := "reading the state of the sink"
	if !s.Captured() { // the running sink has the log
		first = "reading the high-water marks"
		c, err = reachSink(ctx, cmd, s)
		if err != nil {
			return err
		}
	}
	show, stop := statusLine(ctx, cmd.stderr, first)
	checks, err := s.VerifyWith(ctx, c, sinks.VerifyOptions{Sample: sample, NoRecord: !flags.record, Progress: show})
	stop()
	if c != nil {
		err = errors.Join(err, c.Close())
	}
	if err != nil {
		return err
	}
	return printVerified(cmd, checks, repairCommand(cmd, checks))
}

// repairCommand returns the command that builds the tables of a file again, or "" if their rows are right.
func repairCommand(cmd *invocation, checks []sinks.Verified) string {
	if !slices.ContainsFunc(checks, func(c sinks.Verified) bool { return c.Differs }) {
		return ""
	}
	return cmd.complete("waltz sink rebuild --force")
}

func printVerified(cmd *invocation, checks []sinks.Verified, repair string) (err error) {
	wrong := 0
	var incomplete []string
	for _, c := range checks {
		if len(c.Wrong) > 0 {
			wrong++
		}
		if c.NotChecked != "" {
			incomplete = append(incomplete, c.Check)
		}
	}
	if cmd.wantsJSON() {
		err = printObject(cmd, struct {
			Checks []sinks.Verified `json:"checks"`
			Repair string           `json:"repair,omitempty"`
		}{checks, repair})
	} else {
		for _, c := range checks {
			state, rows := "ok    ", ""
			if len(c.Wrong) > 0 {
				state = "WRONG "
			}
			if c.NotChecked != "" {
				state = "NOT CHECKED"
			}
			if c.Rows > 0 {
				rows = fmt.Sprintf(" (%s)", counted(c.Rows, "row"))
			}
			if c.SampleOf > 0 {
				rows = fmt.Sprintf(" (a sample: %d of %d rows)", c.Rows, c.SampleOf)
			}
			if c.Behind > 0 {
				rows = fmt.Sprintf(" (%d of the log are not applied yet)", c.Behind)
			}
			fmt.Fprintf(cmd.stdout, "%s  %s%s\n", state, c.Check, rows)
			if c.Note != "" {
				fmt.Fprintf(cmd.stdout, "        %s\n", cmd.complete(c.Note))
			}
			if c.NotChecked != "" {
				fmt.Fprintf(cmd.stdout, "        %s\n", oneLine(c.NotChecked))
			}
			for _, w := range c.Wrong {
				fmt.Fprintf(cmd.stdout, "        %s\n", cmd.complete(oneLine(w)))
			}
			for _, first := range c.SkippedKinds {
				fmt.Fprintf(cmd.stdout, "        the sink skips the kind %q, which takes locks, from transaction %d:%d on\n", first.Kind, first.Partition, first.ID)
			}
		}
		if repair != "" {
			fmt.Fprintf(cmd.stdout, "To build the tables again, and show them to readers when they are complete:\n  %s\n", repair)
		}
	}
	if wrong > 0 && err == nil {
		err = fmt.Errorf("%d of %s found something wrong", wrong, counted(len(checks), "check"))
	}
	return cmp.Or(err, cmd.skip.Err(incomplete...))
}
