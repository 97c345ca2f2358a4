package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

// run executes one command line.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) error {
	root := newRoot()
	if slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		registerCompletions(root)
	}
	root.SetArgs(args)
	root.SetIn(stdin)
	out, errs := &printable{raw: stdout}, &printable{raw: stderr}
	root.SetOut(out)
	root.SetErr(errs)
	cmd, err := root.ExecuteContextC(ctx)
	return cmp.Or(explainVariable(cmd.Flags(), err), out.flush(), errs.flush())
}

// report prints an error on stderr and returns the exit code.
func report(err error, stderr io.Writer) int {
	if err == nil {
		return 0
	}
	fmt.Fprintln(&printable{raw: stderr}, "waltz:", err)
	if usage.Is(err) || errors.Is(err, waltz.ErrAddress) {
		return 2
	}
	return 1
}

func usagef(format string, args ...any) error { return usage.Errorf(format, args...) }

func newRoot() *command {
	root := newGroup(&cobra.Command{
		Use:   "waltz",
		Short: "A replicated write-ahead log for event sourcing, with projections into SQL databases",
		Long: `A replicated write-ahead log for event sourcing, with projections into SQL databases.

The environment variables WALTZ_LOG and WALTZ_DB name the log and the database for a
command that needs one, and has none from a flag or a sink file. Benchmarks ignore them.

Exit codes:
  0   success
  2   an error in the command line or in a configuration file, such as a missing flag or
      a malformed address
  1   every other error, such as a log that does not answer, or a mistake in a sink file

Results go to stdout. With --output json, they are exactly one JSON object. Log output,
progress and errors go to stderr.`,
		Example:       "  waltz dev --dir /var/tmp/waltz --listen 127.0.0.1:7171 --partitions 4\n  waltz log hwm --log waltz://127.0.0.1:7171",
		SilenceUsage:  true,
		SilenceErrors: true,
	})
	root.PersistentFlags().StringP("output", "o", "table", "format of the results: table or json")
	root.PersistentFlags().String("log-level", "", "lowest level of log lines on stderr: debug, info, warn or error (default: warn, and info for run, gateway and log capture)")
	root.SetFlagErrorFunc(flagError)
	completeWith(root, "output", root.formats...)
	completeWith(root, "log-level", "debug", "info", "warn", "error")
	addVersionFlag(root)
	hideSecondDefaults(root.Command)
	addSection(root, "Commands to run a log:", newDev(), newServer(), newStorage(), newGateway())
	addSection(root, "Commands to move data in and out:", newLog(), newSink(), newSource())
	addSection(root, "Commands to operate a log:", newStatus(), newCluster(), newBackup(), newRestore(), newResume(), newCerts(), newToken())
	addSection(root, "Commands to operate services and views:", newService(), newReaction(), newDead(), newView(), newMigrate())
	addSection(root, "Commands to measure and test:", newBench(), newTorture())
	addSection(root, aboutSection, newVersion())
	addDefaultCommands(root)
	finish(root)
	return root
}

const aboutSection = "Commands about this program:"

// addSection adds commands that the help lists under one title.
func addSection(root *command, title string, commands ...*command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	root.add(commands...)
}

// flagError explains a flag that a command does not have, or a wrong value. In a group of
// commands the mistake is the word before the flag.
func flagError(c *cobra.Command, err error) error {
	if c.HasSubCommands() && c.Flags().NArg() > 0 {
		err = unknownCommand(c, c.Flags().Arg(0))
	} else if unknown, is := errors.AsType[*pflag.NotExistError](err); is {
		err = unknownFlag(c, unknown)
	} else if wrong, is := errors.AsType[*pflag.InvalidValueError](err); is {
		f := wrong.GetFlag()
		err = fmt.Errorf("--%s %s", f.Name, config.Wrong(f, wrong.GetValue(), wrong.Unwrap()))
	}
	return usagef("%w; see %s --help", err, c.CommandPath())
}

func unknownCommand(c *cobra.Command, name string) error {
	return fmt.Errorf("unknown command %q%s", safeurl.Show(name), cmp.Or(suggestInGroups(c, name), suggest(c, name)))
}

// suggestInGroups is like [suggest], for a command whose group was left out.
func suggestInGroups(parent *cobra.Command, name string) string {
	var all []string
	for _, group := range parent.Commands() {
		for _, c := range group.Commands() {
			if c.Name() == name && c.IsAvailableCommand() {
				all = append(all, group.Name()+" "+name)
			}
		}
	}
	if len(all) == 0 {
		return ""
	}
	return ": did you mean " + strings.Join(all, " or ") + "?"
}

