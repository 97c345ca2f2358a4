package main

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

func newReactionRetry() *cobra.Command {
	return askingCommand(reaction.Retry, &cobra.Command{
		Use:   "retry",
		Short: "Ask the service for one more attempt at dead-lettered tasks",
		Long: `Ask the service for one more attempt at dead-lettered tasks. An effect gets the same
idempotency key as before. A task that fails again is dead-lettered again.

The request goes through the log. If no instance of the service runs, the next one that
starts answers it. The command waits for the result, and fails if a task is left.`,
		Example: `  waltz reaction retry --db postgres://app@localhost/app --log waltz://127.0.0.1:7171 --all
  waltz reaction retry --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction charge --partition 0 --id 4711`,
	})
}

func newReactionDiscard() *cobra.Command {
	return askingCommand(reaction.Discard, &cobra.Command{
		Use:   "discard",
		Short: "Discard dead-lettered tasks",
		Long: `Discard dead-lettered tasks. The log records that as their outcome, so they never run
again, and this can't be undone. Find out first what the provider has done: an attempt
whose answer was lost may have had its effect.

The request goes through the log. If no instance of the service runs, the next one that
starts answers it. The command waits for the result, and fails if a task is left.`,
		Example: `  waltz reaction discard --db sqlite:///var/tmp/shop.db --log waltz://127.0.0.1:7171 --reaction mail --partition 0 --id 4711`,
	})
}

func askingCommand(step reaction.Step, cmd *cobra.Command) *cobra.Command {
	cmd.Args, cmd.RunE = cobra.NoArgs, func(cmd *cobra.Command, _ []string) error { return runAsking(cmd, step) }
	taskFlags(cmd)
	logFlags(cmd)
	f := cmd.Flags()
	f.Int64("id", -1, "ID of the cause")
	f.Bool("all", false, "all tasks that the other flags select")
	f.Duration("wait", time.Minute, "how long to wait for the next result; 0 only asks")
	return cmd
}

type askedResult struct {
	Asked   int `json:"asked"`
	Done    int `json:"done"`
	Failed  int `json:"failed"`
	Waiting int `json:"waiting"`
}

// asked is the request for one lane.
type asked struct {
	reaction.Range
	id waltz.ID
}

func runAsking(cmd *cobra.Command, step reaction.Step) error {
	id, err := letterID(cmd)
	if err != nil {
		return err
	}
	all, _ := cmd.Flags().GetBool("all")
	wait, _ := cmd.Flags().GetDuration("wait")
	switch {
	case all == (id >= 0):
		return usagef("want either --id or --all; to see the tasks: waltz reaction list%s", sameFlag(cmd, "db"))
	case wait < 0:
		return usagef("--wait %s: want 0 or more", wait)
	}
	return onTasks(cmd, func(t *tasks) error {
		var result askedResult
		lanes := map[reaction.Lane]*asked{}
		t.id = waltz.ID(id)
		err := t.each(cmd.Context(), func(l reaction.Listed) bool {
			if result.Asked++; lanes[l.Lane] == nil {
				lanes[l.Lane] = &asked{Range: reaction.Range{First: l.ID}}
			}
			lanes[l.Lane].Last = l.ID
			return true
		})
		switch {
		case err != nil:
			return err
		case !all && result.Asked == 0:
			return fmt.Errorf("no task of transaction %d is set aside; to see those that are: waltz reaction list%s", id, sameFlag(cmd, "db"))
		case !all && result.Asked > 1:
			return usagef("--id %d names %d tasks: choose one with --service, --reaction and --partition", id, result.Asked)
		}
		if err := onLog(cmd, func(c *waltz.Client) error { return t.ask(cmd, c, step, lanes) }); err != nil {
			return err
		}
		if result.Waiting = result.Asked; wait == 0 {
			return printObject(cmd, result)
		}
		return t.await(cmd, lanes, result, wait)
	})
}

func (t *tasks) ask(cmd *cobra.Command, c *waltz.Client, step reaction.Step, lanes map[reaction.Lane]*asked) error {
	stable := map[reaction.Lane]bool{}
	for l := range lanes {
		ctx, cancel := withTimeout(cmd)
		_, claim, err := t.lastClaim(ctx, c, l)
		cancel()
		if err != nil {
			return err
		}
		stable[l] = claim.Stable != nil || claim.Partial()
	}
	for l, a := range lanes {
		record := reaction.Record{Step: step, Service: l.Service, Reaction: l.Reaction, Range: &a.Range, Stable: stable[l]}
		ctx, cancel := withTimeout(cmd)
		end, err := c.HighWaterMark(ctx, l.Partition)
		if err == nil {
			a.id, err = c.Append(ctx, l.Partition, waltz.Transaction{Header: reaction.Header, Data: record.Data(), Key: l.AskKey(time.Now()), Unseen: end + 1})
		}
		if cancel(); err != nil {
			return fmt.Errorf("ask for the tasks of %s in partition %d: %w", l.Reaction, l.Partition, err)
		}
	}
	return nil
}

// await prints the result when no task waits any more, or when none has ended for some time.
func (t *tasks) await(cmd *cobra.Command, lanes map[reaction.Lane]*asked, r askedResult, most time.Duration) error {
	var waiting atomic.Int64
	waiting.Store(int64(r.Waiting))
	stop := progress(cmd.Context(), cmd.ErrOrStderr(), func() string { return fmt.Sprintf("waiting for the service: %d tasks are left", waiting.Load()) })
	tick := time.NewTicker(waitEvery)
	defer tick.Stop()
	var err error
	for moved := time.Now(); err == nil && r.Waiting > 0 && time.Since(moved) < most; {
		select {
		case <-tick.C:
		case <-cmd.Context().Done():
		}
		r.Waiting, r.Failed = 0, 0
		err = t.each(cmd.Context(), func(l reaction.Listed) bool {
			switch a := lanes[l.Lane]; {
			case a == nil || l.ID < a.First || l.ID > a.Last:
			case l.Record < a.id:
				r.Waiting++
			case l.Round > 0: // otherwise it was set aside only now
				r.Failed++
			}
			return true
		})
		if waiting.Swap(int64(r.Waiting)) != int64(r.Waiting) {
			moved = time.Now()
		}
	}
	if stop(); err != nil {
		return err
	}
	r.Done = max(0, r.Asked-r.Failed-r.Waiting)
	switch err := printObject(cmd, r); {
	case err != nil:
		return err
	case r.Waiting > 0:
		return fmt.Errorf("%d of %d tasks have no result after --wait %s: the request stays in the log; check that an instance with this reaction runs on this database", r.Waiting, r.Asked, most)
	case r.Failed > 0:
		return fmt.Errorf("%d of %d tasks have failed again; to see why: waltz reaction list%s", r.Failed, r.Asked, sameFlag(cmd, "db"))
	}
	return nil
}
