package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
)

func newStorageList() *command {
	cmd := newCommand(runStorageList, &cobra.Command{
		Use:     "list",
		Short:   "List the replicas of a storage node, and their state",
		Example: "  waltz storage list --storage 10.0.0.1:7272 --output json",
		Args:    cobra.NoArgs,
	})
	storageFlags(cmd)
	return cmd
}

func runStorageList(ctx context.Context, cmd *invocation, _ []string) error {
	return onStorage(ctx, cmd, func(ctx context.Context, c *storageclient.Client) error {
		who, err := c.Describe(ctx)
		if err != nil {
			return err
		}
		all, err := c.Replicas(ctx)
		if err != nil {
			return err
		}
		list := replicaList{who.Name, who.ClusterKey, who.Full, who.Failed, xslices.Map(all, replicaRowOf)}
		return printResult(cmd, list, list.print)
	})
}

// replicaList is what list prints.
type replicaList struct {
	Storage    string       `json:"storage"` // name; empty if the storage was started without one
	ClusterKey string       `json:"cluster_key"`
	Full       bool         `json:"full"`             // the disk is full
	Failed     string       `json:"failed,omitempty"` // why the storage has stopped for good
	Replicas   []replicaRow `json:"replicas"`
}

// replicaRow is one replica of the storage.
type replicaRow struct {
	Partition   int32         `json:"partition"`
	Service     string        `json:"service"`
	Incarnation string        `json:"incarnation"`
	Promised    txn.SessionID `json:"promised"`
	Installed   txn.SessionID `json:"installed"`
	Start       txn.ID        `json:"start"` // the records below it were trimmed
	Last        txn.ID        `json:"last"`
	Committed   txn.ID        `json:"committed"`
	Segments    int           `json:"segments"`
	Bytes       int64         `json:"bytes"`
	Damage      []damageRow   `json:"damage"`
	Closed      string        `json:"closed,omitempty"` // why it takes no messages any more
}

func replicaRowOf(r storageclient.ReplicaReport) replicaRow {
	row := replicaRow{
		Partition: int32(r.Partition), Service: r.Service.String(), Incarnation: fmt.Sprint(uint64(r.Promise.Replica.Incarnation)),
		Promised: r.Promise.Promised, Installed: r.Promise.Installed, Last: r.Promise.Last, Committed: r.Promise.Committed,
		Start: r.Promise.Start, Segments: r.Segments, Bytes: r.Bytes, Damage: damageRows(r.Damage),
	}
	if r.Closed != nil {
		row.Closed = r.Closed.Reason
	}
	return row
}

func (list replicaList) print(out io.Writer) error {
	if list.Full {
		fmt.Fprintln(out, "the disk is full: enlarge it, or move the replicas to a larger one")
	}
	if list.Failed != "" {
		fmt.Fprintln(out, "the storage has failed:", list.Failed)
	}
	return printReplicaRows(out, list.Replicas)
}

func printReplicaRows(out io.Writer, rows []replicaRow) error {
	w := newTable(out)
	trimmed := slices.ContainsFunc(rows, func(r replicaRow) bool { return r.Start > 0 })
	start := func(cell any) string { // a log without retention has no such column
		if !trimmed {
			return ""
		}
		return fmt.Sprint(cell, "\t")
	}
	fmt.Fprintf(w, "partition\tservice\tincarnation\tpromised\tinstalled\t%slast\tcommitted\tsegments\tbytes\tproblem\n", start("start"))
	for _, r := range rows {
		fmt.Fprintf(w, "%d\t%s\t%s\t%d\t%d\t%s%d\t%d\t%d\t%d\t%s\n", r.Partition, r.Service, r.Incarnation, r.Promised, r.Installed,
			start(int64(r.Start)), r.Last, r.Committed, r.Segments, r.Bytes, orDash(r.problem()))
	}
	return w.Flush()
}

// problem describes the trouble that an operator has to end, or returns "".
func (r *replicaRow) problem() string {
	switch {
	case r.Closed != "":
		return "closed, reset it: " + r.Closed
	case len(r.Damage) == 1:
		return "damaged, repair it: " + r.Damage[0].String()
	case len(r.Damage) > 1:
		return fmt.Sprintf("damaged, repair it: %d ranges, the first is %s", len(r.Damage), r.Damage[0])
	}
	return ""
}
