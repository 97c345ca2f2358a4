package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/sinks"
)

type sinkExportFlags struct {
	table       string
	spreadsheet bool
}

func newSinkExport() *command {
	var flags sinkExportFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "export FILE",
		Short: "Print the rows of a table",
		Long: `Print the rows of a table, in the order of its key: as CSV with a header, or as one JSON
object. Dates are written as 2026-03-01, and times in UTC. In CSV, null is an empty field,
and the empty string is "". In JSON, all values are strings, so numbers stay exact.

CSV has every string exactly, unless it goes to a terminal. A spreadsheet would run a
string such as =1+1 as a formula, so the command warns of those. With --spreadsheet, they
get an apostrophe in front, and so do digits that a spreadsheet would change: 01067, or
more than 15. Control characters are escaped, and the file begins with a byte order mark.`,
		Example: `  waltz sink export balances.yaml --table account_balance --output csv > balances.csv
  waltz sink export balances.yaml --spreadsheet > for-excel.csv`,
		Args: cobra.ExactArgs(1),
	})
	sinkFlags(cmd, false)
	cmd.Flags().StringVar(&flags.table, "table", "", "table or SQL view of the file (default: the only one)")
	cmd.Flags().StringP("output", "o", "csv", "format of the rows: csv or json") // in place of the common flag
	cmd.Flags().BoolVar(&flags.spreadsheet, "spreadsheet", false, "write CSV for a spreadsheet, in which a string such as =1+1 stays text")
	cmd.formats = []string{"csv", "json"}
	completeWith(cmd, "output", cmd.formats...)
	cmd.completions["table"] = cmd.completeTables
	return cmd
}

// completeTables offers the tables and views of the file on the command line.
func (cmd *command) completeTables(_ *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	if len(args) > 0 && cmd.attach() == nil {
		if s, err := loadSink(&cmd.invocation, args[0]); err == nil {
			names = append(s.Tables(), s.Derived()...)
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func (flags *sinkExportFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	if flags.spreadsheet && cmd.output != "csv" {
		return usagef("--spreadsheet writes CSV: leave out --output %s", cmd.output)
	}
	s, err := loadBuiltSink(cmd, args[0])
	if err != nil {
		return err
	}
	table := flags.table
	all := s.Tables()
	if s.Captured() {
		all = s.Derived()
	}
	if table == "" {
		if len(all) > 1 {
			return usagef("the file has several tables: add --table with one of %s", strings.Join(all, ", "))
		}
		table = all[0]
	}
	if cmd.wantsJSON() {
		return exportJSON(ctx, cmd.stdout, s, table)
	}
	return exportCSV(ctx, cmd, s, table, flags.spreadsheet)
}

func exportJSON(ctx context.Context, out io.Writer, s *sinks.Sink, table string) error {
	between := ""
	var columns []string
	header := func(names []string) error {
		columns = names
		_, err := fmt.Fprintf(out, `{"table":%q,"rows":[`, table)
		return err
	}
	err := s.Each(ctx, table, header, func(row []sinks.Cell) error {
		values := make(map[string]*string, len(row))
		for i, c := range row {
			if values[columns[i]] = nil; !c.Null {
				values[columns[i]] = &c.Text
			}
		}
		line, err := json.Marshal(values)
		if err == nil {
			_, err = fmt.Fprintf(out, "%s\n%s", between, line)
		}
		between = ","
		return err
	})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, "]}")
	return err
}