// unknownFlag returns an error that names the flag without its value. After a single
// dash, pflag takes the value for more flags and would print it, even if it is a
// secret.
func unknownFlag(c *cobra.Command, err *pflag.NotExistError) error {
	name, dashes := err.GetSpecifiedName(), "--"
	if short := err.GetSpecifiedShortnames(); short != "" {
		name, dashes = short, "-"
	}
	name, _, _ = strings.Cut(name, "=")
	if name == "edition" {
		return errors.New("the flag --edition has gone, because the safe behaviour is the only one: delete the flag and its value")
	}
	flags := &cobra.Command{}
	c.Flags().VisitAll(func(f *flag) {
		flags.AddCommand(&cobra.Command{Use: "--" + f.Name, Run: func(*cobra.Command, []string) {}})
	})
	return fmt.Errorf("unknown flag: %s%s%s", dashes, name, suggest(flags, "--"+name))
}

// suggest returns a question that names the commands of a group with a similar name,
// or "" if there are none.
func suggest(group *cobra.Command, name string) string {
	group.SuggestionsMinimumDistance = 2
	if all := group.SuggestionsFor(name); len(all) > 0 {
		return ": did you mean " + strings.Join(all, " or ") + "?"
	}
	return ""
}

// addDefaultCommands adds cobra's own commands, with examples.
func addDefaultCommands(root *command) {
	root.SetHelpCommandGroupID(aboutSection)
	root.SetCompletionCommandGroupID(aboutSection)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "help":
			c.Example = "  waltz help log append"
			root.children = append(root.children, newCommand(nil, c))
		case "completion":
			c.Example = "  source <(waltz completion bash)"
			group := newGroup(c)
			root.children = append(root.children, group)
			for _, shell := range c.Commands() {
				shell.Example = "  waltz completion " + shell.Name()
				group.children = append(group.children, newCommand(nil, shell))
			}
		}
	}
}

// finish completes a command and those below it, once the tree is whole.
func finish(cmd *command) {
	cmd.name = cmd.Name()
	cmd.path = cmd.CommandPath()
	cmd.readsLog = slices.Contains(logReaders, strings.TrimPrefix(cmd.path, "waltz "))
	cmd.flagSet = cmd.Flags()
	for _, c := range cmd.children {
		finish(c)
	}
	if args := cmd.Args; args != nil {
		cmd.Args = func(c *cobra.Command, a []string) error {
			if err := args(c, a); err != nil && !config.Printing(c.Flags()) {
				text := err.Error()
				if _, wanted, named := strings.Cut(c.Use, " "); named && strings.Contains(text, "arg(s)") { // cobra only counts them
					text = fmt.Sprintf("want the arguments %s, but got %d", wanted, len(a))
				}
				for _, arg := range a { // it may be an address with a password, if its flag was forgotten
					text = strings.ReplaceAll(text, strconv.Quote(arg), strconv.Quote(safeurl.Show(arg)))
				}
				return usagef("%s; see %s --help", text, c.CommandPath())
			}
			return nil
		}
	}
	mentionVariables(cmd)
}

const needed = "waltz_needed"

// need marks flags as required.
func need(cmd *command, flags ...string) {
	for _, name := range flags {
		cmd.Flags().Lookup(name).Usage += " (required)"
		annotate(cmd.Flags(), name, needed)
	}
}

func checkNeeded(cmd *invocation) error {
	var missing, variables []string
	cmd.flagSet.VisitAll(func(f *flag) {
		if !annotated(f, needed) || f.Changed && f.Value.String() != "" {
			return
		}
		missing = append(missing, "--"+f.Name)
		if !f.Changed && takesVariable(cmd, f.Name) {
			variables = append(variables, config.Variable(f.Name))
		}
	})
	if len(missing) == 0 {
		return nil
	}
	hint := ""
	if len(variables) > 0 {
		hint = ", or set " + strings.Join(variables, " and ")
	}
	return usagef("%s needs %s; see %[1]s --help%[3]s", cmd.path, strings.Join(missing, " and "), hint)
}

func completeWith(cmd *command, flag string, values ...string) {
	cmd.completions[flag] = cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
}

// registerCompletions is called only for a shell's request, because cobra then keeps the commands until the process ends.
func registerCompletions(cmd *command) {
	for flag, complete := range cmd.completions {
		_ = cmd.RegisterFlagCompletionFunc(flag, complete) // it fails only if the flag does not exist
	}
	for _, child := range cmd.children {
		registerCompletions(child)
	}
}
