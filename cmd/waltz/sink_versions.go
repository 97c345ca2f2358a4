package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/ops/sinkfile"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

func newSinkStatus() *command {
	cmd := newCommand(runSinkStatus, &cobra.Command{
		Use:   "status FILE",
		Short: "Print how far the tables of a sink are",
		Long: `Print the versions of a sink in its database, which one is active, and how far each of
them is. If the log answers, the number of transactions that a version lacks is printed,
too. Below the table is a line for each partition that an error has stopped, and for
each materialized view that is broken or being filled.

If the source is PostgreSQL, it prints what the sink is doing, which state of the source
readers see, and how far a copy is. waltz source status shows the lag and the slot.

The findings of waltz status follow. They change the exit code only with --check.`,
		Example: "  waltz sink status balances.yaml",
		Args:    cobra.ExactArgs(1),
	})
	sinkFlags(cmd, true)
	detailFlags(cmd)
	skipFlag(cmd)
	return cmd
}

type sinkStatus struct {
	Sink     string          `json:"sink"`
	Versions []sinks.Version `json:"versions"`
	LogEnds  []waltz.ID      `json:"log_ends"` // the last transaction of each partition; null if the log did not answer
	// Unfit says, by version, why it can't go on with the log.
	Unfit map[int]string `json:"unfit,omitempty"`
	// Source is nil unless the source is captured. Then the log is not asked.
	Source  *sinks.CaptureStatus `json:"source,omitempty"`
	Verdict health.Verdict       `json:"verdict"`
}

func runSinkStatus(ctx context.Context, cmd *invocation, args []string) error {
	s, err := loadBuiltSink(cmd, args[0])
	if err != nil {
		return err
	}
	subject := statusSubject{log: s.Log(), sources: []health.Source{sinkSource(cmd, s, args[0])}, parts: []string{health.PartViews, health.PartCapture}}
	show := showVersions
	if s.Captured() {
		subject.log = "" // its heartbeat has the lag
		show = showCaptured
	}
	return withVerdict(ctx, cmd, subject, func(ctx context.Context, verdict func() health.Verdict) error {
		return show(ctx, cmd, s, verdict)
	})
}

// sinkSource returns a loaded sink for the verdict, whose commands repeat --db and --log.
func sinkSource(cmd *invocation, s *sinks.Sink, file string) health.Source {
	return health.Source{Sink: file, File: sinkfile.File{Loaded: s, Options: sinks.Options{DB: cmd.db, Log: cmd.log}}}
}

func showVersions(ctx context.Context, cmd *invocation, s *sinks.Sink, verdict func() health.Verdict) (err error) {
	out := sinkStatus{Sink: s.Name()}
	if out.Versions, err = s.Versions(ctx); err != nil {
		return err
	}
	if len(out.Versions) == 0 {
		return fmt.Errorf("the database has no sink %s: to create it: waltz sink rebuild", s.Name())
	}
	if s.Log() != "" {
		if err := out.askLog(ctx, cmd, s); err != nil {
			fmt.Fprintf(cmd.stderr, "the log did not answer: %s\n", err)
		}
	}
	out.Verdict = verdict()
	return printResult(cmd, out, func(w io.Writer) error { return printSinkStatus(w, out, cmd.complete) })
}

// askLog fills in where the partitions of the log end, and which versions don't fit it.
func (out *sinkStatus) askLog(ctx context.Context, cmd *invocation, s *sinks.Sink) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c, err := dialSink(ctx, cmd, s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if out.LogEnds, err = logscan.Ends(ctx, c); err != nil {
		return err
	}
	out.Unfit = map[int]string{}
	for _, v := range out.Versions {
		switch err := s.CheckFit(ctx, c, &v); {
		case viewfit.Of(err).Unfit():
			out.Unfit[v.Version] = err.Error()
		case err != nil:
			return err
		}
	}
	return nil
}

func printSinkStatus(stdout io.Writer, out sinkStatus, complete func(string) string) error {
	w := newTable(stdout)
	fmt.Fprintln(w, "VERSION\tREADERS SEE IT\tPARTITION\tTRANSACTIONS\tBEHIND\tDEAD\tSKIPPED")
	for _, v := range out.Versions {
		for _, p := range v.Partitions {
			behind := "?"
			if int(p.Partition) < len(out.LogEnds) && out.Unfit[v.Version] == "" {
				behind = fmt.Sprint(max(0, out.LogEnds[p.Partition]-p.HighWaterMark))
			}
			fmt.Fprintf(w, "%d\t%s\t%d\t%d\t%s\t%d\t%d\n", v.Version, yesNo(v.Shown), p.Partition, p.HighWaterMark+1, behind, p.Dead, p.Skipped)
		}
	}
	for _, v := range out.Versions {
		for _, p := range v.Partitions {
			if p.Stopped {
				fmt.Fprintf(w, "version %d has stopped in partition %d, before transaction %d (%s): %s tries again, and says what helps if it fails\n",
					v.Version, p.Partition, p.HighWaterMark+1, cmp.Or(p.ErrorCode, "no error code"), complete("waltz sink rebuild"))
			}
		}
		if why := out.Unfit[v.Version]; why != "" {
			fmt.Fprintln(w, complete(why))
		}
		if v.Paused {
			fmt.Fprintf(w, "version %d is paused: %s lets it go on\n", v.Version, complete("waltz sink resume"))
		}
		for _, text := range v.Warnings {
			fmt.Fprintln(w, "warning:", text)
		}
		printMaterialized(w, &v)
	}
	return w.Flush()
}

