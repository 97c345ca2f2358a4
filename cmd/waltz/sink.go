package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/sinks"
)

func newSink() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sink",
		Short: "Build materialized views (projections) from a log, as a YAML file says",
		Long: `Build materialized views (projections) from a log, as a YAML file says. The file
docs/sinks/tutorial.md explains it.

To begin, let init write a file, look at it, and run it:
  waltz sink init --log waltz://127.0.0.1:7171 --db sqlite://reports.db > balances.yaml
  waltz sink test balances.yaml
  waltz sink run balances.yaml`,
		Example: "  waltz sink run balances.yaml",
	}
	asGroup(cmd)
	cmd.AddCommand(
		newSinkInit(), newSinkLint(), newSinkTest(), newSinkPlan(), newSinkExplain(), newSinkDryRun(), newSinkRun(), newSinkRebuild(), newSinkStatus(), newSinkWait(), newSinkExport(),
		newSinkVerify(), newSinkPromote(), newSinkPause(), newSinkResume(), newSinkDrop(), newSinkSchema(),
	)
	return cmd
}

// sinkFlags are the flags that stand above what a sink file says.
func sinkFlags(cmd *cobra.Command, log bool) {
	if log {
		cmd.Flags().String("log", "", "address of the log (default: the one in the file, or $WALTZ_LOG)")
		tlsFlags(cmd)
	}
	cmd.Flags().String("db", "", "address of the database: sqlite://file, postgres://... or mysql://... (default: the one in the file, or $WALTZ_DB)")
}

// postgresFlag is for the commands that connect to a captured database.
func postgresFlag(cmd *cobra.Command) {
	cmd.Flags().String("postgres", "", "address of the captured database (default: source.postgres in the file)")
}

// partitionSetFlag is for the commands that apply a log. The others use the set that the database records.
func partitionSetFlag(cmd *cobra.Command) {
	cmd.Flags().String("partition-set", "", "partitions that this database has, such as 0-3,8 (default: those in the file, or all)")
}

// loadSink loads the file that a command names. Only lint prints warnings.
func loadSink(cmd *cobra.Command, file string) (*sinks.Sink, error) {
	log, err := logger(cmd)
	if err != nil {
		return nil, err
	}
	o := sinks.Options{Logger: log, DefaultLog: sinkDefault(cmd, "log")}
	if cmd.Name() != "test" { // its --db is a server for scratch databases
		o.DefaultDB = sinkDefault(cmd, "db")
	}
	if f := cmd.Flag("log"); f != nil {
		o.Log = f.Value.String()
	}
	if f := cmd.Flag("db"); f != nil {
		if o.DB = f.Value.String(); o.DB != "" {
			if err := checkDB(o.DB); err != nil {
				return nil, err
			}
		}
	}
	if f := cmd.Flag("postgres"); f != nil {
		o.Postgres = f.Value.String()
	}
	if f := cmd.Flag("partition-set"); f != nil {
		if o.Partitions, err = applier.ParsePartitions(f.Value.String()); err != nil {
			return nil, usagef("--partition-set: %w", err)
		}
	}
	if err := checkSinkFile(file); err != nil {
		return nil, err
	}
	s, err := readSink(file, o)
	if err == nil {
		explainSinkVariables(cmd, file, s)
	}
	return s, err
}

// readSink is [sinks.Load] with the file's name in front of its mistakes.
func readSink(file string, o sinks.Options) (*sinks.Sink, error) {
	s, err := sinks.Load(file, o)
	if err != nil {
		return nil, inFile(file, err)
	}
	return s, nil
}

// inFile puts the name of a file in front of its mistakes. It returns other errors as they are.
func inFile(file string, err error) error {
	if wrong, is := errors.AsType[sinks.Mistakes](err); is {
		return fmt.Errorf("%s can't be used:\n%w", file, wrong)
	}
	return err
}

// previewSink is [sinks.Sink.Preview]. It connects to the log only if the source has no address.
func previewSink(cmd *cobra.Command, s *sinks.Sink) (*sinks.Sink, error) {
	if !s.Captured() || s.OwnsCapture() || s.Postgres() != "" {
		return s.Preview(cmd.Context(), nil)
	}
	c, err := reachSink(cmd, s)
	if err != nil {
		return nil, fmt.Errorf("read the description of the source from the log, because --postgres is not given: %w", err)
	}
	s, err = s.Preview(cmd.Context(), c)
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
