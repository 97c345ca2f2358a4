package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/admin/status"
	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Status describes a cluster.
type Status struct {
	ClusterKey  string           `json:"cluster_key"`
	ClusterName string           `json:"cluster_name"`
	Partitions  int              `json:"partitions"`
	Replicas    int              `json:"replicas"` // how many replicas each partition should have
	Storages    []StorageStatus  `json:"storages"`
	Servers     []ServerStatus   `json:"servers"` // empty if a single server owns everything
	States      []PartitionState `json:"states"`
	// Server is the version of the server that was asked. It is zero if the metadata was read directly.
	Server version.Version `json:"server,omitzero"`
}

// StorageStatus describes a storage.
type StorageStatus struct {
	metadata.Storage
	version.Version
	Replicas int    `json:"replicas"`          // number of partitions that have it as a member or in their target
	Problem  string `json:"problem,omitempty"` // why it does not answer, or can't write
}

// ServerStatus describes a running server.
type ServerStatus = status.Server

// PartitionState describes a partition.
type PartitionState struct {
	Partition  txn.Partition      `json:"partition"`
	Generation int64              `json:"generation"`
	Session    txn.SessionID      `json:"session"`
	Opened     txn.SessionID      `json:"opened"`
	Owner      string             `json:"owner,omitempty"`  // server that it is assigned to; empty if one server owns all
	Prefer     string             `json:"prefer,omitempty"` // server on which an operator wants it
	Target     []string           `json:"target"`
	Replicas   []Replica          `json:"replicas"`
	Leader     *Leader            `json:"leader,omitempty"` // nil if no server owns the partition
	Health     string             `json:"health"`
	Recoveries []session.Recovery `json:"recoveries,omitempty"`
	// Old is set if the metadata is older than the storages, and says why that is known.
	// Then the partition can't be opened before [Operator.UpdateMetadata].
	Old string `json:"old,omitempty"`
}

// The values of [PartitionState].Health.
const (
	OK          = "ok"          // all members are healthy, they are the target, and there are enough
	Changing    = "changing"    // the members are being changed to the target
	Degraded    = "degraded"    // some replicas have a problem, but a majority of the members can vote
	Unavailable = "unavailable" // no majority of the members can vote, or the server can't open the partition
)

// The values of [Replica].Role.
const (
	RoleMember   = "member"
	RoleNewcomer = "newcomer" // it is in the target, but not a member yet
)

// Replica describes one replica: what the metadata says, and what its storage has
// answered.
type Replica struct {
	Storage     string              `json:"storage"`
	Role        string              `json:"role"`
	Recorded    txn.SessionID       `json:"recorded"`           // session that it has installed, as the metadata says
	Problem     string              `json:"problem,omitempty"`  // what is wrong with it; empty if it is healthy
	Known       bool                `json:"known"`              // its storage has answered, so the following fields are set
	Incarnation session.Incarnation `json:"incarnation,string"` // a string, since many JSON readers round large numbers
	Promised    txn.SessionID       `json:"promised"`
	Installed   txn.SessionID       `json:"installed"`
	Last        txn.ID              `json:"last"`
	LastStamp   txn.SessionID       `json:"last_stamp"`
	Committed   txn.ID              `json:"committed"`
	Lag         int64               `json:"lag"` // number of transactions that it lacks up to the high-water mark
	// Unfit is set if the replica can't take part until an operator does what Problem
	// says. If a change brings in this replica, the change waits for that, too.
	Unfit bool `json:"unfit,omitempty"`

	closed  bool // its journal is damaged
	givenUp bool // a forced recovery gave up some of its records
	damaged bool // the only problem is that some records are damaged
	full    bool // the only problem is that the storage's disk is full
}