// printMaterialized prints the materialized views of a version that are not ready, and their clock.
func printMaterialized(w io.Writer, v *sinks.Version) {
	for _, view := range v.Materialized {
		switch view.State {
		case sinks.ViewBroken:
			fmt.Fprintf(w, "version %d: view %s is broken since %s (%s): a running sink repairs it when its data or its SQL is corrected\n",
				v.Version, view.Name, view.Since.Format(time.RFC3339), view.Reason)
		case sinks.ViewFilling:
			fmt.Fprintf(w, "version %d: view %s is being filled\n", v.Version, view.Name)
		}
	}
	for _, table := range slices.Sorted(maps.Keys(v.IndexBuilds)) {
		fmt.Fprintf(w, "version %d: an index of table %s is being built (%s)\n", v.Version, table, v.IndexBuilds[table])
	}
	if !v.Clock.IsZero() {
		fmt.Fprintf(w, "version %d: the clock of the materialized views is at %s\n", v.Version, v.Clock.Format(time.RFC3339))
	}
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// sinkStep returns a command that does one thing with a sink.
func sinkStep(use, short, long string, do func(ctx context.Context, s *sinks.Sink) (string, error)) *command {
	run := func(ctx context.Context, cmd *invocation, args []string) error {
		s, err := loadBuiltSink(cmd, args[0])
		if err != nil {
			return err
		}
		if s, err = s.Current(ctx); err != nil {
			return err
		}
		did, err := do(ctx, s)
		if err != nil {
			return err
		}
		if cmd.wantsJSON() {
			return printObject(cmd, struct {
				Sink string `json:"sink"`
				Done string `json:"done"`
			}{s.Name(), did})
		}
		fmt.Fprintln(cmd.stdout, did)
		return nil
	}
	cmd := newCommand(run, &cobra.Command{
		Use: use + " FILE", Short: short, Long: long, Example: "  waltz sink " + use + " balances.yaml",
		Args: cobra.ExactArgs(1),
	})
	sinkFlags(cmd, false)
	return cmd
}

type sinkPromoteFlags struct {
	back            bool
	allowIncomplete bool
}

func newSinkPromote() *command {
	var flags sinkPromoteFlags
	cmd := sinkStep("promote", "Make the version of the file the active one", `Make the version of the file the active one, which readers query. They never see an empty
table, or a mixture of both. The old tables stay, and --back shows them again.

The command fails if the new version lacks transactions that readers can see already, if
it was built with other rules than those of the file, or if a reader's own SQL view
would no longer work. If a reader's long transaction is in the way, it says whose, and
tries again for a minute. Other readers continue meanwhile.`, func(ctx context.Context, s *sinks.Sink) (string, error) {
		if flags.back {
			version, err := s.Back(ctx)
			return fmt.Sprintf("readers see version %d again", version), err
		}
		promote := s.Promote
		if flags.allowIncomplete {
			promote = s.PromoteIncomplete
		}
		err := promote(ctx)
		switch {
		case errors.Is(err, sinks.ErrIncomplete):
			err = fmt.Errorf("%w; --allow-incomplete promotes it as it is", err)
		case errors.Is(err, sinks.ErrBehind):
			err = fmt.Errorf("%w: keep the new version running, or bring it to the end of the log with waltz sink rebuild", err)
		}
		return fmt.Sprintf("readers see version %d", s.Version()), err
	})
	cmd.Flags().BoolVar(&flags.back, "back", false, "make the previous version active again")
	cmd.Flags().BoolVar(&flags.allowIncomplete, "allow-incomplete", false, "accept a version that lacks transactions that readers can see")
	cmd.MarkFlagsMutuallyExclusive("back", "allow-incomplete")
	return cmd
}

// runningPart names what waltz sink run applies for a file.
func runningPart(s *sinks.Sink) string {
	if s.Captured() {
		return "the sink"
	}
	return fmt.Sprintf("version %d", s.Version())
}

func newSinkPause() *command {
	return sinkStep("pause", "Stop applying transactions, in all processes", `Stop applying transactions to the version of the file, in all processes. They keep
running, and notice it within two seconds. Changes of a captured source still enter the
log, which keeps them.`, func(ctx context.Context, s *sinks.Sink) (string, error) {
		return runningPart(s) + " is paused", s.Pause(ctx, true)
	})
}

func newSinkResume() *command {
	return sinkStep("resume", "Continue applying transactions after a pause", `Continue applying transactions after waltz sink pause. No transaction is lost in between.`, func(ctx context.Context, s *sinks.Sink) (string, error) {
		return runningPart(s) + " goes on", s.Pause(ctx, false)
	})
}

type sinkDropFlags struct {
	version int
	all     bool
}

func newSinkDrop() *command {
	var flags sinkDropFlags
	cmd := sinkStep("drop", "Remove the tables of an old version, or all", `Remove the tables of a version that readers don't see, with its dead letters. With --all,
remove everything that the database has of the sink. Stop its processes first: a running
one would fail.`, func(ctx context.Context, s *sinks.Sink) (string, error) {
		if flags.all && s.OwnsCapture() {
			return "the sink is removed; if the source still has its replication slot, that holds WAL until you run waltz source remove", s.DropAll(ctx)
		}
		if flags.all {
			return "the sink is removed", s.DropAll(ctx)
		}
		return fmt.Sprintf("version %d is removed", flags.version), s.Drop(ctx, flags.version)
	})
	cmd.Example = "  waltz sink drop balances.yaml --version 1"
	cmd.Flags().IntVar(&flags.version, "version", 0, "version to remove")
	cmd.Flags().BoolVar(&flags.all, "all", false, "remove all versions, also the one that readers see")
	cmd.MarkFlagsOneRequired("version", "all")
	cmd.MarkFlagsMutuallyExclusive("version", "all")
	return cmd
}
