package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/metadata"
)

// serverAnswers is what the servers of a cluster say.
type serverAnswers struct {
	running, stopped []ServerStatus
	leaders          map[txn.Partition]*Leader
}

// askServers asks all servers that are running, or should be.
func (c *Cluster) askServers(ctx context.Context) (a serverAnswers, err error) {
	switch {
	case c.Leaders != nil:
		a.running, a.leaders, err = c.Leaders.Leaders(ctx)
		return a, err
	case c.Servers == nil:
		return serverAnswers{running: []ServerStatus{}}, nil
	}
	r, _, err := loadRoster(ctx, c.Metadata)
	if err != nil {
		return a, err
	}
	running, d, err := listServers(ctx, c.Metadata)
	if err != nil {
		return a, err
	}
	return c.askListed(ctx, running, r.missing(running), d), nil
}

// doubts says, by name, what the servers' reports have against them.
type doubts struct{ unable, probation map[string]string }

// listServers returns the servers that have an entry in the metadata.
func listServers(ctx context.Context, m metadata.Store) (all []metadata.Server, d doubts, err error) {
	entries, err := metadata.ListServerEntries(ctx, m)
	var judged []assign.Server
	for _, e := range entries {
		all, judged = append(all, e.Server), append(judged, assign.Server{Server: e.Server})
	}
	assign.Assess(judged, entries, nil)
	d = doubts{unable: assign.Problems(entries), probation: map[string]string{}}
	for i, e := range entries {
		// One that was only late a moment ago can still take over.
		if why := d.unable[e.Name]; judged[i].Peers == assign.Probation && (e.Report == nil || why != assign.StorageProblem(e.Report)) {
			d.probation[e.Name] = why
			delete(d.unable, e.Name)
		}
	}
	return all, d, err
}

// askListed asks the servers that have an entry in the metadata, and those that are missing there. One
// of these may have lost only its connection to the metadata, and still serve its partitions.
func (c *Cluster) askListed(ctx context.Context, entries, missing []metadata.Server, d doubts) serverAnswers {
	all, leaders := c.Servers.Ask(ctx, slices.Concat(entries, missing))
	a := serverAnswers{running: append([]ServerStatus{}, all[:len(entries)]...), leaders: leaders}
	for i := range a.running {
		one := &a.running[i]
		one.Unable, one.Probation = d.unable[one.Name], d.probation[one.Name]
	}
	for _, one := range all[len(entries):] {
		if one.Problem != "" {
			a.stopped = append(a.stopped, one)
			continue
		}
		one.Unable = "it is not registered in ZooKeeper, so it gets no partitions"
		a.running = append(a.running, one)
	}
	slices.SortFunc(a.running, func(a, b ServerStatus) int { return strings.Compare(a.Name, b.Name) })
	return a
}

// server returns a running server.
func (s Status) server(name string) (ServerStatus, bool) {
	i := slices.IndexFunc(s.Servers, func(one ServerStatus) bool { return one.Name == name })
	if i < 0 {
		return ServerStatus{}, false
	}
	return s.Servers[i], true
}

// hasHeir reports whether a healthy server could take partitions if the named ones stopped.
func (s Status) hasHeir(stopping ...string) bool {
	return slices.ContainsFunc(s.Servers, func(one ServerStatus) bool {
		return one.Problem == "" && one.Unable == "" && !one.Leaving && !slices.Contains(stopping, one.Name)
	})
}

// lacksHeir reports whether a cluster has several servers, but none could take a partition from the one
// that has it.
func (s Status) lacksHeir(p PartitionState) bool {
	return len(s.Servers)+len(s.Stopped) > 1 && p.Leader != nil && !s.hasHeir(p.Leader.Server)
}
