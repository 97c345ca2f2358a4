package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/ops/admin"
)

type clusterRebalanceFlags struct {
	options admin.Rebalance
	wait    bool
}

func newClusterRebalance() *command {
	var flags clusterRebalanceFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "rebalance",
		Short: "Spread replicas over failure domains and storage nodes, evenly, with few moves",
		Long: `Spread the replicas evenly over failure domains and storage nodes, with as few moves as
possible, and empty the storage nodes that are draining. The command prints the plan and
begins with --at-once partitions. Each step keeps a majority of a partition's replicas.

With --wait, it runs until nothing is left to do. It fails if you have to do something
about a new replica first, such as reset it. Without --wait, run it again to continue.`,
		Example: `  waltz cluster rebalance --server 10.0.0.1:7171 --dry-run
  waltz cluster rebalance --server 10.0.0.1:7171 --wait --timeout 2h
  waltz cluster rebalance --server 10.0.0.1:7171 --replicas 5 --wait`,
		Args: cobra.NoArgs,
	})
	operatorFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&flags.options.DryRun, "dry-run", false, "print the plan only")
	f.BoolVar(&flags.wait, "wait", false, "wait until nothing is left to do")
	f.IntVar(&flags.options.Replicas, "replicas", 0, "number of replicas of each partition from now on (default: as many as now)")
	f.IntVar(&flags.options.AtOnce, "at-once", 4, "number of partitions that change at a time")
	return cmd
}

// rebalanced is what rebalance prints.
type rebalanced struct {
	Changes  []admin.Change `json:"changes"`
	UnderWay int            `json:"under_way"`
	Done     bool           `json:"done"`
}

const (
	// rebalancePoll is the time between two looks of a rebalance that waits.
	rebalancePoll = 200 * time.Millisecond
	// stuckPolls says that only every tenth look also asks the storages about all
	// partitions, because that is more expensive.
	stuckPolls = 10
)

func (flags *clusterRebalanceFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	r := flags.options
	if r.AtOnce < 1 {
		return usagef("--at-once %d: want 1 or more", r.AtOnce)
	}
	if r.DryRun && flags.wait {
		return usagef("--dry-run changes nothing, so there is nothing to --wait for: leave one of them out")
	}
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		first, err := o.Rebalance(ctx, r)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(first.Changes, admin.Change.Weakens) {
			fmt.Fprintln(cmd.stderr, "warning:", admin.FewReplicas)
		}
		done := first.Done()
		if flags.wait {
			if err := goOn(ctx, o, r, first, operatorArgs(cmd)+sameTLS(cmd)); err != nil {
				return err
			}
			done = true
		}
		return printPlan(cmd, first, done)
	})
}

// goOn takes the steps of a rebalance, one after the other, until it is complete. plan is that of the first step.
func goOn(ctx context.Context, o admin.Operator, r admin.Rebalance, plan admin.Plan, args string) error {
	var seen admin.Status
	for polls := 1; ; polls++ {
		now, err := o.Rebalance(ctx, r)
		if err == nil && now.Done() {
			return nil
		}
		if err == nil {
			plan = now
		}
		if err == nil && polls%stuckPolls == 0 {
			var s admin.Status
			if s, err = o.Status(ctx, nil); err == nil {
				seen = s
			}
		}
		if unfit := stuck(seen); unfit != nil {
			return unfit
		}
		if err != nil && !outOfTime(ctx) {
			return err
		}
		if ctx.Err() != nil || retry.Sleep(ctx, rebalancePoll) != nil {
			return left(ctx, plan, seen, args)
		}
	}
}

// left returns the error for a rebalance that was not finished in time. It says what is
// left to do, and what the rebalance waits for.
func left(ctx context.Context, plan admin.Plan, seen admin.Status, args string) error {
	what := fmt.Sprintf("%s changing and %s left to do; to go on, run the command again", counted(plan.UnderWay, "partition"), counted(len(plan.Changes), "change"))
	for _, p := range seen.States {
		if why := waitsFor(p, args); why != "" {
			what += fmt.Sprintf("; partition %d %s", p.Partition, why)
		}
	}
	return fmt.Errorf("%w: %s", context.Cause(ctx), what)
}

// stuck returns an error that names the new replicas that can't take part until somebody
// does something about them.
func stuck(s admin.Status) error {
	var all []error
	for _, p := range s.States {
		for _, r := range p.Replicas {
			if r.Unfit && r.Role == admin.RoleNewcomer {
				all = append(all, fmt.Errorf("partition %d can't have a replica on storage %s: %s", p.Partition, r.Storage, r.Problem))
			}
		}
	}
	return errors.Join(all...)
}

func printPlan(cmd *invocation, p admin.Plan, done bool) error {
	if done { // the plan is from before
		p.UnderWay = 0
		for i := range p.Changes {
			p.Changes[i].State = "done"
		}
	}
	if cmd.wantsJSON() {
		return printObject(cmd, rebalanced{p.Changes, p.UnderWay, done})
	}
	w := newTable(cmd.stdout)
	fmt.Fprintln(w, "partition\tfrom\tto\tfirst_step\tstate")
	for _, c := range p.Changes {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", c.Partition, names(c.From), names(c.To), names(c.Next), c.State)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(cmd.stdout, "%s, %s changing now, done: %t\n", counted(len(p.Changes), "change"), counted(p.UnderWay, "partition"), done)
	return nil
}
