package main

import (
	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
)

// configurable gives a command that has --config its values from the environment and from the
// file, before it checks and uses them.
func configurable(cmd *cobra.Command) {
	var settings *config.Settings
	check, run := cmd.PreRunE, cmd.RunE
	cmd.PreRunE = func(c *cobra.Command, args []string) (err error) {
		if settings, err = config.Load(c.Flags()); err != nil {
			return usagef("%w", err)
		}
		if err := check(c, args); err != nil {
			return settings.Explain(err)
		}
		log, err := logger(c)
		for _, sentence := range settings.Mistyped() {
			log.Warn(sentence)
		}
		return err
	}
	cmd.RunE = func(c *cobra.Command, args []string) error {
		if config.Printing(c.Flags()) {
			return settings.Print(c.OutOrStdout(), c.CommandPath())
		}
		return settings.Explain(run(c, args))
	}
}
