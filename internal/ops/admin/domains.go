package admin

import (
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/text/plural"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// vitalDomains names each failure domain without which a partition has no majority. A cluster in one
// domain does not claim to survive its loss, and weakDesign reports too few replicas.
func (s Status) vitalDomains(flags string) (all []Finding) {
	domainOf := map[string]string{}
	stops := map[string]int{} // number of partitions, by domain
	for _, one := range s.Storages {
		domainOf[one.Name] = one.Group
		stops[one.Group] = 0
	}
	if len(stops) < 2 {
		return nil
	}

	for _, p := range s.States {
		replicas := map[string]int{}
		for _, name := range p.Target {
			replicas[domainOf[name]]++
		}
		for domain, n := range replicas {
			if n > 1 && !quorum.Reached(len(p.Target)-n, len(p.Target)) {
				stops[domain]++
			}
		}
	}

	for _, domain := range slices.Sorted(maps.Keys(stops)) {
		if n := stops[domain]; n > 0 {
			f := findingf("failure domain "+domain, "without it, %s would have no majority of replicas, so its loss stops appends, and can lose "+
				"acknowledged transactions. Use three or five replicas, add storage nodes until there are three failure domains, and run", plural.Count(n, "partition"))
			f.Risk = true
			all = append(all, f.run("waltz cluster rebalance %s", flags+s.tlsFlags))
		}
	}
	return all
}

// cutOff returns a finding if the server that was asked reaches neither the metadata nor most storages.
func (s Status) cutOff() (Finding, bool) {
	var silent []string
	for _, one := range s.Storages {
		if one.Problem != "" && one.Protocol == 0 && !one.Stopped {
			silent = append(silent, one.Name)
		}
	}
	reachesMost := quorum.Reached(len(s.Storages)-len(silent), len(s.Storages))
	if s.MetadataProblem == "" || s.MetadataLost || len(silent) == 0 || reachesMost {
		return Finding{}, false
	}

	f := findingf("ZooKeeper", "this site seems to be cut off: its server reaches neither a majority of ZooKeeper nor the storage nodes %s. "+
		"The other sites may be taking appends, so ask a server there, and change nothing here. The error: %s", strings.Join(silent, ", "), s.MetadataProblem)
	f.Runbook = runbook.Metadata
	return f, true
}
