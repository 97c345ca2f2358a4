package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

type sinkLintFlags struct {
	strict     bool
	partitions int
	offline    bool
}

func newSinkLint() *command {
	var flags sinkLintFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "lint FILE...",
		Short: "Check sink files, by themselves or with their database",
		Long: `Check sink files. Everything that is wrong is printed, with its position in the file.
The exit code is 1 if a file can't be used, or can give a wrong result that it does not
list under accept. With --strict, it is also 1 if there are warnings.

The command connects to nothing, unless --db is given. Then it also checks whether that
database would accept the sink: its names, its version, the SQL of its derived views, and
tables that you have created, with the user's privileges on them. It finds where the
database's time zone or collation makes a report differ from its SELECT. It changes
nothing.

If the source is captured, it checks the SELECTs with the source and the file's target
even without --db. If the source has no address, it reads its tables from the log.
With --offline, it checks only the keys and the syntax. waltz source check checks
whether the source is set up for capture.`,
		Example: "  waltz sink lint balances.yaml\n  waltz sink lint balances.yaml --db postgres://localhost/reports",
		Args:    cobra.MinimumNArgs(1),
	})
	cmd.Flags().BoolVar(&flags.strict, "strict", false, "treat warnings as errors")
	cmd.Flags().StringVar(&cmd.db, "db", "", "also check this database: sqlite://file, postgres://... or mysql://...")
	cmd.Flags().IntVar(&flags.partitions, "partitions", 1, "number of partitions of the log")
	cmd.Flags().BoolVar(&flags.offline, "offline", false, "connect to nothing, even if the source is captured")
	postgresFlag(cmd)
	cmd.Flags().StringVar(&cmd.log, "log", "", "address of the log, for source.capture (default: the one in the file)")
	tlsFlags(cmd)
	return cmd
}

type lintResult struct {
	Files    int             `json:"files"`
	Mistakes []sinks.Mistake `json:"mistakes"`
	Database []string        `json:"database"` // why the database would not take the sinks, and warnings
}

// linter checks files.
type linter struct {
	cmd     *invocation
	options sinks.Options
	*sinkLintFlags
	out lintResult
}

// lint adds what is wrong with a file, and reports whether it can be used.
func (l *linter) lint(ctx context.Context, file string) (bool, error) {
	if err := checkSinkFile(file); err != nil {
		return false, err
	}
	s, err := sinks.Load(file, l.options)
	if _, is := errors.AsType[sinks.Mistakes](err); err != nil && !is {
		return false, err
	}
	var warnings []string
	var differences []sinks.Mistake
	if err == nil {
		s, warnings, err = l.connect(ctx, s)
	}
	if err == nil && !l.offline && l.options.DB != "" {
		differences, err = s.Differences(ctx)
	}
	found, is := errors.AsType[sinks.Mistakes](err)
	if !is {
		found = slices.Concat(s.Lint(l.partitions), differences)
	}
	l.out.Mistakes = append(l.out.Mistakes, found...)
	if err != nil && !is {
		l.cmd.advise(file, l.cmd.db, l.cmd.log)
		l.out.Database = append(l.out.Database, file+": "+l.cmd.complete(err.Error()))
	}
	for _, text := range warnings {
		l.out.Database = append(l.out.Database, file+": warning: "+text)
	}
	refused := slices.ContainsFunc(found, func(m sinks.Mistake) bool { return !m.Warning })
	return err == nil && !refused && (!l.strict || len(found)+len(warnings) == 0), nil
}

// connect checks a sink with its databases, as far as the flags allow. It returns the sink with all that is
// known about it, also if there is an error.
func (l *linter) connect(ctx context.Context, s *sinks.Sink) (_ *sinks.Sink, warnings []string, _ error) {
	if l.offline || !s.Captured() && l.options.DB == "" {
		return s, nil, nil
	}
	known, err := previewSink(ctx, l.cmd, s)
	if errors.Is(err, sinks.ErrNoDatabase) {
		return s, nil, nil
	}
	if err != nil {
		return s, nil, err
	}
	if err := known.Check(ctx, l.partitions); err != nil {
		return known, nil, err
	}
	warnings, err = known.Rights(ctx)
	return known, warnings, err
}

func (flags *sinkLintFlags) run(ctx context.Context, cmd *invocation, files []string) error {
	l := &linter{cmd: cmd, sinkLintFlags: flags, out: lintResult{Mistakes: []sinks.Mistake{}, Database: []string{}}}
	// WALTZ_DB is no default, because --db asks for more checks.
	l.options = sinks.Options{DB: cmd.db, Log: cmd.log, DefaultLog: sinkDefault(cmd, "log"), Postgres: cmd.postgres}
	err := checkPartitions(flags.partitions, 1)
	if cmd.db != "" {
		err = errors.Join(checkDB(cmd.db), err)
	}
	if err != nil {
		return err
	}
	wrong := 0
	for _, file := range files {
		usable, err := l.lint(ctx, file)
		if err != nil {
			return err
		}
		if !usable {
			wrong++
		}
	}
	out := l.out
	out.Files = len(files)
	if cmd.wantsJSON() {
		if err := printObject(cmd, out); err != nil {
			return err
		}
	} else {
		for _, m := range out.Mistakes {
			fmt.Fprintln(cmd.stdout, m.Show())
		}
		for _, text := range out.Database {
			fmt.Fprintln(cmd.stdout, text)
		}
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %s can't be used", wrong, counted(len(files), "file"))
	}
	if !cmd.wantsJSON() {
		fmt.Fprintf(cmd.stdout, "%s right\n", map[bool]string{true: "the file is", false: "all files are"}[len(files) == 1])
	}
	return nil
}
