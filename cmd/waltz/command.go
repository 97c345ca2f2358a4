package main

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
)

// runFunc carries out a command whose flags have been read and checked.
type runFunc func(ctx context.Context, cmd *invocation, args []string) error

// command defines a command. Its constructor binds the common flags to the invocation, and all
// other flags to a struct of its own.
type command struct {
	*cobra.Command
	invocation
	run      runFunc
	check    func(*invocation) error // also applies to --print-config; may be nil
	children []*command
	settings *config.Settings // nil without the flag --config

	completions map[string]cobra.CompletionFunc // by flag
}

func newCommand(run runFunc, about *cobra.Command) *command {
	cmd := &command{Command: about, run: run, completions: map[string]cobra.CompletionFunc{}}
	cmd.formats = []string{"table", "json"}
	cmd.PreRunE = cmd.prepare
	if run != nil { // cobra's own commands bring their function
		cmd.RunE = cmd.execute
	}
	return cmd
}

// newGroup returns a group of other commands. Alone it shows its help. An unknown
// sub-command is an error.
func newGroup(about *cobra.Command, children ...*command) *command {
	cmd := newCommand(func(context.Context, *invocation, []string) error { return about.Help() }, about)
	cmd.Args = func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknownCommand(c, args[0])
		}
		return nil
	}
	cmd.add(children...)
	return cmd
}

func (cmd *command) add(children ...*command) {
	cmd.children = append(cmd.children, children...)
	for _, c := range children {
		cmd.AddCommand(c.Command)
	}
}

// prepare checks the flags. A command that has --config first takes values from the environment and the file.
func (cmd *command) prepare(*cobra.Command, []string) (err error) {
	if !config.Wanted(cmd.flagSet) {
		return cmd.checkFlags()
	}
	if cmd.settings, err = config.Load(cmd.flagSet); err != nil {
		return usagef("%w", err)
	}
	if err := cmd.checkFlags(); err != nil {
		return cmd.settings.Explain(err)
	}
	if loss := "accept-data-loss"; cmd.settings.Stored(loss) && cmd.Flag(loss).Value.String() == "true" {
		return cmd.settings.Explain(usagef("--accept-data-loss would also accept every later loss: remove this setting, and give the flag on the command line for one start"))
	}
	for _, sentence := range cmd.settings.Mistyped() {
		cmd.logger.Warn(sentence)
	}
	return nil
}

// attach gives the invocation its streams and its logger.
func (cmd *command) attach() error {
	cmd.stdin = cmd.InOrStdin()
	cmd.stdout = cmd.OutOrStdout()
	cmd.stderr = cmd.ErrOrStderr()
	return cmd.readInherited()
}

// checkFlags checks what many commands have in common.
func (cmd *command) checkFlags() error {
	if err := cmd.attach(); err != nil {
		return err
	}
	cmd.flagSet.VisitAll(func(f *flag) {
		// A list with only "", as from an unset variable of a script, is empty.
		if list, is := f.Value.(pflag.SliceValue); is && slices.Equal(list.GetSlice(), []string{""}) {
			_ = list.Replace(nil) // there is nothing to parse
		}
	})
	in := &cmd.invocation
	if err := errors.Join(refuseDatabaseLog(in), loadAddresses(in), loadClusterAddress(cmd.Context(), in)); err != nil {
		return err
	}
	err := cmp.Or(checkTLS(in), checkExposure(in))
	if err == nil && cmd.check != nil {
		err = cmd.check(in)
	}
	if err != nil || config.Printing(cmd.flagSet) { // required flags may be filled in later
		return err
	}
	return checkNeeded(in)
}

func (cmd *command) execute(_ *cobra.Command, args []string) error {
	if config.Printing(cmd.flagSet) {
		return cmd.settings.Print(cmd.stdout, cmd.path)
	}

	cmd.advise("", cmd.db, cmd.log)
	if err := cmd.settings.Explain(cmd.run(cmd.Context(), &cmd.invocation, args)); err != nil {
		return &rewordedError{cmd.complete(err.Error()), err}
	}
	return nil
}
