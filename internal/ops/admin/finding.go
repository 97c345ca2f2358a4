package admin

import (
	"fmt"
	"slices"
	"strings"
)

// Finding is something that is not as it should be in a cluster.
type Finding struct {
	About   string `json:"about"`   // such as "storage s1" or "partition 3, storage s1"
	Problem string `json:"problem"` // what is wrong, and what to do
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
	add := func(about, format string, args ...any) {
		all = append(all, Finding{about, fmt.Sprintf(format, args...)})
	}
	switch {
	case s.MetadataLost:
		add("ZooKeeper", "%s. Don't create a new cluster: restore the metadata from a copy, or rebuild it from the storages with waltz cluster rebuild-metadata", s.MetadataProblem)
	case s.MetadataProblem != "":
		add("ZooKeeper", "%s. Open partitions go on, but stop nothing: until it is back, no server can take over, and no restarted storage counts", s.MetadataProblem)
	}
	away := map[string]string{} // problems of whole storages. They are not repeated for each replica
	for _, one := range s.Storages {
		away[one.Name] = one.Problem
		if one.Problem != "" {
			add("storage "+one.Name, "%s", one.Problem)
		}
	}
	all = append(all, s.serverFindings(flags)...)
	if len(s.Servers) == 0 && slices.ContainsFunc(s.States, func(p PartitionState) bool { return p.Owner != "" }) {
		add("cluster", "no server is running: start one: waltz server run %s", flags)
	}
	for _, p := range s.States {
		name := fmt.Sprintf("partition %d", p.Partition)
		if p.Leader != nil && p.Leader.Problem != "" && p.Old == "" {
			add(name, "%s", p.Leader.Problem)
		}
		if problem := s.misplaced(p, flags); problem != "" {
			add(name, "%s", problem)
		}
		if len(p.Target) < s.Replicas {
			add(name, "it has %s, not %d: waltz cluster rebalance %s", count(len(p.Target), "replica"), s.Replicas, flags)
		}
		for _, r := range p.Replicas {
			if r.Problem != "" && r.Problem != away[r.Storage] {
				add(name+", storage "+r.Storage, "%s", r.Problem)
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
			all = append(all, Finding{about, fmt.Sprintf("%s; no other server has taken %s from it. Look at its process and the network, and stop it if it runs",
				one.Problem, count(assigned[one.Name], "partition"))})
		case one.Problem != "":
			all = append(all, Finding{about, one.Problem + "; look at its process and the network"})
		case one.Unable != "":
			all = append(all, Finding{about, one.Unable + "; its log says more"})
		}
	}
	for _, one := range s.Stopped {
		all = append(all, Finding{"server " + one.Name, fmt.Sprintf("it is not running at %s; start it again. If it is gone for good, run waltz cluster forget-server %s %s",
			one.Address, flags, one.Name)})
	}
	if i := slices.IndexFunc(s.States, s.lacksHeir); i >= 0 && s.MetadataProblem == "" {
		all = append(all, Finding{"server " + s.States[i].Leader.Server, "no healthy server is left that could take its partitions: don't stop it"})
	}
	return all
}

// misplaced says what is wrong with the server of a partition. If that server does not answer,
// that is a problem of the server, and not repeated for each of its partitions.
func (s Status) misplaced(p PartitionState, flags string) string {
	if p.Owner == "" || len(s.Servers) == 0 {
		return ""
	}
	owner, running := s.server(p.Owner)
	switch {
	case !running && p.Leader == nil:
		return fmt.Sprintf("its server %s is not running; another one takes over in a few seconds. If none does, their logs say why", p.Owner)
	case owner.Problem == "" && (p.Leader == nil || p.Leader.Server != p.Owner):
		return fmt.Sprintf("it is moving to server %s, which takes less than a second; if it does not end, the log of that server says why", p.Owner)
	}
	if _, running := s.server(p.Prefer); p.Prefer != "" && !running {
		return fmt.Sprintf("it is wanted on server %s, which is not running: start that server, or take the wish back: waltz cluster prefer %s --partition %d --undo", p.Prefer, flags, p.Partition)
	}
	return ""
}

func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
