package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/waltz"
)

type serviceFenceFlags struct {
	to      int
	without []string
}

func newServiceFence() *command {
	var flags serviceFenceFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "fence NAME",
		Short: "Print which release of a service may decide, or roll that back",
		Long: `Print the number of a service's fence in each partition. Only instances with that
Options.Fence decide and run reactions. A release raises the fence itself.

With --to, move the fence to a number that it has had before. 0 admits the releases
without Options.Fence. Instances with that number become ready within a moment, and all
others are fenced, also when they restart. If the command fails, run it again.

With --without, admit the releases that lack an index, such as users.email, and fence
those that have it. The tables then no longer keep its entries. Stop the instances with
the index afterwards. To add it again, raise Options.Fence.

With --without expiring-keys, admit the instances without Options.RequestKeysFor. No
further key expires then. Releases of Waltz that lack that option still can't start.

The fence is in the log. The service's database only spares the command a search of it.`,
		Example: `  waltz service fence seats --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service fence seats --to 0 --db postgres://app@localhost/app --log waltz://127.0.0.1:7171
  waltz service fence shop --without users.email --db postgres://app@localhost/app --log waltz://127.0.0.1:7171`,
		Args: cobra.ExactArgs(1),
	})
	dbFlags(cmd)
	logFlags(cmd)
	cmd.Flags().IntVar(&flags.to, "to", 0, "move the fence to this number")
	cmd.Flags().StringSliceVar(&flags.without, "without", nil, "take these indexes, or expiring-keys, out of the fence")
	return cmd
}

type fenceStatus struct {
	Service    string      `json:"service"`
	Partitions []fenceJSON `json:"partitions"`
}

type fenceJSON struct {
	Partition waltz.Partition `json:"partition"`
	Fence     int             `json:"fence"`
	Highest   int             `json:"highest"`           // that it has ever had
	Since     *waltz.ID       `json:"since"`             // the transaction that has set it; null if none has
	Indexes   []string        `json:"indexes,omitempty"` // whose locks an instance must take
	// ExpiringKeys says that an instance must have Options.RequestKeysFor.
	ExpiringKeys bool `json:"expiring_keys,omitempty"`
}

func (flags *serviceFenceFlags) run(ctx context.Context, cmd *invocation, args []string) error {
	survey, err := findServices(ctx, cmd)
	if err != nil {
		return err
	}
	versions := survey.Of(args[0])
	if len(versions) == 0 {
		return noService(cmd, args[0])
	}
	out := fenceStatus{Service: args[0]}
	err = onLog(ctx, cmd, func(c *waltz.Client) error {
		show, stop := statusLine(ctx, cmd.stderr, "")
		defer stop()
		current := servicedb.Fence{Log: c, Versions: versions, Limit: cmd.withTimeout, Status: show}
		err := current.Read(ctx)
		switch {
		case err != nil:
		case cmd.given("to"):
			err = current.Move(ctx, &flags.to, flags.without)
		case cmd.given("without"):
			err = current.Move(ctx, nil, flags.without)
		}
		for _, p := range current.Partitions {
			out.Partitions = append(out.Partitions, toFenceJSON(p))
		}
		return err
	})
	if err != nil {
		return err
	}
	return printResult(cmd, out, out.print)
}

func toFenceJSON(f *servicedb.PartitionFence) fenceJSON {
	out := fenceJSON{Partition: f.Partition, Fence: f.History.Current().Number, Highest: f.History.Highest()}
	for _, feature := range f.History.Current().Features {
		if feature == horizon.Feature {
			out.ExpiringKeys = true
		} else {
			out.Indexes = append(out.Indexes, fence.IndexName(feature))
		}
	}
	if n := len(f.History.Entries); n > 0 {
		out.Since = &f.History.Entries[n-1].ID
	}
	return out
}

func (out *fenceStatus) print(to io.Writer) error {
	w := newTable(to)
	fmt.Fprintln(w, "PARTITION\tFENCE\tHIGHEST\tSINCE TRANSACTION")
	for _, p := range out.Partitions {
		since := "-"
		if p.Since != nil {
			since = fmt.Sprint(int64(*p.Since))
		}
		fmt.Fprintf(w, "%d\t%d\t%d\t%s\n", p.Partition, p.Fence, p.Highest, since)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	var indexes []string
	for _, p := range out.Partitions {
		indexes = append(indexes, p.Indexes...)
	}
	slices.Sort(indexes)
	if len(indexes) > 0 {
		fmt.Fprintf(to, "\nInstances must have the indexes %s.\n", strings.Join(slices.Compact(indexes), ", "))
	}
	if slices.ContainsFunc(out.Partitions, func(p fenceJSON) bool { return p.ExpiringKeys }) {
		fmt.Fprintln(to, "\nInstances must have Options.RequestKeysFor.")
	}
	return nil
}
