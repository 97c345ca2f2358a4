package main

import (
	"context"
	goflag "flag"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/taskcmd"
	"github.com/waltz-log/waltz/waltz"
)

func newReaction() *command {
	return newGroup(&cobra.Command{
		Use:   "reaction",
		Short: "List, pause, retry and discard effects, timers and follow-ups that keep failing",
		Long: `A reaction is what a service does after a commit: an effect, a timer or a follow-up. It
has a task for each transaction that causes it. For a timer in a column, an instant of a
schedule and a row of a fan-out, that is a record which says that it is due. A task that
keeps failing is dead-lettered, and waits until an operator retries or discards it. Other
tasks continue.

A task can have a subject, such as a customer: see ReactionOptions.Subject. For a timer
in a column and a row of a fan-out, the default is the key of the row.

The commands also find the later versions of a service, and read the one that has the most
transactions. If the versions follow different logs, as after a restore, only those count
that follow --log, or without it the log of the highest version.`,
		Example: "  waltz reaction list --db postgres://app@localhost/app",
	}, xslices.Map(taskcmd.Commands(), newReactionCommand)...)
}

func newReactionCommand(about taskcmd.Command) *command {
	help := &cobra.Command{Use: about.Name, Short: about.Short, Long: about.Long, Example: about.Example, Args: cobra.NoArgs}
	var own goflag.FlagSet
	call := about.Bind(&own)
	help.Flags().AddGoFlagSet(&own)
	cmd := newCommand(func(ctx context.Context, cmd *invocation, _ []string) error { return runReaction(ctx, cmd, call) }, help)

	dbFlags(cmd)
	optionalLogFlags(cmd)
	need(cmd, about.Required...)
	if !about.ReadOnly {
		need(cmd, "log")
	}
	return cmd
}

func runReaction(ctx context.Context, cmd *invocation, call *taskcmd.Call) error {
	if open, _ := cmd.flagSet.GetBool("open"); open || cmd.given("subject") {
		if err := loadAddress(cmd, "log"); err != nil {
			return err
		}
	}

	letters := func(ctx context.Context) (*servicedb.Letters, error) { return openLetters(ctx, cmd) }
	return call.Run(ctx, taskcmd.Host{Program: cmd.program(), Letters: letters, Given: cmd.given})
}

// program connects a command that package app has, too, to this invocation.
func (cmd *invocation) program() taskcmd.Program {
	p := taskcmd.Program{Limit: cmd.withTimeout, Stdout: cmd.stdout, Stderr: cmd.stderr, JSON: cmd.wantsJSON(), Complete: cmd.complete}
	p.Progress = func(ctx context.Context, first string) (func(string), func()) {
		return statusLine(ctx, cmd.stderr, first)
	}
	if cmd.log != "" {
		p.Dial = func(ctx context.Context) (*waltz.Client, error) { return dial(ctx, cmd) }
	}
	return p
}
