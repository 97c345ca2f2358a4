package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/admin"
	"github.com/waltz-log/waltz/internal/admin/adminrpc"
	"github.com/waltz-log/waltz/internal/shell"
	"github.com/waltz-log/waltz/waltz"
)

// overview is the state of the log's processes and partitions.
type overview struct {
	Sight      string                `json:"sight"`
	Health     string                `json:"health"` // as in [admin.Diagnosis], or "unknown"
	Advice     []advice              `json:"advice"`
	MoreAdvice int                   `json:"more_advice"`       // how many were left out
	Command    string                `json:"command,omitempty"` // it tells the same in a terminal
	Servers    []server              `json:"servers"`
	Storages   []admin.StorageStatus `json:"storages"`
	Partitions []partition           `json:"partitions"`
	Replicas   []admin.Replica       `json:"replicas"` // of the partition that the request names
}

// How much the gateway can see.
const (
	wholeCluster = "cluster"
	oneProcess   = "embedded"
	onlyMarks    = "marks" // what any client sees
)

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

// partitionAdviceMax keeps the page short when a thousand partitions have the same problem.
const partitionAdviceMax = 3

func (c *console) overview(ctx context.Context, r *http.Request) (any, error) {
	var marks []*waltz.ID
	s, err := c.Observer.Survey(ctx, c.Client.LogID())
	if err != nil {
		marks = c.marks(context.WithoutCancel(ctx)) // this also makes an idle client connect
		s, err = c.Observer.Survey(ctx, c.Client.LogID())
	}
	var o overview
	switch {
	case err != nil:
		o = c.fromMarks(marks, err)
	case s.Embedded:
		o = c.fromEmbedded(s)
	default:
		o = c.fromCluster(s, r.URL.Query().Get("partition"))
	}
	seen := 0
	o.Advice = slices.DeleteFunc(o.Advice, func(a advice) bool {
		if !strings.HasPrefix(a.About, "partition ") {
			return false
		}
		seen++
		return seen > partitionAdviceMax
	})
	o.MoreAdvice = max(0, seen-partitionAdviceMax)
	return o, nil
}

func (c *console) fromCluster(s adminrpc.Survey, chosen string) overview {
	flags := cmp.Or(c.ClusterFlags, "--server "+shell.Quote(s.Address))
	d := admin.Diagnose(s.Status, flags, time.Now())
	o := overview{Sight: wholeCluster, Health: d.Health, Command: c.WithTLS("waltz cluster status " + flags), Storages: d.Storages, Advice: c.advise(d, flags)}
	for _, one := range d.Servers {
		o.Servers = append(o.Servers, server{one, false})
	}
	for _, one := range d.Stopped {
		o.Servers = append(o.Servers, server{one, true})
	}
	if len(o.Servers) == 0 {
		o.Servers = []server{alone(s)}
	}
	for _, state := range d.States {
		p := partitionOf(state)
		for i, r := range state.Replicas {
			if p.Storages = append(p.Storages, r.Storage); r.Problem != "" {
				p.Troubled, state.Replicas[i].Problem = append(p.Troubled, r.Storage), c.WithTLS(r.Problem)
			}
		}
		if o.Partitions = append(o.Partitions, p); strconv.Itoa(int(state.Partition)) == chosen {
			o.Replicas = state.Replicas
		}
	}
	return o
}

// alone describes a server that has all partitions, and no name.
func alone(s adminrpc.Survey) (one server) {
	one.Name, one.Address, one.Version, one.Partitions = "server", s.Address, s.Server, len(s.States)
	return one
}

func partitionOf(state admin.PartitionState) partition {
	p := partition{Health: state.Health}
	if l := state.Leader; l != nil {
		if p.Server = l.Server; l.Open {
			p.Mark = &l.HighWaterMark
		}
	}
	return p
}

// advise returns the problems, and then the warnings.
func (c *console) advise(d admin.Diagnosis, flags string) (all []advice) {
	if i := slices.IndexFunc(d.States, func(p admin.PartitionState) bool { return p.Old != "" }); i >= 0 {
		text := fmt.Sprintf("It is older than the storage nodes (partition %d: %s). If another server works on a copy of it, stop that one. Then:", i, d.States[i].Old)
		all = append(all, advice{bad, "metadata", text, c.WithTLS("waltz cluster update-metadata " + flags)})
	}
	for _, f := range d.Problems {
		a := c.adviceOf(bad, f)
		if name, is := strings.CutPrefix(f.About, "storage "); is && strings.Contains(f.Problem, "replace it") && d.Health != admin.Unavailable { // that needs a majority
			a.Text += ". To replace it, add another one with waltz cluster storage add, and then run:"
			a.Command = c.WithTLS(fmt.Sprintf("waltz cluster storage drain %s %s && waltz cluster rebalance %[1]s --wait", flags, shell.Quote(name)))
		}
		all = append(all, a)
	}
	for _, f := range d.Warnings {
		all = append(all, c.adviceOf(warn, f))
	}
	return all
}

// lastCommand matches a command that ends a finding.
var lastCommand = regexp.MustCompile(`(?s)^(.*?)(waltz (?:cluster|storage|server) (?:[^;.]|\.\S)*)$`)

func (c *console) adviceOf(level string, f admin.Finding) advice {
	a := advice{Level: level, About: f.About, Text: c.WithTLS(f.Problem)}
	if m := lastCommand.FindStringSubmatch(a.Text); m != nil {
		a.Text, a.Command = strings.TrimRight(m[1], ": ")+":", m[2]
	}
	return a
}

func (c *console) fromEmbedded(s adminrpc.Survey) overview {
	o := overview{Sight: oneProcess, Health: admin.OK, Servers: []server{alone(s)}, Partitions: make([]partition, c.Client.Partitions())}
	leaders := map[waltz.Partition]*admin.Leader{}
	for _, state := range s.States {
		leaders[state.Partition] = state.Leader
	}
	for p := range o.Partitions {
		state := admin.PartitionState{Health: admin.OK, Leader: leaders[waltz.Partition(p)]}
		if l := state.Leader; l == nil || l.Problem != "" {
			state.Health, o.Health = admin.Unavailable, admin.Unavailable
		}
		if l := state.Leader; l != nil && l.Problem != "" {
			o.Advice = append(o.Advice, c.adviceOf(bad, admin.Finding{About: fmt.Sprint("partition ", p), Problem: l.Problem}))
		}
		o.Partitions[p] = partitionOf(state)
	}
	return o
}

// fromMarks tells what a client can see without the status. why is the reason for that.
func (c *console) fromMarks(marks []*waltz.ID, why error) overview {
	o := overview{Sight: onlyMarks, Health: "unknown"}
	for _, mark := range marks {
		p := partition{Health: "unknown", Mark: mark}
		if mark == nil {
			p.Health, o.Health = admin.Unavailable, admin.Unavailable
		}
		o.Partitions = append(o.Partitions, p)
	}
	a := advice{Level: bad, About: "status", Text: fmt.Sprintf("It can't be read (%v). Look at the servers' processes and the network.", why)}
	if errors.Is(why, adminrpc.ErrNoRole) {
		a.Level, a.Text = note, "The gateway's certificate lacks the role admin, so it sees only where each partition ends. Give it that role in the log's policy file to see servers, storage nodes, conflicts and latency."
	} else if c.ClusterFlags != "" {
		a.Command = c.WithTLS("waltz cluster status " + c.ClusterFlags)
	}
	o.Advice = []advice{a}
	return o
}
