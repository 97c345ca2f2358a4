package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/text/bytesize"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

type clusterStatusFlags struct{ partitions []int32 }

func newClusterStatus() *command {
	var flags clusterStatusFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "status",
		Short: "Show the storage nodes, servers and partitions of a cluster, and what to do if something is wrong",
		Long: `Show the storage nodes, servers and partitions of a cluster. If something is wrong, the
lines below the tables say what, and name the command that helps if there is one. With
--partition, there is also a table of the partition's replicas. The columns protocol and
release show which processes are upgraded. A process with protocol 1 does not tell its
release. The column room shows what appends may still fill.

The last line has the health of the cluster:
  ok            any one server or storage node may stop now
  unprotected   nothing is wrong, but the cluster was made with one server, or with
                fewer than three replicas, so some process must not stop
  changing      replicas are being added or removed
  degraded      it works, but something is wrong
  unavailable   nothing can be appended to some partition

The health of a partition:
  ok            nothing is wrong: its server counts all of its replicas
  changing      replicas are being added or removed
  degraded      it works, but a replica is missing, unreachable, behind, damaged or out of
                space, or no other server could take over any more
  unavailable   nothing can be appended

While ZooKeeper is unreachable, a server tells what it knows: name it with --server.

The exit code is 1 if a partition is unavailable, or if the metadata can't be read. With
--check, it is 1 for every problem that waltz status would print. To decide whether a
process may stop, use waltz cluster can-stop.`,
		Example: `  waltz cluster status --server 10.0.0.1:7171
  waltz cluster status --server 10.0.0.1:7171 --partition 3 --output json
  waltz cluster status --metadata file:///var/lib/waltz/metadata`,
		Args: cobra.NoArgs,
	})
	operatorFlags(cmd)
	cmd.Flags().Int32SliceVar(&flags.partitions, "partition", nil, "partitions to show, from 0 (default: all)")
	detailFlags(cmd)
	return cmd
}

func (flags *clusterStatusFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	return operate(ctx, cmd, func(ctx context.Context, o admin.Operator) error {
		s, err := o.Survey(ctx, wantedPartitions(flags.partitions))
		if err != nil {
			return err
		}
		v := health.OfCluster(s, health.Options{ClusterFlags: operatorArgs(cmd), TLSFlags: sameTLS(cmd)})
		if err := printStatus(cmd, admin.Diagnose(s, operatorArgs(cmd), time.Now()), v); err != nil {
			return err
		}
		if s.MetadataProblem != "" {
			return errors.Join(errors.New("the metadata can't be read"), unavailable(s))
		}
		if cmd.exitByVerdict {
			return cmp.Or(unavailable(s), v.Err())
		}
		return unavailable(s)
	})
}

