package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

func newViewCheck() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Say whether a copy of a view's database fits a log",
		Long: `Say whether the views of a database can continue with a log, such as a copy of a database
with a restored log. The command only reads. It does not bind the database to the log, as
the start of a view does. It also checks the later versions of services (_v2 and so on).

Each partition of each view gets a verdict. The exit code is 0 only if all of them fit.

  fits          it can continue, and BEHIND is the number of transactions that it lacks
  ahead         it has transactions that the log lacks: try an older copy
  other_log     it was made from neither this log nor one from which this log was restored
  trimmed       the log has discarded transactions that it lacks: try a newer copy
  damaged       it has only a part of a batch
  inconsistent  its process has found that the tables don't match their high-water mark

The command compares high-water marks and stamps, and does not read the view's rows.`,
		Example: `  waltz view check --db sqlite:///var/backups/seats.db --log waltz://127.0.0.1:7171
  waltz view check --db postgres://app@localhost/copy --view seats --version 2 --log waltz://127.0.0.1:7171`,
		Args: cobra.NoArgs,
		RunE: runViewCheck,
	}
	dbFlags(cmd)
	logFlags(cmd)
	cmd.Flags().String("view", "", "name of a service, a sink or an applier's view (default: all)")
	cmd.Flags().Int("version", 0, "its version (default: all)")
	return cmd
}

type viewCheck struct {
	Fits       bool             `json:"fits"`
	Partitions []partitionCheck `json:"partitions"`
}

type partitionCheck struct {
	View          string          `json:"view"`
	Version       int             `json:"version"`
	Partition     waltz.Partition `json:"partition"`
	HighWaterMark waltz.ID        `json:"high_water_mark"`
	Verdict       string          `json:"verdict"`
	Behind        *int64          `json:"behind"`           // null unless it fits
	Reason        string          `json:"reason,omitempty"` // why it does not fit
}

func runViewCheck(cmd *cobra.Command, _ []string) error {
	f, err := format(cmd)
	if err != nil {
		return err
	}
	rows, err := rowsToCheck(cmd)
	if err != nil {
		return err
	}
	var out viewCheck
	err = onLog(cmd, func(c *waltz.Client) error {
		for _, row := range rows {
			check, err := checkRow(cmd, c, row)
			if err != nil {
				return err
			}
			out.Partitions = append(out.Partitions, check)
		}
		return nil
	})
	if err != nil {
		return err
	}
	unfit := slices.IndexFunc(out.Partitions, func(p partitionCheck) bool { return p.Behind == nil })
	out.Fits = unfit < 0
	if f == "json" {
		err = printObject(cmd, out)
	} else {
		err = out.print(cmd.OutOrStdout())
	}
	if err == nil && !out.Fits {
		err = fmt.Errorf("the database does not fit the log: %s", out.Partitions[unfit].Reason)
	}
	return err
}

// rowsToCheck returns the high-water marks that the flags select.
func rowsToCheck(cmd *cobra.Command) ([]driver.Row, error) {
	address := cmd.Flag("db").Value.String()
	name := cmd.Flag("view").Value.String()
	version, err := versionFlag(cmd)
	if err == nil {
		err = connectDB(cmd, address)
	}
	if err != nil {
		return nil, err
	}
	rows, err := viewdb.Rows(cmd.Context(), address)
	if err != nil {
		return nil, blameSchema(cmd.Context(), address, err)
	}
	if len(rows) == 0 {
		return nil, errors.New("the database has no view: check that the copy has Waltz's own tables, such as waltz_high_water_marks")
	}
	rows = slices.DeleteFunc(rows, func(r driver.Row) bool {
		return name != "" && r.Name != name || version != 0 && r.Version != version
	})
	if len(rows) == 0 {
		return nil, errors.New("the database has no such view: leave out --view and --version to see what it has")
	}
	return rows, nil
}

// checkRow returns an error only if there is no verdict.
func checkRow(cmd *cobra.Command, c *waltz.Client, row driver.Row) (partitionCheck, error) {
	ctx, cancel := withTimeout(cmd)
	defer cancel()
	out := partitionCheck{View: row.Name, Version: row.Version, Partition: row.Partition, HighWaterMark: row.HighWaterMark}
	result := viewfit.Check(ctx, c, []driver.Row{row})[0]
	out.Verdict = string(result.Verdict)
	switch result.Verdict {
	case viewfit.Unknown:
		return out, result.Err
	case viewfit.Fits:
		out.Behind = &result.Behind
	default:
		out.Reason = result.Err.Error()
	}
	return out, nil
}

func (out *viewCheck) print(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "VIEW\tVERSION\tPARTITION\tTRANSACTIONS\tVERDICT\tBEHIND")
	for _, p := range out.Partitions {
		behind := "-"
		if p.Behind != nil {
			behind = fmt.Sprint(*p.Behind)
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%s\n", oneLine(p.View), p.Version, p.Partition, p.HighWaterMark+1, p.Verdict, behind)
	}
	return w.Flush()
}
