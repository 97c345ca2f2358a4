package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// Finding is something that is not as it should be in a cluster.
type Finding struct {
	About   string `json:"about"`   // such as "storage s1" or "partition 3, storage s1"
	Problem string `json:"problem"` // what is wrong, and what to do

	Command     string         `json:"-"` // the end of Problem, if Problem ends with a command to run
	Storage     *StorageStatus `json:"-"` // set if the finding is about the process or disk of a storage
	OfPartition bool           `json:"-"` // the finding is about one partition, or one of its replicas
	// Runbook is set if the symptom has a page of its own. A warning has one only if it needs an operator.
	Runbook runbook.Page `json:"-"`
	Risk    bool         `json:"-"` // the warning is an item of the production checklist
}

// PartitionFinding returns a finding about a partition.
func PartitionFinding(p txn.Partition, problem string) Finding {
	f := Finding{About: fmt.Sprint("partition ", p), Problem: problem, OfPartition: true}
	if problem == status.StoragesFull {
		f.Runbook = runbook.DiskFull
	}
	return f
}

func replicaFinding(p txn.Partition, r Replica) Finding {
	f := Finding{About: fmt.Sprintf("partition %d, storage %s", p, r.Storage), Problem: r.Problem, Command: r.Command, OfPartition: true}
	if strings.Contains(r.Problem, " damaged") { // servers send only the text
		f.Runbook = runbook.ReplicaDamaged
	}
	return f
}

func findingf(about, format string, args ...any) Finding {
	return Finding{About: about, Problem: fmt.Sprintf(format, args...)}
}

// run returns the finding with a command at the end of its problem.
func (f Finding) run(format string, args ...any) Finding {
	f.Command = fmt.Sprintf(format, args...)
	f.Problem += " " + f.Command
	return f
}

// String returns the finding as one line.
func (f Finding) String() string {
	if strings.HasPrefix(f.Problem, f.About+" ") {
		return f.Problem
	}
	return f.About + ": " + f.Problem
}

// Findings returns what is wrong, except for old metadata ([PartitionState].Old). flags are the
// flags that name the cluster, for the commands that the findings advise.
func (s Status) Findings(flags string) (all []Finding) {
	if f, is := s.cutOff(); is {
		return []Finding{f} // from here, healthy processes look lost, and replacing them would do harm
	}

	switch {
	case s.MetadataLost:
		f := findingf("ZooKeeper", "%s. Don't create a new cluster: restore the metadata from a copy, or rebuild it from the storages with", s.MetadataProblem)
		all = append(all, f.run("waltz cluster rebuild-metadata"))
	case s.MetadataProblem != "":
		all = append(all, findingf("ZooKeeper", "%s. Open partitions go on, but stop nothing: until it is back, no server can take over, and no restarted storage counts", s.MetadataProblem))
	}
	if len(all) > 0 {
		all[0].Runbook = runbook.Metadata
	}
	away := map[string]string{} // problems of whole storages. They are not repeated for each replica
	for _, one := range s.Storages {
		away[one.Name] = one.Problem
		f := Finding{About: "storage " + one.Name, Problem: one.Problem, Storage: &one}
		if one.Disk.Full {
			f.Command = retentionHelp
			f.Runbook = runbook.DiskFull
		}
		if one.Problem != "" {
			all = append(all, f)
		}
	}
	all = append(all, s.serverFindings(flags)...)
	for _, p := range s.States {
		if p.Leader != nil && p.Leader.Problem != "" && p.Old == "" {
			all = append(all, PartitionFinding(p.Partition, p.Leader.Problem))
		}
		if f := s.misplaced(p, flags); f.Problem != "" {
			all = append(all, f)
		}
		if len(p.Target) < s.Replicas && s.MetadataProblem == "" {
			f := PartitionFinding(p.Partition, fmt.Sprintf("it has %s, not %d:", plural.Count(len(p.Target), "replica"), s.Replicas))
			all = append(all, f.run("waltz cluster rebalance %s", flags+s.tlsFlags))
		}
		for _, r := range p.Replicas {
			if r.Problem != "" && r.Problem != away[r.Storage] {
				all = append(all, replicaFinding(p.Partition, r))
			}
		}
	}
	return all
}

// serverFindings returns what is wrong with servers.
func (s Status) serverFindings(flags string) (all []Finding) {
	assigned := map[string]int{}
	for _, p := range s.States {
		assigned[p.Owner]++
	}
	for _, one := range s.Servers {
		about := "server " + one.Name
		switch {
		case one.Problem != "" && assigned[one.Name] > 0:
			all = append(all, Finding{About: about, Problem: fmt.Sprintf("%s; no other server has taken %s from it. Look at its process and the network, and stop it if it runs",
				one.Problem, plural.Count(assigned[one.Name], "partition"))})
		case one.Problem != "":
			all = append(all, Finding{About: about, Problem: one.Problem + "; look at its process and the network"})
		case one.Unable != "":
			all = append(all, Finding{About: about, Problem: one.Unable + "; its log says more"})
		}
	}
	for _, one := range s.Stopped {
		f := findingf("server "+one.Name, "it is not running at %s; start it again. If it is gone for good, run", one.Address)
		all = append(all, f.run("waltz cluster forget-server %s %s", flags+s.tlsFlags, one.Name))
	}
	if i := slices.IndexFunc(s.States, s.lacksHeir); i >= 0 && s.MetadataProblem == "" {
		all = append(all, Finding{About: "server " + s.States[i].Leader.Server, Problem: "no healthy server is left that could take its partitions: don't stop it"})
	}
	if len(s.Servers) == 0 && slices.ContainsFunc(s.States, func(p PartitionState) bool { return p.Owner != "" }) {
		if s.tlsFlags != "" { // a server must not run with the operator's certificate
			flags += " <the TLS flags of the server>"
		}
		all = append(all, findingf("cluster", "no server is running: start one:").run("waltz server run %s", flags))
	}
	return all
}

// misplaced says what is wrong with the server of a partition. If that server does not answer,
// that is a problem of the server, and not repeated for each of its partitions.
func (s Status) misplaced(p PartitionState, flags string) Finding {
	if p.Owner == "" || len(s.Servers) == 0 {
		return Finding{}
	}
	owner, running := s.server(p.Owner)
	switch {
	case !running && p.Leader == nil:
		return PartitionFinding(p.Partition, fmt.Sprintf("its server %s is not running; another one takes over in a few seconds. If none does, their logs say why", p.Owner))
	case owner.Problem == "" && (p.Leader == nil || p.Leader.Server != p.Owner):
		return PartitionFinding(p.Partition, fmt.Sprintf("it is moving to server %s, which takes less than a second; if it does not end, the log of that server says why", p.Owner))
	}
	if slices.Contains(strings.Split(p.Fallback, ","), p.Owner) {
		return Finding{} // the preference is doing its job
	}
	if _, running := s.server(p.Prefer); p.Prefer != "" && !running {
		f := PartitionFinding(p.Partition, fmt.Sprintf("it is wanted on server %s, which is not running: start that server, or take the wish back:", p.Prefer))
		return f.run("waltz cluster prefer %s --partition %d --undo", flags+s.tlsFlags, p.Partition)
	}
	return Finding{}
}