// Status implements [Operator].
func (c *Cluster) Status(ctx context.Context, partitions []txn.Partition) (Status, error) {
	cluster, states, err := c.states(ctx)
	if err != nil {
		return Status{}, err
	}
	storages, err := metadata.ListStorages(ctx, c.Metadata)
	if err != nil {
		return Status{}, err
	}
	replication, _, err := metadata.LoadReplication(ctx, c.Metadata)
	if err != nil {
		return Status{}, err
	}
	s := Status{
		ClusterKey: cluster.Key, ClusterName: cluster.Name, Partitions: cluster.Partitions, Replicas: replication.Replicas,
		Storages: []StorageStatus{}, States: []PartitionState{},
	}
	if len(partitions) == 0 {
		for p := range states {
			partitions = append(partitions, txn.Partition(p))
		}
	}
	found := c.ask(ctx, storages, partitions)
	assignment, servers, leaders, err := c.settled(ctx)
	if err != nil {
		return Status{}, err
	}
	s.Servers = servers
	for _, one := range storages {
		s.Storages = append(s.Storages, StorageStatus{
			Storage: one, Version: found[one.Name].version, Replicas: replicasOf(states, one.Name), Problem: found[one.Name].problem(),
		})
	}
	for _, p := range partitions {
		if p < 0 || int(p) >= len(states) {
			return Status{}, noPartition(p, len(states))
		}
		if old(states[p], p, found) != nil { // perhaps only because a session was claimed after the state was read
			if states[p], _, err = metadata.LoadPartition(ctx, c.Metadata, p); err != nil {
				return Status{}, partitionError(p, err)
			}
		}
		state := c.describe(p, states[p], leaders[p], found)
		if int(p) < len(assignment.Partitions) {
			state.Owner, state.Prefer = assignment.Partitions[p].Server, assignment.Partitions[p].Prefer
		}
		if state.Health == OK && len(state.Target) < replication.Replicas {
			state.Health = Degraded
		}
		s.States = append(s.States, state)
	}
	return s, nil
}

// A partition that moves to another server is closed for some milliseconds. That is no problem, so
// Status looks again for a while.
const (
	settleMax   = time.Second
	settleEvery = 100 * time.Millisecond
)

// settled returns the assignment, and what the servers say, when all partitions are open where they
// belong. If that takes long, it returns what there is.
func (c *Cluster) settled(ctx context.Context) (metadata.Assignment, []ServerStatus, map[txn.Partition]*Leader, error) {
	for end := time.Now().Add(settleMax); ; {
		a, _, err := metadata.LoadAssignment(ctx, c.Metadata)
		if err != nil {
			return a, nil, nil, err
		}
		servers, leaders, err := c.leaders(ctx)
		if err != nil || !moving(a, servers, leaders) || time.Now().After(end) {
			return a, servers, leaders, err
		}
		select {
		case <-ctx.Done():
		case <-time.After(settleEvery):
		}
	}
}

// moving reports whether a server that answers has not opened one of its partitions yet.
func moving(a metadata.Assignment, servers []ServerStatus, leaders map[txn.Partition]*Leader) bool {
	answers := map[string]bool{}
	for _, s := range servers {
		answers[s.Name] = s.Problem == ""
	}
	for p, o := range a.Partitions {
		l := leaders[txn.Partition(p)]
		if answers[o.Server] && (l == nil || !l.Open || l.Server != o.Server) {
			return true
		}
	}
	return false
}

// leaders asks the servers for the partitions that they own.
func (c *Cluster) leaders(ctx context.Context) ([]ServerStatus, map[txn.Partition]*Leader, error) {
	if c.Leaders == nil {
		return []ServerStatus{}, nil, nil
	}
	return c.Leaders.Leaders(ctx)
}

// answer is a storage's answer about its replicas, or the reason why there is none.
type answer struct {
	replicas map[txn.Partition]storageclient.ReplicaReport
	err      error
	full     bool   // the storage's disk is full
	deserted bool   // the machine answers, but no storage runs there
	address  string // address of the storage
	version  version.Version
}

// problem returns why the storage can't be used now, and what to do. It returns "" if it can.
func (a answer) problem() string {
	switch {
	case a.deserted:
		return a.err.Error() + "; start it again, or replace it if its disk is lost"
	case errors.Is(a.err, context.DeadlineExceeded):
		return a.err.Error() + "; look at its machine and the network"
	case a.err != nil:
		return a.err.Error()
	case a.full:
		return diskFull
	}
	return ""
}

