package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

func newSinkLint() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lint FILE...",
		Short: "Check sink files, by themselves or with their database",
		Long: `Check sink files. Everything that is wrong is printed, with its position in the file.
The exit code is 1 if a file can't be used, and with --strict also if there are warnings.

The command connects to nothing, unless --db is given. Then it also checks whether that
database would accept the sink: its names, its version, the SQL of its derived views, and
tables that you have created, with the user's privileges on them. It changes nothing.`,
		Example: "  waltz sink lint balances.yaml\n  waltz sink lint balances.yaml --db postgres://localhost/reports",
		Args:    cobra.MinimumNArgs(1),
		RunE:    runSinkLint,
	}
	cmd.Flags().Bool("strict", false, "treat warnings as errors")
	cmd.Flags().String("db", "", "also check this database: sqlite:///abs/file, postgres://... or mysql://...")
	cmd.Flags().Int("partitions", 1, "number of partitions of the log, for --db")
	return cmd
}

type lintResult struct {
	Files    int             `json:"files"`
	Mistakes []sinks.Mistake `json:"mistakes"`
	Database []string        `json:"database"` // why the database would not take the sinks, and warnings
}

// checkDatabase adds what is wrong with the database of a sink, and reports whether the sink can use it.
func (out *lintResult) checkDatabase(ctx context.Context, file string, s *sinks.Sink, partitions int, strict bool) bool {
	var warnings []string
	err := s.Check(ctx, partitions)
	if err == nil {
		warnings, err = s.Rights(ctx)
	}
	if err != nil {
		out.Database = append(out.Database, file+": "+err.Error())
		return false
	}
	for _, text := range warnings {
		out.Database = append(out.Database, file+": warning: "+text)
	}
	return !strict || len(warnings) == 0
}

func runSinkLint(cmd *cobra.Command, files []string) error {
	strict, err := cmd.Flags().GetBool("strict")
	if err != nil {
		return err
	}
	partitions, err := cmd.Flags().GetInt("partitions")
	if err != nil {
		return err
	}
	db := cmd.Flag("db").Value.String()
	if db != "" {
		err = checkDB(db)
	}
	if err := errors.Join(err, checkPartitions(partitions, 1)); err != nil {
		return err
	}
	out, wrong := lintResult{Files: len(files), Mistakes: []sinks.Mistake{}, Database: []string{}}, 0
	for _, file := range files {
		if err := checkSinkFile(file); err != nil {
			return err
		}
		s, err := sinks.Load(file, sinks.Options{DB: db})
		found, is := errors.AsType[sinks.Mistakes](err)
		switch {
		case is:
			wrong++
		case err != nil:
			return err
		default:
			found = s.Warnings()
			fits := db == "" || out.checkDatabase(cmd.Context(), file, s, partitions, strict)
			if !fits || strict && len(found) > 0 {
				wrong++
			}
		}
		out.Mistakes = append(out.Mistakes, found...)
	}
	f, err := format(cmd)
	if err != nil {
		return err
	}
	if f == "json" {
		if err := printObject(cmd, out); err != nil {
			return err
		}
	} else {
		for _, m := range out.Mistakes {
			fmt.Fprintln(cmd.OutOrStdout(), m.Show())
		}
		for _, text := range out.Database {
			fmt.Fprintln(cmd.OutOrStdout(), text)
		}
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %s can't be used", wrong, counted(len(files), "file"))
	}
	if f != "json" {
		fmt.Fprintf(cmd.OutOrStdout(), "%s right\n", map[bool]string{true: "the file is", false: "all files are"}[len(files) == 1])
	}
	return nil
}
