package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// failingJSON sums up the failing tasks of a reaction. Position, time and error are those of the last failure.
type failingJSON struct {
	Service       string          `json:"service"`
	Reaction      string          `json:"reaction"`
	Tasks         int             `json:"tasks"`
	Partition     waltz.Partition `json:"partition"`
	TransactionID waltz.ID        `json:"transaction_id"`
	FailedAt      time.Time       `json:"failed_at"`
	Error         string          `json:"error"`
}

// failing returns the reactions with failing tasks. It only warns of an error, because the list of
// dead-lettered tasks needs no access to the table of errors.
func (t *tasks) failing(cmd *cobra.Command) []failingJSON {
	all := []failingJSON{}
	for _, service := range slices.Sorted(maps.Keys(t.logs)) {
		found, err := t.failingOf(cmd.Context(), service)
		if err != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "the failing tasks of %s are not known: %v\n", service, err)
		}
		for _, f := range found {
			all = append(all, failingJSON{service, f.Last.Reaction, f.Tasks, f.Last.Partition, f.Last.ID, f.Failure.At, f.Failure.Error})
		}
	}
	return all
}

func (t *tasks) failingOf(ctx context.Context, service string) ([]backlog.Failing, error) {
	if exists, err := t.versions[service][0].Catalog().Exists(ctx, viewstate.FailuresTable); err != nil || !exists {
		return nil, err
	}
	var versions []*reaction.Index
	for _, db := range t.versions[service] {
		x, err := reaction.OpenIndex(ctx, sqltable.Standard(db.Pool), db.Dialect, service)
		if err != nil {
			return nil, err
		}
		versions = append(versions, x)
	}
	return backlog.FindFailing(ctx, versions, t.selects)
}

func printFailing(out io.Writer, all []failingJSON) error {
	if len(all) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SERVICE\tREACTION\tFAILING TASKS\tLAST FAILURE\tERROR")
	for _, f := range all {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", f.Service, f.Reaction, f.Tasks, f.FailedAt.Format(time.RFC3339), oneLine(f.Error))
	}
	fmt.Fprint(w, "The service tries these again by itself, and sets them aside after their last attempt.\n\n")
	return w.Flush()
}