const diskFull = "its disk is full: free some space, and the storage goes on by itself"

// ask asks all storages for their replicas.
func (c *Cluster) ask(ctx context.Context, storages []metadata.Storage, partitions []txn.Partition) map[string]answer {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.AskMax, askDefault))
	defer cancel()
	answers := make([]answer, len(storages))
	var wg sync.WaitGroup
	for i, s := range storages {
		wg.Go(func() { answers[i] = c.askOne(ctx, s.Name, partitions) })
	}
	wg.Wait()
	found := map[string]answer{}
	for i, s := range storages {
		answers[i].address = s.Address
		found[s.Name] = answers[i]
	}
	return found
}

func (c *Cluster) askOne(ctx context.Context, name string, partitions []txn.Partition) answer {
	if c.Storages == nil {
		return answer{err: fmt.Errorf("storage %s was not asked: this command has no connection to storages", name)}
	}
	client, ok := c.Storages.Find(name)
	if !ok {
		return answer{err: fmt.Errorf("storage %s has just been added: try again", name)}
	}
	client.Reconnect(ctx) // perhaps the operator has just started the storage
	a := answer{replicas: map[txn.Partition]storageclient.ReplicaReport{}}
	replicas, err := client.Replicas(ctx, partitions...)
	if err == nil {
		var who storageclient.Storage
		who, err = client.Describe(ctx)
		a.full, a.version = who.Full, who.Version
	}
	a.err, a.deserted = err, err != nil && client.Deserted(ctx)
	for _, r := range replicas {
		a.replicas[r.Partition] = r
	}
	return a
}

// describe returns the state of a partition, from the metadata, the storages and the
// server.
func (c *Cluster) describe(p txn.Partition, m metadata.PartitionState, leader *Leader, found map[string]answer) PartitionState {
	s := PartitionState{
		Partition: p, Generation: m.Generation, Session: m.Session, Opened: m.Opened, Target: m.Target,
		Replicas: []Replica{}, Recoveries: m.Recoveries, Leader: leader,
	}
	high := txn.None
	for _, name := range m.Replicas() {
		r := inspect(m, name, p, found[name])
		if s.Leader != nil && s.Leader.Unfit[name] != nil {
			why := s.Leader.Unfit[name]
			r.Unfit, r.Problem, r.givenUp = true, why.Error(), errors.Is(why, session.ErrGivenUp)
			r.closed, r.damaged, r.full = false, false, false
		}
		s.Replicas = append(s.Replicas, r)
		high = max(high, r.Last)
	}
	remedies(m, &s, found)
	if s.Leader != nil && s.Leader.Open {
		high = s.Leader.HighWaterMark
	}
	for i := range s.Replicas {
		if r := &s.Replicas[i]; r.Known {
			r.Lag = max(0, int64(high-r.Last))
		}
	}
	s.Health = c.health(m, s)
	if err := old(m, p, found); err != nil {
		s.Old = err.Error()
		if s.Leader == nil || !s.Leader.Open {
			s.Health = Unavailable
		}
	}
	return s
}

// inspect describes one replica. As in step 3 of the protocol, it must be the replica
// that the metadata remembers, and have installed the session that the metadata says.
func inspect(m metadata.PartitionState, name string, p txn.Partition, a answer) Replica {
	r := Replica{Storage: name, Role: RoleNewcomer, Last: txn.None, Committed: txn.None}
	member, ok := m.Member(name)
	if ok {
		r.Role, r.Recorded = RoleMember, member.Installed
	}
	held, has := a.replicas[p]
	switch {
	case a.err != nil:
		r.Problem = a.problem()
		return r
	case a.replicas == nil:
		r.Problem = fmt.Sprintf("there is no storage %s in the metadata", name)
		return r
	case !has:
		r.Problem = "it has no replica of the partition"
		return r
	}
	is := held.Promise
	r.Known, r.Incarnation, r.Promised, r.Installed = true, is.Replica.Incarnation, is.Promised, is.Installed
	r.Last, r.LastStamp, r.Committed = is.Last, session.Map(is.Map).StampAt(is.Last), is.Committed
	switch {
	case held.Closed != nil:
		r.Problem, r.closed = "its journal is damaged, so it can't take part", true
	case held.Service == storageclient.OutOfService:
		r.Problem = "it is out of service: " + availabilityOn(a.address, p)
	case held.Service != storageclient.InService:
		r.Problem = "it is " + held.Service.String()
	case ok && member.Incarnation != 0 && r.Incarnation != member.Incarnation:
		r.Problem = "it is not the replica that the metadata knows: its disk was wiped, or it was reset"
	case ok && r.Installed < member.Installed:
		r.Problem = fmt.Sprintf("it has forgotten session %d, which it had installed: an older state of its disk was restored", member.Installed)
	case len(held.Damage) > 0:
		r.Problem, r.damaged = damagedRanges(held.Damage), true
	case a.full:
		r.Problem, r.full = diskFull, true
	}
	return r
}

