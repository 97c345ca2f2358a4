package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

type sinkTestFlags struct{ seed uint64 }

func newSinkTest() *command {
	var flags sinkTestFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "test FILE...",
		Short: "Run the tests in sink files",
		Long: `Run the tests in sink files, on SQLite in a temporary folder. The transactions of each
test are applied one by one, all at once, in random batches, and with a crash before and
after each commit. Each time, the tables must have exactly the expected rows.

With --db, they run on your kind of database. Your tables are not touched, but the user
must be allowed to create a schema (PostgreSQL) or a database (MySQL and MariaDB)
whose name begins with waltz_test_.`,
		Example: "  waltz sink test balances.yaml",
		Args:    cobra.MinimumNArgs(1),
	})
	cmd.Flags().StringVar(&cmd.db, "db", "", "database to run on, in a schema or database that is removed again (default: SQLite)")
	cmd.Flags().Uint64Var(&flags.seed, "seed", 0, "seed of the random batches (default: another one each time)")
	return cmd
}

type testedFile struct {
	File  string             `json:"file"`
	Tests []sinks.TestResult `json:"tests"`
}

func (flags *sinkTestFlags) run(ctx context.Context, cmd *invocation, files []string) error {
	seed := flags.seed
	if seed == 0 {
		seed = rand.Uint64()
	}
	if cmd.db != "" {
		if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
			return err
		}
	}
	var tested []testedFile
	failed, total := 0, 0
	for _, file := range files {
		s, err := loadSink(cmd, file)
		if err != nil {
			return err
		}
		results, err := s.Test(ctx, sinks.TestOptions{Seed: seed, DB: cmd.db})
		if errors.Is(err, sinks.ErrCaptured) {
			return fmt.Errorf("%s: %w", file, err)
		}
		if err != nil {
			return err
		}
		tested = append(tested, testedFile{file, results})
		for _, r := range results {
			total++
			if !r.OK {
				failed++
			}
			if !cmd.wantsJSON() {
				printTest(cmd.stdout, file, r)
			}
		}
	}
	if cmd.wantsJSON() {
		if err := printObject(cmd, struct {
			Seed  uint64       `json:"seed"`
			Files []testedFile `json:"files"`
		}{seed, tested}); err != nil {
			return err
		}
	}
	switch {
	case failed > 0:
		return fmt.Errorf("%d of %s failed", failed, counted(total, "test"))
	case total == 0:
		return fmt.Errorf("there are no tests: add them under the key tests")
	}
	return nil
}

func printTest(stdout io.Writer, file string, r sinks.TestResult) {
	if r.OK {
		fmt.Fprintf(stdout, "ok      %s (applied in %d ways)\n", r.Name, r.Runs)
		return
	}
	fmt.Fprintf(stdout, "FAILED  %s:%d: %s\n        %s\n", file, r.Line, r.Name, strings.ReplaceAll(r.Failure, "\n", "\n        "))
}
