package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
)

// hideSecondDefaults keeps help pages from printing -1 or an empty list after a text that explains the default.
func hideSecondDefaults(root *cobra.Command) {
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.Flags().VisitAll(func(f *flag) {
			emptyList := f.DefValue == "[]" && f.Value.Type() == "int32Slice" // pflag hides only some empty lists
			if (f.DefValue == "-1" || emptyList) && strings.Contains(f.Usage, "(default: ") {
				f.DefValue = "0" // pflag does not print a zero
			}
		})
		return printUsage(cmd)
	})
}

// mentionVariables names WALTZ_LOG and WALTZ_DB in the help of the flags that they fill.
func mentionVariables(cmd *command) {
	cmd.Flags().VisitAll(func(f *flag) {
		if !takesVariable(&cmd.invocation, f.Name) {
			return
		}
		variable := config.Variable(f.Name)
		if text, required := strings.CutSuffix(f.Usage, " (required)"); required {
			f.Usage = text + " (required, unless " + variable + " is set)"
		} else if !strings.Contains(f.Usage, variable) {
			f.Usage += " (default: $" + variable + ")"
		}
	})
}