// availabilityOn returns the command that takes a replica back into service.
func availabilityOn(address string, p txn.Partition) string {
	return fmt.Sprintf("waltz storage availability on --storage %s --partition %d", address, p)
}

func damagedRanges(all []storagewire.Damage) string {
	first, more := all[0], ""
	if len(all) > 1 {
		more = fmt.Sprintf(" and %d more ranges", len(all)-1)
	}
	if first.Last == math.MaxInt64 {
		return fmt.Sprintf("records from %d on%s are damaged", first.First, more)
	}
	return fmt.Sprintf("records %d to %d%s are damaged", first.First, first.Last, more)
}

// remedies adds to the problem of each replica the command that ends it.
//
// Damaged records are repaired from the healthy replicas. The partition's server also does
// this every minute. So the operator can wait, but should look at the disk.
//
// A replica with a damaged journal is reset only if a majority of the members can vote
// without it. Otherwise it may have the only copy of a record.
func remedies(m metadata.PartitionState, s *PartitionState, found map[string]answer) {
	var sources []string
	able := 0
	for _, r := range s.Replicas {
		if r.Problem == "" || r.full {
			sources = append(sources, found[r.Storage].address)
		}
		if r.counts(m) {
			able++
		}
	}
	for i := range s.Replicas {
		r := &s.Replicas[i]
		replica := fmt.Sprintf("--storage %s --partition %d", found[r.Storage].address, s.Partition)
		switch {
		case r.damaged && len(sources) == 0:
			r.Problem += "; no other replica is healthy, so nothing can repair them now"
		case r.damaged:
			r.Problem += fmt.Sprintf(": waltz storage repair %s --source %s", replica, strings.Join(sources, ","))
		case r.givenUp:
			r.Problem += ": waltz storage reset " + replica
		case r.closed && quorum.Reached(able, len(m.Members)):
			r.Problem += fmt.Sprintf(": waltz storage reset %s --keep", replica)
		case r.closed:
			r.Problem += "; keep its disk, and bring the other replicas back first: only a majority of them can fill it again"
		}
	}
}

// counts reports whether a replica can vote. It can even if some records are damaged. It
// also can if the disk is full, as soon as there is room again.
func (r Replica) counts(m metadata.PartitionState) bool {
	member, ok := m.Member(r.Storage)
	return ok && r.Known && r.Incarnation == member.Incarnation && r.Installed >= member.Installed &&
		(r.Problem == "" || r.damaged || r.full)
}

func (c *Cluster) health(m metadata.PartitionState, s PartitionState) string {
	sound, able := 0, 0
	for _, r := range s.Replicas {
		if r.Role == RoleMember && r.Problem == "" {
			sound++
		}
		if r.counts(m) {
			able++
		}
	}
	switch {
	case c.Leaders != nil && s.Leader == nil, s.Leader != nil && s.Leader.Problem != "", len(m.Members) > 0 && !quorum.Reached(able, len(m.Members)):
		return Unavailable
	case sound < len(m.Members):
		return Degraded
	case len(m.Members) == 0 || !session.SameStorages(m.MemberNames(), m.Target):
		return Changing
	}
	if slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Problem != "" }) {
		return Degraded
	}
	return OK
}
