package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

type sinkRebuildFlags struct {
	options sinks.BuildOptions
	dryRun  bool
}

func newSinkRebuild() *command {
	var flags sinkRebuildFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "rebuild FILE",
		Short: "Build the tables of a sink, while the old ones stay readable",
		Long: `Build the tables of a sink, and exit when they have everything that is in the log.
It also builds the indexes that a killed rebuild has left out.

After you have changed the rules of a file, --replace builds new tables, lets readers see
them when they are complete, and drops the old ones. A waltz sink run of that file
continues with the new tables. To keep the old ones, raise version in the file instead:
  waltz sink rebuild balances.yaml && waltz sink promote balances.yaml

--replace also builds new tables if the old ones can't continue with the log. If they have
transactions that the log has lost, as after a restore, it needs --allow-incomplete.
It applies an earlier start, too. A later ID or time also needs --allow-incomplete.

--force is like --replace, but builds new tables even if nothing has changed. That repairs
the wrong rows that waltz sink verify finds.

--dry-run changes nothing, and takes several files or folders. For each sink, it says
whether a rebuild is needed, what readers and running instances would notice, and the way
back. The exit code is 1 if the same command without --dry-run would be refused.

If the command is stopped, the next one continues from there. It also fills materialized
views that were added or changed, and fails if one of them is broken.

If the source is PostgreSQL, it copies all tables again, and exits when readers see the
result. A running sink does that work, and finishes it even if the command is stopped.
It does not read the file again: after an edit, start waltz sink run again instead.`,
		Example: "  waltz sink rebuild balances.yaml\n  waltz sink rebuild balances.yaml --replace\n  waltz sink rebuild balances.yaml --force\n  waltz sink rebuild reports/ --replace --dry-run",
		Args: func(c *cobra.Command, args []string) error {
			if flags.dryRun {
				return cobra.MinimumNArgs(1)(c, args)
			}
			return cobra.ExactArgs(1)(c, args)
		},
	})
	sinkFlags(cmd, true)
	postgresFlag(cmd)
	partitionSetFlag(cmd)
	cmd.Flags().BoolVar(&flags.options.Refill, "refill", false, "compute all materialized views again from the tables, after a change by hand")
	cmd.Flags().BoolVar(&flags.options.Replace, "replace", false, "if the rules have changed or the tables are inconsistent with the log, build new tables, promote them, and drop the old ones")
	cmd.Flags().BoolVar(&flags.options.Force, "force", false, "like --replace, even if the rules are unchanged and the tables are consistent with the log")
	cmd.Flags().BoolVar(&flags.options.AllowIncomplete, "allow-incomplete", false, "with --replace or --force, accept new tables that lack transactions that readers can see")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "only check, and say what the command would do")
	return cmd
}

func (flags *sinkRebuildFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	o := flags.options
	if o.AllowIncomplete && !o.Replace && !o.Force {
		return usagef("--allow-incomplete needs --replace or --force")
	}
	if flags.dryRun {
		cmd.readsLog = true
		return planRebuilds(ctx, cmd, args, o)
	}
	s, err := loadSink(cmd, args[0])
	if err != nil {
		return err
	}
	if s.Captured() {
		return rebuildCaptured(ctx, cmd, s)
	}

	c, err := reachSink(ctx, cmd, s)
	if err != nil {
		return err
	}
	out, err := rebuild(ctx, cmd, s, c, o)
	if err = errors.Join(err, c.Close()); err != nil {
		return err
	}
	return printObject(cmd, out)
}

type rebuildResult struct {
	Sink         string  `json:"sink"`
	Version      int     `json:"version"`
	Transactions int64   `json:"transactions"`
	Seconds      float64 `json:"seconds"`
}

// rebuild applies everything that is in the log now.
func rebuild(ctx context.Context, cmd *invocation, s *sinks.Sink, c *waltz.Client, o sinks.BuildOptions) (out rebuildResult, err error) {
	start := time.Now()
	o.Applier.Logger = cmd.logger
	o.Progress = func(begin, now, total int64) { showRebuild(cmd.stderr, begin, now, total, time.Since(start)) }
	built, err := s.Build(ctx, c, o)
	if errors.Is(err, sinks.ErrIncomplete) {
		return out, fmt.Errorf("%w; readers still see the old tables, and --allow-incomplete replaces them anyway", err)
	}
	if err != nil {
		return out, err
	}
	if built.Replaced != 0 {
		fmt.Fprintf(cmd.stderr, "readers see the new tables of sink %s\n", s.Name())
	}
	if err := checkUnbroken(ctx, s, built.Version); err != nil {
		return out, err
	}
	if err := printNextSteps(ctx, cmd, s, c, built); err != nil {
		return out, err
	}
	if empty, err := s.Empty(ctx); err == nil && empty && built.Total > 0 {
		cmd.logger.Warn("the tables are empty: if you expected rows, look at kinds, headers, when and start in the file, and at waltz dead list", "sink", s.Name())
	}
	return rebuildResult{s.Name(), built.Version, built.Applied, time.Since(start).Seconds()}, nil
}

// printNextSteps says what a build has left undone, and which command does it.
func printNextSteps(ctx context.Context, cmd *invocation, s *sinks.Sink, c *waltz.Client, built sinks.Built) error {
	flags, err := s.OtherStart(ctx, c)
	switch {
	case err != nil:
		return err
	case flags != "":
		fmt.Fprintf(cmd.stderr, "the tables of sink %s began elsewhere in the log than the file's start. To apply that: %s\n", s.Name(), cmd.complete("waltz sink rebuild "+flags))
	case built.Kept:
		fmt.Fprintf(cmd.stderr, "sink %s keeps its tables, because they have the file's rules and follow this log. Their rows were not compared: if those are wrong, --force builds them again\n", s.Name())
	}

	versions, err := s.Versions(ctx)
	shownBefore := func(v sinks.Version) bool { return v.Shown && v.Precedes(&sinks.Version{Version: built.Version}) }
	if slices.ContainsFunc(versions, shownBefore) {
		fmt.Fprintf(cmd.stderr, "version %d has caught up, but readers don't see it. To switch them to it: %s\n", built.Version, cmd.complete("waltz sink promote"))
	}
	return err
}

// checkUnbroken returns an error for each materialized view of a version that is broken.
func checkUnbroken(ctx context.Context, s *sinks.Sink, version int) error {
	versions, err := s.Versions(ctx)
	for _, v := range versions {
		for _, view := range v.Materialized {
			if v.Version == version && view.State == sinks.ViewBroken {
				err = errors.Join(err, fmt.Errorf("the tables are built, but the view %s is broken (%s): correct its data or its SQL", view.Name, view.Reason))
			}
		}
	}
	return err
}

// showRebuild shows the progress in one line, if somebody is looking.
func showRebuild(w io.Writer, begin, now, total int64, took time.Duration) {
	w, is := terminalOf(w)
	if !is {
		return
	}
	rate := float64(now-begin) / took.Seconds()
	left := "?"
	if rate > 0 {
		left = time.Duration(float64(total-now) / rate * float64(time.Second)).Round(time.Second).String()
	}
	fmt.Fprintf(w, "\r\033[K%d of %d transactions, %.0f a second, %s left", now, total, rate, left)
	if now >= total {
		fmt.Fprintln(w)
	}
}
