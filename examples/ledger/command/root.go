// Package command has what the ledger's commands share: usage errors, flags, output and
// progress.
package command

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/waltz"
)

// usageError means that there is a mistake in the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

// Usagef returns an error that says what is wrong with the command line.
func Usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// IsUsage reports whether an error means that there is a mistake in the command line.
func IsUsage(err error) bool {
	_, is := errors.AsType[*usageError](err)
	return is || errors.Is(err, waltz.ErrAddress)
}

// Root returns the command that holds all others.
func Root(name, short string, commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use:           name,
		Short:         short,
		Example:       "  " + name + " demo",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	asGroup(root)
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
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		prepare(c)
	}
	return root
}

// prepare makes a command return usage errors for mistakes in its arguments. It also gives an
// example to cobra's own commands.
func prepare(c *cobra.Command) {
	if c.Example == "" {
		c.Example = "  " + c.CommandPath() + " demo"
		if c.Name() == "completion" {
			c.Example = "  source <(ledger completion bash)"
			asGroup(c)
		}
	}
	for _, sub := range c.Commands() {
		if sub.Example == "" {
			sub.Example = "  " + sub.CommandPath()
		}
	}
	if args := c.Args; args != nil {
		c.Args = func(c *cobra.Command, a []string) error {
			if err := args(c, a); err != nil {
				if strings.ContainsAny(strings.Join(a, ""), ":@=") { // an address without its flag; it may contain a password
					return Usagef("unknown argument; see %s --help", c.CommandPath())
				}
				return Usagef("%w; see %s --help", err, c.CommandPath())
			}
			return nil
		}
	}
}

// asGroup prepares a command that only holds other commands. Without arguments, it prints its
// help. An unknown sub-command is a usage error.
func asGroup(c *cobra.Command) {
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return Usagef("unknown command %q; see %s --help", args[0], c.CommandPath())
		}
		return nil
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
}

// Need returns a usage error if one of the flags is empty. The error names the first such flag.
func Need(c *cobra.Command, flags ...string) error {
	for _, name := range flags {
		if c.Flag(name).Value.String() == "" {
			return Usagef("%s needs --%s; see %[1]s --help", c.CommandPath(), name)
		}
	}
	return nil
}

// Logger returns a logger that writes to stderr, with the level of --log-level.
func Logger(c *cobra.Command) (*slog.Logger, error) {
	name := c.Flag("log-level").Value.String()
	var level slog.Level
	if err := level.UnmarshalText([]byte(name)); err != nil {
		return nil, Usagef("--log-level %q: want debug, info, warn or error", name)
	}
	return slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: level})), nil
}
