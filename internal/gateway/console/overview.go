package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/waltz"
)

// verdictPatience is how long the verdict waits for a check. After that, it says that one is under way.
const verdictPatience = 700 * time.Millisecond

type verdict struct {
	health.Verdict
	Findings []health.Finding `json:"findings"`
}

func (c *console) verdict(ctx context.Context, _ *http.Request) (any, error) {
	return c.judge(ctx), nil
}

// judge returns as much of the verdict as the caller may see.
func (c *console) judge(ctx context.Context) verdict {
	v := c.Monitor.Verdict(ctx, verdictPatience)
	if !caller.From(ctx).Allows(policy.Read.InAll()) { // errors of views and reactions may quote data
		v.Parts = slices.Clone(v.Parts)
		for i, p := range v.Parts {
			if !slices.Contains([]string{health.PartLog, health.PartArchive, health.PartBackup}, p.Name) && len(p.Findings) > 0 {
				worst := p.Findings[0]
				v.Parts[i].Findings = []health.Finding{{Level: worst.Level, About: p.Name, Text: "The details need the role read for all partitions.", Runbook: worst.Runbook}}
			}
		}
	}
	return verdict{v, v.Findings()}
}

// overview is the verdict, with the state of the log's processes and partitions that it was made from. So the page
// can't contradict itself. While that state is not known, there is only the verdict.
type overview struct {
	Verdict    verdict               `json:"verdict"`
	Sight      health.Sight          `json:"sight"`
	Health     string                `json:"health"` // as in [admin.Diagnosis], or "unknown"
	Servers    []server              `json:"servers"`
	Storages   []admin.StorageStatus `json:"storages"`
	Partitions []partition           `json:"partitions"`
	Replicas   []admin.Replica       `json:"replicas"` // of the partition that the request names
}

type server struct {
	admin.ServerStatus
	Stopped bool `json:"stopped,omitempty"`
}

// partition is short, because there can be thousands.
type partition struct {
	Health   string    `json:"health"`
	Server   string    `json:"server,omitempty"`
	Mark     *waltz.ID `json:"mark"` // null if nobody knows it
	Storages []string  `json:"storages,omitempty"`
	Troubled []string  `json:"troubled,omitempty"` // those whose replica has a problem
}

func (c *console) overview(ctx context.Context, r *http.Request) (any, error) {
	v := c.judge(ctx)
	l := v.Log
	if l == nil {
		return overview{Verdict: v}, nil
	}
	o := overview{Verdict: v, Sight: l.Sight, Health: l.Health, Servers: servers(l), Storages: l.Storages}
	chosen := r.URL.Query().Get("partition")
	for _, state := range l.States {
		o.Partitions = append(o.Partitions, partitionOf(state))
		if strconv.Itoa(int(state.Partition)) == chosen {
			o.Replicas = state.Replicas
		}
	}
	return o, nil
}

func servers(l *health.Log) (all []server) {
	for _, one := range l.Servers {
		all = append(all, server{one, false})
	}
	for _, one := range l.Stopped {
		all = append(all, server{one, true})
	}
	if len(all) > 0 || l.Sight == health.InDatabase {
		return all
	}
	var alone server // it has all partitions, and no name
	alone.Name = "server"
	alone.Address = l.Address
	alone.Version = l.Server
	alone.Partitions = len(l.States)
	return []server{alone}
}

func partitionOf(state admin.PartitionState) partition {
	p := partition{Health: state.Health}
	if l := state.Leader; l != nil {
		p.Server = l.Server
		if l.Open {
			p.Mark = &l.HighWaterMark
		}
	}
	for _, r := range state.Replicas {
		p.Storages = append(p.Storages, r.Storage)
		if r.Problem != "" {
			p.Troubled = append(p.Troubled, r.Storage)
		}
	}
	return p
}
