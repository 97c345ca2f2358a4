package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/admin"
)

func newClusterForget() *command {
	cmd := newCommand(runClusterForget, &cobra.Command{
		Use:   "forget-server NAME",
		Short: "Forget a server that was removed permanently, so that the status does not report it",
		Long: `Forget a server that was removed permanently. A cluster remembers its servers, and waltz
cluster status reports each one that is not running. A new server replaces one of those
by itself, so you need this command only to reduce the number of servers.

If the server is started again, it is remembered again.`,
		Example: "  waltz cluster forget-server --server 10.0.0.1:7171 server-4",
		Args:    cobra.ExactArgs(1),
	})
	operatorFlags(cmd)
	return cmd
}

func runClusterForget(ctx context.Context, cmd *invocation, args []string) error {
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		if err := o.ForgetServer(ctx, args[0]); err != nil {
			return err
		}
		return printObject(cmd, struct {
			Server string `json:"server"`
			State  string `json:"state"`
		}{args[0], "forgotten"})
	})
}
