package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

type sinkExplainFlags struct{ partitions int }

func newSinkExplain() *command {
	var flags sinkExplainFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "explain FILE",
		Short: "Print how the tables of a sink are kept up to date",
		Long: `Print how the tables of a sink are kept up to date: the types of all columns, what each
rule does, how the partitions of the log share the rows, and how they are written.

For each materialized view, it prints the steps, what their cost grows with, the indexes
that Waltz adds, and the statements.

If the source is captured, the tables are the mirrors. The command asks the source for
their columns, or the log if the source has no address.`,
		Example: "  waltz sink explain balances.yaml --partitions 4",
		Args:    cobra.ExactArgs(1),
	})
	sinkFlags(cmd, true)
	postgresFlag(cmd)
	cmd.Flags().IntVar(&flags.partitions, "partitions", 1, "number of partitions of the log")
	return cmd
}

func (flags *sinkExplainFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	s, err := loadPreview(ctx, cmd, args[0], flags.partitions)
	if err != nil {
		return err
	}
	all, err := s.Explain(flags.partitions)
	if err != nil {
		return err
	}
	views, err := s.ExplainMaterialized(flags.partitions)
	if err != nil {
		return err
	}
	if cmd.wantsJSON() {
		return printObject(cmd, struct {
			Tables []sinks.Explanation   `json:"tables"`
			Views  []sinks.ExplainedView `json:"materialized,omitempty"`
		}{all, views})
	}
	for _, e := range all {
		fmt.Fprint(cmd.stdout, e)
	}
	for _, e := range views {
		fmt.Fprint(cmd.stdout, e)
	}
	return nil
}
