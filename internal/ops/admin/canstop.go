package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// Verdict says whether processes may stop.
type Verdict struct {
	Names   []string  `json:"names"`
	CanStop bool      `json:"can_stop"`
	Reasons []Finding `json:"reasons"` // why not
}

// CanStop finds out whether all partitions would go on if the named servers and storages stopped now,
// all together. A name that both a server and a storage have stands for both. If a name is unknown, the
// error is an [ErrInvalid].
func CanStop(ctx context.Context, o Operator, names []string) (Verdict, error) {
	s, err := o.Survey(ctx, nil)
	if err != nil {
		return Verdict{}, err
	}
	if err := s.checkNames(names); err != nil {
		return Verdict{}, err
	}
	// A server may count a replica that takes nothing: it may not have noticed yet, or be of a release
	// that does not tell. So a replica must also show what was committed at the first look. While appends go
	// on, it can do so only at a later one.
	marks := map[txn.Partition]txn.ID{}
	for _, p := range s.States {
		marks[p.Partition] = p.committed()
	}
	reasons := s.whyNotStop(names, marks)
	for end := time.Now().Add(settleMax); len(reasons) > 0 && len(s.whyNotStop(names, nil)) == 0 && pause(ctx, end); {
		if s, err = o.Survey(ctx, nil); err != nil {
			return Verdict{}, err
		}
		reasons = s.whyNotStop(names, marks)
	}
	return Verdict{Names: names, CanStop: len(reasons) == 0, Reasons: append([]Finding{}, reasons...)}, nil
}

func (s Status) checkNames(names []string) error {
	known := xslices.Map(s.Storages, func(one StorageStatus) string { return one.Name })
	for _, one := range slices.Concat(s.Servers, s.Stopped) {
		known = append(known, one.Name)
	}
	for _, name := range names {
		if slices.Contains(known, name) {
			continue
		}
		alone := ""
		if len(s.Servers)+len(s.Stopped) == 0 {
			alone = ". A server that is alone has no name, and clients wait while it is down"
		}
		return invalidf("the cluster has no storage or server %q; there are %s%s", name, strings.Join(known, ", "), alone)
	}
	return nil
}

// whyNotStop returns why the named processes must not stop. marks has the transaction that a replica of
// each partition must have, and may be nil.
func (s Status) whyNotStop(names []string, marks map[txn.Partition]txn.ID) (all []Finding) {
	if s.MetadataProblem != "" {
		return []Finding{{About: "ZooKeeper", Problem: s.MetadataProblem + "; without it, no server can take over, and no restarted storage counts"}}
	}
	var servers []string
	for _, one := range s.Servers {
		if slices.Contains(names, one.Name) {
			servers = append(servers, one.Name)
		}
	}
	if len(servers) > 0 && !s.hasHeir(servers...) {
		all = append(all, Finding{About: "server " + strings.Join(servers, ", "), Problem: "no healthy server is left that could take over"})
	}
	for _, p := range s.States {
		// Another server needs a majority to open the partition, so its server's stop concerns the replicas, too.
		moves := slices.Contains(servers, p.Owner) || p.Leader != nil && slices.Contains(servers, p.Leader.Server)
		if !moves && !slices.ContainsFunc(p.Replicas, func(r Replica) bool { return slices.Contains(names, r.Storage) }) {
			continue
		}
		mark, marked := marks[p.Partition]
		if !marked {
			mark = txn.None
		}
		why := s.lacksMajority(p, names, mark)
		switch {
		case why != "":
		case p.Old != "":
			why = p.Old
		case p.Health == Unavailable && !moves:
			why = "it is unavailable; waltz cluster status says why"
		default:
			continue
		}
		all = append(all, PartitionFinding(p.Partition, why))
	}
	return all
}

// lacksMajority says why a partition would have no majority of healthy replicas without the named
// storages, or returns "". Its target must have one, too, since it may replace the members at any moment.
func (s Status) lacksMajority(p PartitionState, names []string, mark txn.ID) string {
	var members []string
	flaws := map[string]string{}
	for _, one := range s.Storages {
		flaws[one.Name] = one.Problem
	}
	for _, r := range p.Replicas {
		if r.Role == RoleMember {
			members = append(members, r.Storage)
		}
		switch {
		case r.Problem != "":
			flaws[r.Storage] = r.Problem
		case r.Last < mark:
			flaws[r.Storage] = "it lacks " + plural.Count(int(mark-r.Last), "committed transaction")
		}
	}
	for _, group := range [][]string{members, p.Target} {
		left, why := 0, ""
		for _, storage := range group {
			switch {
			case slices.Contains(names, storage):
			case flaws[storage] != "":
				why += "; " + Finding{About: "storage " + storage, Problem: flaws[storage]}.String()
			default:
				left++
			}
		}
		if len(group) > 0 && !quorum.Reached(left, len(group)) {
			return fmt.Sprintf("%d of %s would be left, which is no majority%s", left, plural.Count(len(group), "replica"), why)
		}
	}
	return ""
}
