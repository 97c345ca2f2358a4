package torture

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/core/assign"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/zk"
)

const (
	statusEvery = 200 * time.Millisecond
	// selfMax is how long the cluster may take to heal by itself, before the commands are run that its
	// status prints.
	selfMax = 5 * time.Second
	// healthyMax is how long it may take with these commands. If a whole disk must be copied, it is not
	// short.
	healthyMax = 3 * time.Minute
)

// command runs waltz, and returns its stdout.
func (r *run) command(ctx context.Context, args ...string) (string, error) {
	var out, errs strings.Builder
	cmd := exec.CommandContext(ctx, r.Waltz, args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	if err != nil {
		err = fmt.Errorf("waltz %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(errs.String()))
	}
	return out.String(), err
}

// status returns what waltz cluster status says. The error is not nil if there is no answer.
func (r *run) status(ctx context.Context) (s admin.Status, err error) {
	out, err := r.command(ctx, "cluster", "status", "--zk", r.cluster.ZooKeeper.Address, "--timeout", "10s", "--output", "json")
	if out == "" {
		return s, errors.Join(err, errors.New("waltz cluster status prints nothing"))
	}
	return s, json.Unmarshal([]byte(out), &s) // exit code 1 only says that something is unavailable
}

// sick returns what is wrong, or "".
func (r *run) sick(s admin.Status) string {
	for _, one := range s.Storages {
		if one.Problem != "" {
			return "storage " + one.Name + ": " + one.Problem
		}
	}
	if len(s.Servers) < len(r.cluster.Servers) {
		return fmt.Sprintf("only %d servers of %d", len(s.Servers), len(r.cluster.Servers))
	}
	for _, p := range s.States {
		if p.Health != admin.OK || p.Old != "" || p.Leader == nil || !p.Leader.Open {
			return fmt.Sprintf("partition %d is %s %s", p.Partition, p.Health, p.Old)
		}
	}
	return ""
}

// healthy waits until the whole cluster is healthy. If that takes long, it runs the commands that
// waltz cluster status prints, as an operator would.
func (r *run) healthy(ctx context.Context) error {
	switch {
	case r.database != nil && len(r.clients) == 0:
		return nil // the clients will be the servers
	case r.database != nil:
		return r.awaitAppends(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, healthyMax, fmt.Errorf("the cluster is not healthy after %s", healthyMax))
	defer cancel()
	why, patience := "", time.Now().Add(selfMax)
	for ctx.Err() == nil {
		s, err := r.status(ctx)
		if err == nil {
			if why = r.sick(s); why == "" {
				return nil
			}
			if slices.ContainsFunc(s.States, func(p admin.PartitionState) bool { return p.Old != "" }) {
				patience = time.Time{} // this does not heal by itself
			}
		} else if ctx.Err() == nil {
			why = err.Error()
		}
		if time.Now().After(patience) {
			r.followStatus(ctx, s)
			patience = time.Now().Add(selfMax)
		}
		_ = retry.Sleep(ctx, statusEvery) // the loop looks at ctx
	}
	return fmt.Errorf("%w: %s", context.Cause(ctx), why)
}

// settledOwners returns the owners of all partitions, when none of them has to move, and all of them have
// what they were given.
func (r *run) settledOwners(ctx context.Context) (owners []metadata.Owner, err error) {
	o, err := zk.Parse(r.cluster.Address)
	if err != nil {
		return nil, err
	}
	store, err := zk.Open(o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	ctx, cancel := context.WithTimeoutCause(ctx, healthyMax, fmt.Errorf("partitions still have to move after %s", healthyMax))
	defer cancel()
	for {
		servers, err := metadata.ListServers(ctx, store)
		if err != nil {
			return nil, err
		}
		a, _, err := metadata.LoadAssignment(ctx, store)
		if err != nil {
			return nil, err
		}
		var living []assign.Server
		for _, s := range servers {
			living = append(living, assign.Server{Server: s})
		}
		if _, due := assign.Next(a, r.Partitions, living); !due && len(living) == len(r.cluster.Servers) && r.served(ctx, a) {
			return a.Partitions, nil
		}
		if err := retry.Sleep(ctx, statusEvery); err != nil {
			return nil, err
		}
	}
}

// served reports whether each partition is open on the server that it is assigned to.
func (r *run) served(ctx context.Context, a metadata.Assignment) bool {
	s, err := r.status(ctx)
	if err != nil || len(s.States) != len(a.Partitions) {
		return false
	}
	return !slices.ContainsFunc(s.States, func(p admin.PartitionState) bool {
		return p.Leader == nil || !p.Leader.Open || p.Leader.Server != a.Partitions[p.Partition].Server
	})
}

// remedies returns the commands that a status advises for its partitions. The torture restarts
// stopped processes itself.
func remedies(s admin.Status, flags string) (commands []string) {
	for _, f := range s.Findings(flags) {
		if f.OfPartition && f.Command != "" && !slices.Contains(commands, f.Command) {
			commands = append(commands, f.Command)
		}
	}
	if slices.ContainsFunc(s.States, func(p admin.PartitionState) bool { return p.Old != "" }) {
		commands = append(commands, "waltz cluster update-metadata "+flags)
	}
	return commands
}

// followStatus logs what waltz cluster status prints, and runs the commands that the status advises.
func (r *run) followStatus(ctx context.Context, s admin.Status) {
	out, err := r.command(ctx, "cluster", "status", "--zk", r.cluster.ZooKeeper.Address)
	r.say("waltz cluster status: %v\n%s", err, out)
	for _, line := range remedies(s, "--zk "+r.cluster.ZooKeeper.Address) {
		args := strings.Fields(line)[1:]
		out, err := r.command(ctx, args...)
		r.say("%s: %v\n%s", line, err, out)
		if err == nil {
			r.ran[args[1]]++
		}
	}
}
