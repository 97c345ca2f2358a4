package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicecheck"
	"github.com/waltz-log/waltz/waltz"
)

type serviceVerifyFlags struct{ version int }

func newServiceVerify() *command {
	var flags serviceVerifyFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "verify [NAME]",
		Short: "Look for transactions that a service never applied, and keys that committed twice",
		Long: `Compare the database of a service with the log. The command finds transactions that were
never applied, and idempotency keys that committed twice. It needs no program of the
service, so it compares no rows. Without NAME, it checks all services of the database.

It reads the whole log, and changes nothing. The service can keep running. Many keys need
a temporary file, in $TMPDIR.

  WRONG        a fault; the output says how to repair it
  UNSURE       a count is too low, which may have the harmless cause that the line names
  NOT CHECKED  the log and the database can't tell

The exit code is 1 if something is WRONG, or if the check did not finish. It is also 1 for
UNSURE and NOT CHECKED, unless --skip names that check.`,
		Example: `  waltz service verify --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service verify seats --version 1 --db sqlite://seats.db --log waltz://127.0.0.1:7171`,
		Args: cobra.MaximumNArgs(1),
	})
	dbFlags(cmd)
	logFlags(cmd)
	skipFlag(cmd)
	cmd.Flags().IntVar(&flags.version, "version", 0, "version to check (default: the active one, and the later ones)")
	return cmd
}

func (flags *serviceVerifyFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	var o servicecheck.Options
	if len(args) > 0 {
		o.Service = args[0]
	}
	o.Timeout = cmd.timeout
	o.Version = flags.version
	if err := checkVersion(cmd, o.Version); err != nil {
		return err
	}
	report, err := verifyServices(ctx, cmd, o)
	if err != nil {
		return err
	}
	if cmd.wantsJSON() {
		err = printObject(cmd, report)
	} else {
		printServiceReport(cmd.stdout, report)
	}
	if err == nil && report.Has(servicecheck.Wrong) {
		err = errors.New("the check found something wrong")
	}
	return cmp.Or(err, cmd.skip.Err(report.Incomplete...))
}

func verifyServices(ctx context.Context, cmd *invocation, o servicecheck.Options) (report *servicecheck.Report, _ error) {
	survey, err := findServices(ctx, cmd)
	if err != nil {
		return nil, err
	}
	err = onLog(ctx, cmd, func(c *waltz.Client) (err error) {
		show, stop := statusLine(ctx, cmd.stderr, "reading the high-water marks")
		defer stop()
		o.Progress = show
		report, err = servicecheck.Run(ctx, c, survey, o)
		return err
	})
	if errors.Is(err, servicecheck.ErrNoVersion) {
		err = fmt.Errorf("%w; to see what there is: waltz service status", err)
	}
	return report, err
}

func printServiceReport(w io.Writer, report *servicecheck.Report) {
	labels := map[servicecheck.Level]string{
		servicecheck.Wrong: "WRONG", servicecheck.Unsure: "UNSURE", servicecheck.NotChecked: "NOT CHECKED", servicecheck.Note: "note",
	}
	for _, v := range report.Versions {
		var read int64
		for _, p := range v.Partitions {
			read += p.Transactions
		}
		fmt.Fprintf(w, "%s version %d: read %s in %s\n", oneLine(v.Service), v.Version, counted(int(read), "transaction"), counted(len(v.Partitions), "partition"))
		if !v.Has(servicecheck.Wrong) && !v.Has(servicecheck.Unsure) {
			fmt.Fprintln(w, "  ok           found no gap, and no idempotency key that the service committed twice")
		}
		for _, p := range v.Partitions {
			for _, f := range p.Findings {
				fmt.Fprintf(w, "  %-11s  partition %d: %s\n", labels[f.Level], p.Partition, oneLine(f.Text))
			}
		}
		for _, step := range v.Repair {
			fmt.Fprintf(w, "  %s\n", step)
		}
	}
	for _, text := range report.NotChecked {
		fmt.Fprintf(w, "NOT CHECKED    %s\n", oneLine(text))
	}
	fmt.Fprintln(w, "The rows of the tables were not compared: that needs the service's code.")
}
