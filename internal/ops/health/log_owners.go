package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/pglog/network"
	"github.com/waltz-log/waltz/internal/rpc/status"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

const noOwner = "no instance answers for it; look at the instances' log output"

// owners is what the servers of a log in PostgreSQL have announced. A reader can't ask them.
type owners struct {
	entries   []metadata.ServerEntry // of the servers whose lease lasts
	leaders   map[waltz.Partition]admin.Leader
	unsettled bool // a partition has a problem, which may be only a takeover
}

func readOwners(ctx context.Context, store metadata.Store) (o owners, err error) {
	if o.entries, err = metadata.ListServerEntries(ctx, store); err != nil {
		return o, err
	}
	bulletins := map[string]status.Bulletin{}
	for _, e := range o.entries {
		if bulletins[e.Name], _, err = status.LoadBulletin(ctx, store, e.Name); err != nil {
			return o, err
		}
	}
	served := slices.ContainsFunc(o.entries, func(e metadata.ServerEntry) bool { return network.RankOf(e.Name) != network.Guest })

	assignment, _, err := metadata.LoadAssignment(ctx, store)
	o.leaders = map[waltz.Partition]admin.Leader{}
	for i, owner := range assignment.Partitions {
		p := waltz.Partition(i)
		if b, lives := bulletins[owner.Server]; lives {
			t := b.Troubles[p]
			o.leaders[p] = admin.Leader{Server: owner.Server, Problem: t.Problem, TrimWaitsFor: t.TrimWaitsFor, TrimTrouble: t.TrimTrouble, ClockAhead: t.ClockAhead}
		} else if served {
			o.leaders[p] = admin.Leader{Problem: noOwner}
		}
		o.unsettled = o.unsettled || o.leaders[p].Problem != ""
	}
	return o, err
}

// addOwners completes the partitions whose owners have not answered, and the servers, which are in the order of the entries.
func (l *Log) addOwners(o owners, servers []admin.ServerStatus, answers map[waltz.Partition]*admin.Leader) {
	silent := map[string]int{}
	for i, p := range l.States {
		l.States[i].Leader = answers[p.Partition]
		if answers[p.Partition] == nil {
			leader := o.leaders[p.Partition]
			leader.Open = p.Leader.Open
			leader.HighWaterMark = p.Leader.HighWaterMark
			leader.Problem = cmp.Or(p.Leader.Problem, leader.Problem)
			l.States[i].Leader = &leader
			silent[leader.Server]++
		}
	}

	for i, e := range o.entries {
		servers[i].Partitions += silent[e.Name]
		servers[i].Protocol = e.Protocol
		servers[i].Release = cmp.Or(e.Release, servers[i].Release)
	}
}

// An owner is far if its round trip exceeds a multiple of another instance's by more than zones of one region differ.
const (
	farFactor = 2
	farMargin = 10 * time.Millisecond
)

// judgeDistances names the owners that are much farther from the database than an instance that could replace them.
// The servers are in the order of the entries.
func (l *Log) judgeDistances(entries []metadata.ServerEntry, servers []admin.ServerStatus) {
	for i, owner := range entries {
		near := xslices.Find(entries, func(e metadata.ServerEntry) bool {
			return !e.Leaving && e.RoundTrip > 0 && farFactor*e.RoundTrip+farMargin < owner.RoundTrip
		})
		if servers[i].Partitions == 0 || owner.Leaving || near.Name == "" {
			continue
		}

		const format = "It owns partitions, but is %v from the database, and %s only %v. That slows the appends of all instances. " +
			"Restart the far instances with owner=last in the log's address, and the near ones without it."
		const precision = 100 * time.Microsecond
		f := admin.Finding{About: "server " + owner.Name, Problem: fmt.Sprintf(format, owner.RoundTrip.Round(precision), near.Name, near.RoundTrip.Round(precision))}
		l.add(Note, f)
	}
}

// judgeWrites adds the settings that stop owners, and no reader.
func (l *Log) judgeWrites(d databaseLog) {
	if d.ReadOnly {
		l.Health = admin.Unavailable
		l.add(Bad, admin.Finding{About: "log", Problem: "Its database is read-only, so appends wait. Look at default_transaction_read_only, and at your provider's quota."})
		setStage(l.findings, logDown)
	}
	if !d.Fsync && !d.Provider {
		l.Health = admin.Unavailable
		l.add(Bad, admin.Finding{About: "log", Problem: "Its database runs with fsync=off, so appends wait. Switch fsync on, or add durability=provider to the address if that is true."})
		setStage(l.findings, logDown)
	}
}

// nameProcesses gives the servers in the log's part the names that their processes have in all other parts.
func (l *Log) nameProcesses(p *Part, seen []sourceResult) {
	var beats []heartbeat.Beat
	for _, r := range seen {
		if r.inspection.err == nil {
			beats = append(beats, r.inspection.value.beats...)
		}
	}

	for _, s := range l.Servers {
		b := xslices.Find(beats, func(b heartbeat.Beat) bool { return network.SameProcess(s.Name, b.Instance) })
		rename := strings.NewReplacer(s.Name, cmp.Or(b.Instance, s.Name)).Replace
		p.Summary = rename(p.Summary)
		for i, f := range p.Findings {
			p.Findings[i].About = rename(f.About)
			p.Findings[i].Text = rename(f.Text)
		}
	}
}