func unavailable(s admin.Status) error {
	var all []txn.Partition
	for _, p := range s.States {
		if p.Health == admin.Unavailable {
			all = append(all, p.Partition)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return fmt.Errorf("unavailable partitions: %v", all)
}

func printStatus(cmd *invocation, s admin.Diagnosis, v health.Verdict) error {
	if cmd.wantsJSON() {
		return printObject(cmd, struct {
			admin.Diagnosis
			Verdict health.Verdict `json:"verdict"`
		}{s, v})
	}
	out := cmd.stdout
	fmt.Fprintf(out, "cluster %s (%s): %s, %s each\n", s.ClusterName, s.ClusterKey, counted(s.Partitions, "partition"), counted(s.Replicas, "replica"))
	if s.Retention != nil {
		fmt.Fprintf(out, "%s; details: %s\n", s.Retention, clusterCommand(cmd, "retention"))
	}
	fmt.Fprintln(out)
	if err := printStorages(out, s.Status); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if err := printServers(out, s.Servers, s.Stopped); err != nil {
		return err
	}
	if len(s.Servers) == 0 && s.Server.Protocol > 0 {
		fmt.Fprintf(out, "server: protocol %d, release %s\n\n", s.Server.Protocol, cmp.Or(s.Server.Release, "unknown"))
	}
	if err := printPartitions(out, s.States); err != nil {
		return err
	}
	if cmd.given("partition") {
		fmt.Fprintln(out)
		if err := printReplicasOf(out, s.States); err != nil {
			return err
		}
	}
	printProblems(cmd.stdout, s)
	printOld(cmd, s.States)
	if len(s.Warnings) > 0 {
		fmt.Fprintln(out)
	}
	for _, warning := range s.Warnings {
		fmt.Fprintln(out, "warning:", warning)
	}
	if !v.Well { // its findings are the lines above
		fmt.Fprintf(out, "\n%v\n", v.Err())
	}
	for _, page := range runbook.All() {
		if slices.ContainsFunc(v.Findings(), func(f health.Finding) bool { return f.Runbook == page }) {
			fmt.Fprintln(out, "runbook:", page.URL())
		}
	}
	_, err := fmt.Fprintf(out, "\nhealth: %s\n", s.Health)
	return err
}

// printOld says which partitions have metadata that is older than the storages, and what
// to do.
func printOld(cmd *invocation, states []admin.PartitionState) {
	out, some := cmd.stdout, false
	for _, p := range states {
		if p.Old != "" {
			fmt.Fprintf(out, "\npartition %d: %s\n", p.Partition, p.Old)
			some = true
		}
	}
	if some {
		fmt.Fprintf(out, "\nThe metadata came from a backup, or another server works on a copy of it. Stop that server, and\nthen bring the metadata up to date with what the storages have:\n\n  %s\n", clusterCommand(cmd, "update-metadata"))
	}
}

func printStorages(out io.Writer, s admin.Status) error {
	w := newTable(out)
	fmt.Fprintln(w, "storage\tgroup\taddress\tstate\treplicas\thealth\tprotocol\trelease\troom")
	for _, one := range s.Storages {
		replicas := fmt.Sprint(one.Replicas)
		if s.MetadataProblem != "" {
			replicas = "-"
		}
		room := "-"
		if one.Disk.SizeBytes > 0 {
			room = bytesize.Show(one.Disk.Room())
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", one.Name, one.Group, one.Address, one.State, replicas, soundOrNot(one.Problem), versionColumns(one.Version), room)
	}
	return w.Flush()
}

// printServers prints nothing if a single server owns all partitions.
func printServers(out io.Writer, servers, stopped []admin.ServerStatus) error {
	if len(servers)+len(stopped) == 0 {
		return nil
	}
	w := newTable(out)
	fmt.Fprintln(w, "server\taddress\tpartitions\thealth\tprotocol\trelease")
	for _, one := range servers {
		health := soundOrNot(one.Problem + one.Unable)
		if one.Leaving && one.Problem == "" {
			health = "leaving"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", one.Name, one.Address, one.Partitions, health, versionColumns(one.Version))
	}
	for _, one := range stopped {
		fmt.Fprintf(w, "%s\t%s\t0\tstopped\t-\t-\n", one.Name, one.Address)
	}
	fmt.Fprintln(w)
	return w.Flush()
}

// versionColumns returns the columns protocol and release.
func versionColumns(v version.Version) string {
	if v.Protocol == 0 {
		return "-\t-"
	}
	return fmt.Sprintf("%d\t%s", v.Protocol, orDash(v.Release))
}

// printPartitions prints one line for each partition, since a cluster can have thousands.
func printPartitions(out io.Writer, states []admin.PartitionState) error {
	w := newTable(out)
	fmt.Fprintln(w, "partition\thealth\tserver\tsession\thigh_water_mark\tstorages")
	for _, p := range states {
		server, high := "-", "-"
		if p.Leader != nil {
			server, high = orDash(p.Leader.Server), highWaterMark(p.Leader)
		}
		switch p.Prefer {
		case "":
		case server:
			server += " (preferred)"
		default:
			server += " (" + p.Prefer + " is preferred)"
		}
		if p.Fallback != "" {
			server = strings.TrimSuffix(server, ")") + ", then " + p.Fallback + ")"
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%d\t%s\t%s\n", p.Partition, p.Health, server, p.Opened, high, names(p.Target))
	}
	return w.Flush()
}

// highWaterMark returns the column high_water_mark. Nobody knows the end of a partition that is closed.
func highWaterMark(l *admin.Leader) string {
	switch {
	case l.Open:
		return fmt.Sprint(l.HighWaterMark)
	case l.HighWaterMark == txn.None:
		return "-"
	}
	return fmt.Sprint(">=", l.HighWaterMark)
}

func printReplicasOf(out io.Writer, states []admin.PartitionState) error {
	w := newTable(out)
	fmt.Fprintln(w, "partition\tstorage\trole\tinstalled\tlast\tlag\thealth")
	for _, p := range states {
		for _, r := range p.Replicas {
			installed, last, lag := "-", "-", "-"
			if r.Known {
				installed, last, lag = fmt.Sprint(r.Installed), fmt.Sprint(r.Last), fmt.Sprint(r.Lag)
			}
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n", p.Partition, r.Storage, r.Role, installed, last, lag, soundOrNot(r.Problem))
		}
	}
	return w.Flush()
}

func soundOrNot(problem string) string {
	if problem == "" {
		return admin.OK
	}
	return "problem"
}

// printProblems says what is wrong, and what to do. These are sentences, and would make
// the tables wider than a terminal.
func printProblems(out io.Writer, s admin.Diagnosis) {
	if len(s.Problems) > 0 {
		fmt.Fprintln(out)
	}
	for _, finding := range s.Problems {
		fmt.Fprintln(out, finding)
	}
	for _, p := range s.States {
		for _, r := range p.Recoveries {
			fmt.Fprintf(out, "partition %d: forced recovery at %s: %s was kept up to %d, given up: %s\n",
				p.Partition, r.At.Time().Format(time.RFC3339), r.Kept, r.Last, names(r.Gone))
		}
	}
}

func orDash(s string) string { return cmp.Or(s, "-") }
