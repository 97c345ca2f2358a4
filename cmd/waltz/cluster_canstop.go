package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/ops/admin"
)

type clusterCanStopFlags struct{ wait bool }

func newClusterCanStop() *command {
	var flags clusterCanStopFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "can-stop NAME...",
		Short: "Tell by the exit code whether a server or a storage node may stop now",
		Long: `Tell whether all partitions would stay available if a server or a storage node stopped
now. The command stops nothing. With several names, it asks about all of them together,
such as the server and the storage node of one machine.

A storage node may stop if each of its partitions keeps a majority of replicas that are
healthy, up to date, and counted by the partition's server. A server may stop if another
one can take its partitions. While ZooKeeper is unreachable, nothing may stop.

The exit code is 0 for yes. It is 1 for no, with the reasons, and also if the answer is
not known. The answer holds for this moment, so stop one process at a time.`,
		Example: `  waltz cluster can-stop --server 10.0.0.1:7171 s2
  waltz cluster can-stop --zk 10.0.0.1:2181 --wait --timeout 10m s2 server-2`,
		Args: cobra.MinimumNArgs(1),
	})
	operatorFlags(cmd)
	cmd.Flags().BoolVar(&flags.wait, "wait", false, "ask again until the answer is yes, or until --timeout is over")
	return cmd
}

// canStopPoll is how often --wait asks.
const canStopPoll = 500 * time.Millisecond

func (flags *clusterCanStopFlags) run(ctx context.Context, cmd *invocation, names []string) error {
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		v, err := admin.CanStop(ctx, o, names)
		if err == nil && flags.wait && !v.CanStop {
			v, err = awaitCanStop(ctx, cmd.stderr, o, v)
		}
		if err != nil {
			return err
		}
		if err := printVerdict(cmd, v); err != nil || v.CanStop {
			return err
		}
		if flags.wait {
			return fmt.Errorf("don't stop %s now: %w", strings.Join(names, " and "), context.Cause(ctx))
		}
		return fmt.Errorf("don't stop %s now", strings.Join(names, " and "))
	})
}

// awaitCanStop asks again after a no. When ctx ends, it returns the last no.
func awaitCanStop(ctx context.Context, stderr io.Writer, o admin.Operator, v admin.Verdict) (admin.Verdict, error) {
	show, stop := statusLine(ctx, stderr, "")
	defer stop()
	for !v.CanStop {
		show("waiting: " + counted(len(v.Reasons), "reason") + " not to stop")
		if retry.Sleep(ctx, canStopPoll) != nil {
			return v, nil
		}
		next, err := admin.CanStop(ctx, o, v.Names)
		if !next.CanStop && outOfTime(ctx) { // the answer may only say that the time was too short
			return v, nil
		}
		if err != nil {
			return v, err
		}
		v = next
	}
	return v, nil
}

func printVerdict(cmd *invocation, v admin.Verdict) (err error) {
	if cmd.wantsJSON() {
		return printObject(cmd, v)
	}
	for _, reason := range v.Reasons {
		fmt.Fprintln(cmd.stdout, reason)
	}
	if v.CanStop {
		_, err = fmt.Fprintln(cmd.stdout, strings.Join(v.Names, " and "), "may stop now")
	}
	return err
}
