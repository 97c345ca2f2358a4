// Package command has what the ledger's commands share: usage errors, flags, output and progress.
package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

// usageError is a mistake in the command line.
type usageError struct{ error }

// Usagef returns an error that says what is wrong with the command line.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// IsUsage reports whether an error is a mistake in the command line.
func IsUsage(err error) bool {
	_, is := errors.AsType[usageError](err)
	return is || errors.Is(err, waltz.ErrAddress)
}

// Root returns the command that holds all others.
func Root(commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use: "ledger", Short: "A double-entry ledger on a Waltz log", Example: "  ledger demo",
		Args: Arguments(0), RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
		SilenceUsage: true, SilenceErrors: true,
	}
	root.PersistentFlags().String("log-level", "warn", "lowest level logged on stderr: debug, info, warn or error")
	root.PersistentFlags().StringSlice("ignore", nil, "kinds of other services that the view may skip: names, or headers as numbers")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		text, _, _ := strings.Cut(err.Error(), "=") // the rest may contain an address with a password
		if strings.HasSuffix(text, "--edition") {
			text = "the flag --edition has gone, because the safe behaviour is the only one: delete the flag and its value"
		}
		return Usagef("%s; see %s --help", text, c.CommandPath())
	})
	root.AddCommand(commands...)
	return root
}

// Arguments wants a number of arguments, and some flags. Its error quotes no argument, which may be an address with a password.
func Arguments(n int, flags ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) != n {
			return Usagef("unknown command, or a wrong number of arguments; see %s --help", c.CommandPath())
		}
		for _, name := range flags {
			if c.Flag(name).Value.String() == "" {
				return Usagef("%s needs --%s; see %[1]s --help", c.CommandPath(), name)
			}
		}
		return nil
	}
}
