package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

func newSinkVerify() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Compare the tables of a sink with the log",
		Long: `Compare the tables of a sink with the log: some rows of each table are computed again
from the whole log, and the checks of the file are run. The sink can go on at the same
time. The exit code is 1 if something is wrong.`,
		Example: "  waltz sink verify balances.yaml --keys 10000",
		Args:    cobra.ExactArgs(1),
		RunE:    runSinkVerify,
	}
	sinkFlags(cmd, true)
	cmd.Flags().Int("keys", 1000, "about how many rows of each table to compute")
	return cmd
}

func runSinkVerify(cmd *cobra.Command, args []string) error {
	keys, err := cmd.Flags().GetInt("keys")
	if err != nil {
		return err
	}
	if keys < 1 {
		return usagef("--keys %d: want 1 or more", keys)
	}
	s, err := loadSink(cmd, args[0])
	if err != nil {
		return err
	}
	if err := sinkExists(s); err != nil {
		return err
	}
	c, err := reachSink(cmd, s)
	if err != nil {
		return err
	}
	checks, err := s.Verify(cmd.Context(), c, keys)
	if err = errors.Join(err, c.Close()); err != nil {
		return err
	}
	return printVerified(cmd, checks)
}

func printVerified(cmd *cobra.Command, checks []sinks.Verified) error {
	wrong := 0
	for _, c := range checks {
		if len(c.Wrong) > 0 {
			wrong++
		}
	}
	f, err := format(cmd)
	if err != nil {
		return err
	}
	if f == "json" {
		err = printObject(cmd, struct {
			Checks []sinks.Verified `json:"checks"`
		}{checks})
	} else {
		for _, c := range checks {
			state, rows := "ok    ", ""
			if len(c.Wrong) > 0 {
				state = "WRONG "
			}
			if c.Rows > 0 {
				rows = fmt.Sprintf(" (%s)", counted(c.Rows, "row"))
			}
			if c.Behind > 0 {
				rows = fmt.Sprintf(" (%d of the log are not applied yet)", c.Behind)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s  %s%s\n", state, c.Check, rows)
			for _, w := range c.Wrong {
				fmt.Fprintf(cmd.OutOrStdout(), "        %s\n", oneLine(w))
			}
		}
	}
	if wrong > 0 && err == nil {
		err = fmt.Errorf("%d of %s found something wrong", wrong, counted(len(checks), "check"))
	}
	return err
}
