package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

func newSinkSchema() *command {
	return newCommand(runSinkSchema, &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of sink files, for editors",
		Long: `Print the JSON Schema of sink files. With it, an editor completes the keys, explains
them and shows validation errors. Many editors find it if this is the first line of a
sink file:
  # yaml-language-server: $schema=sink.schema.json`,
		Example: "  waltz sink schema > sink.schema.json",
		Args:    cobra.NoArgs,
	})
}

func runSinkSchema(_ context.Context, cmd *invocation, _ []string) error {
	_, err := cmd.stdout.Write(sinks.Schema())
	return err
}
