package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
)

func newServiceForget() *command {
	cmd := newCommand(runServiceForget, &cobra.Command{
		Use:   "forget NAME",
		Short: "Stop expecting heartbeats from a service",
		Long: `Delete the heartbeats of a service, so that waltz status no longer misses its instances.
Use it after a rollback to a release before 0.5.0. For a service that has stopped for
good, use waltz service retire instead. Its tables stay. An instance that runs, or starts
later, reports again.`,
		Example: "  waltz service forget seats --db postgres://app@localhost/app",
		Args:    cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	return cmd
}

func runServiceForget(ctx context.Context, cmd *invocation, args []string) error {
	survey, err := findServices(ctx, cmd)
	if err != nil {
		return err
	}
	versions := survey.Of(args[0])
	if len(versions) == 0 {
		return noService(cmd, args[0])
	}
	if err := servicedb.ForgetInstances(ctx, versions); err != nil {
		return err
	}
	return printObject(cmd, struct {
		Forgotten string `json:"forgotten"`
	}{args[0]})
}
