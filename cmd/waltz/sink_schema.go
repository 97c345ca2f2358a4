package main

import (
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

func newSinkSchema() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of sink files, for editors",
		Long: `Print the JSON Schema of sink files. With it, an editor completes the keys, explains
them and shows validation errors. Many editors find it if this is the first line of a
sink file:
  # yaml-language-server: $schema=sink.schema.json`,
		Example: "  waltz sink schema > sink.schema.json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := cmd.OutOrStdout().Write(sinks.Schema())
			return err
		},
	}
}
