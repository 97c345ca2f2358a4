package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
)

func newSink() *command {
	return newGroup(&cobra.Command{
		Use:   "sink",
		Short: "Build tables and reports from a log, as a YAML file says",
		Long: `Build tables and reports from a log, as a YAML file says. The file
docs/sinks/tutorial.md explains it.

To begin, let init write a file, look at it, and run it:
  waltz sink init --log waltz://127.0.0.1:7171 --db sqlite://reports.db > balances.yaml
  waltz sink test balances.yaml
  waltz sink run balances.yaml`,
		Example: "  waltz sink run balances.yaml",
	},
		newSinkInit(), newSinkLint(), newSinkTest(), newSinkPlan(), newSinkExplain(), newSinkDryRun(), newSinkRun(), newSinkRebuild(), newSinkStatus(), newSinkWait(), newSinkExport(),
		newSinkVerify(), newSinkPromote(), newSinkPause(), newSinkResume(), newSinkDrop(), newSinkSchema(),
	)
}

// sinkFlags are the flags that stand above what a sink file says.
func sinkFlags(cmd *command, log bool) {
	if log {
		cmd.Flags().StringVar(&cmd.log, "log", "", "address of the log (default: the one in the file, or $WALTZ_LOG)")
		tlsFlags(cmd)
	}
	cmd.Flags().StringVar(&cmd.db, "db", "", "address of the database: sqlite://file, postgres://... or mysql://... (default: the one in the file, or $WALTZ_DB)")
}

// postgresFlag is for the commands that connect to a captured database.
func postgresFlag(cmd *command) {
	cmd.Flags().StringVar(&cmd.postgres, "postgres", "", "address of the captured database (default: source.postgres in the file)")
}

// partitionSetFlag is for the commands that apply a log. The others use the set that the database records.
func partitionSetFlag(cmd *command) {
	cmd.Flags().StringVar(&cmd.partitionSet, "partition-set", "", "partitions that this database has, such as 0-3,8 (default: those in the file, or all)")
}

// loadSink loads the file that a command names. Only lint prints warnings.
func loadSink(cmd *invocation, file string) (_ *sinks.Sink, err error) {
	o := sinks.Options{Logger: cmd.logger, Log: cmd.log, DB: cmd.db, Postgres: cmd.postgres, DefaultLog: sinkDefault(cmd, "log")}
	if cmd.name != "test" { // its --db is a server for scratch databases
		o.DefaultDB = sinkDefault(cmd, "db")
	}
	if o.DB != "" {
		if err := checkDB(o.DB); err != nil {
			return nil, err
		}
	}
	if o.Partitions, err = applier.ParsePartitions(cmd.partitionSet); err != nil {
		return nil, usagef("--partition-set: %w", err)
	}
	if err := checkSinkFile(file); err != nil {
		return nil, err
	}
	s, err := readSink(file, o)
	if err == nil {
		err = checkFilledFlags(cmd, file, s, "log", "db", "postgres")
	}
	if err == nil {
		announceSinkVariables(cmd, s)
	}
	if err == nil && slices.Equal(cmd.flagSet.Args(), []string{file}) { // with several files, a message may be about any
		cmd.advise(file, s.DB(), s.Log())
	}
	return s, err
}

// loadBuiltSink is [loadSink] for a command that must not create the database.
func loadBuiltSink(cmd *invocation, file string) (*sinks.Sink, error) {
	s, err := loadSink(cmd, file)
	if err != nil {
		return nil, err
	}
	return s, sinkExists(s)
}

// loadPreview is [loadSink] and [previewSink], for a command that has --partitions.
func loadPreview(ctx context.Context, cmd *invocation, file string, partitions int) (*sinks.Sink, error) {
	s, err := loadSink(cmd, file)
	if err := cmp.Or(err, checkPartitions(partitions, 1)); err != nil {
		return nil, err
	}
	s, err = previewSink(ctx, cmd, s)
	return s, inFile(file, err)
}

// readSink is [sinks.Load] with the file's name in front of its mistakes. The default addresses of o come from
// the environment.
func readSink(file string, o sinks.Options) (*sinks.Sink, error) {
	s, err := sinks.Load(file, o)
	if err != nil {
		return nil, inFile(file, err)
	}
	return s, errors.Join(checkVariable(file, s, "log", o.DefaultLog), checkVariable(file, s, "db", o.DefaultDB))
}

// inFile puts the name of a file in front of its mistakes. It returns other errors as they are.
func inFile(file string, err error) error {
	if wrong, is := errors.AsType[sinks.Mistakes](err); is {
		return fmt.Errorf("%s can't be used:\n%w", file, wrong)
	}
	return err
}

// previewSink is [sinks.Sink.Preview]. It connects to the log only if the source has no address.
func previewSink(ctx context.Context, cmd *invocation, s *sinks.Sink) (*sinks.Sink, error) {
	if !s.Captured() || s.OwnsCapture() || s.Postgres() != "" {
		return s.Preview(ctx, nil)
	}
	c, err := reachSink(ctx, cmd, s)
	if err != nil {
		return nil, fmt.Errorf("read the description of the source from the log, because --postgres is not given: %w", err)
	}
	s, err = s.Preview(ctx, c)
	return s, errors.Join(err, c.Close())
}

// checkSinkFile returns an error if somebody has written an address in place of a file. It may have a
// password, which the error of opening it would print.
func checkSinkFile(file string) error {
	if safeurl.IsAddress(file) {
		return usagef("%q is not a sink file: addresses are given with --log and --db", safeurl.Show(file))
	}
	return nil
}

// sinkExists returns an error if the database of a sink is an SQLite file that does not exist.
func sinkExists(s *sinks.Sink) error {
	if s.Captured() {
		return mustExist(s.DB(), "waltz sink run")
	}
	return mustExist(s.DB(), "waltz sink rebuild")
}
