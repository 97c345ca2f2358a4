package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
)

// Rebuild has the options of [RebuildMetadata].
type Rebuild struct {
	// Founding has the name and the storages of the cluster. If Partitions or Replicas is 0, it is
	// taken from the storages.
	Founding
	ClusterKey string   // that the storages must have; default: any, if it is the same
	Lost       []string // storages of the cluster that are gone for good
	Accept     bool     // go on even if acknowledged transactions may be lost
	DryRun     bool     // change nothing
	// Clients are the options for connections to storages, without Address, Name and ClusterKey.
	Clients storageclient.Options
}

// Rebuilt is the result of [RebuildMetadata].
type Rebuilt struct {
	ClusterKey string     `json:"cluster_key"`
	Replicas   int        `json:"replicas"`
	Existed    bool       `json:"existed"` // the metadata had this cluster already, and nothing was changed
	Done       bool       `json:"done"`
	Partitions []Updated  `json:"partitions"`
	Retention  *Retention `json:"retention,omitempty"` // as the storages keep it
}

// ErrMayLose: the command has changed nothing, because acknowledged transactions may be lost.
var ErrMayLose = fmt.Errorf("%w: transactions may be lost, so nothing was changed", ErrRefused)

// rebuildAtOnce is how many partitions are rebuilt at the same time.
const rebuildAtOnce = 64

// RebuildMetadata writes the metadata of a cluster that has lost it, from what the storages say. It
// changes nothing before it has checked all storages and partitions. Then it writes the storages,
// the partitions as [Cluster.UpdateMetadata] does, and the cluster's own entry last. So it can be
// interrupted at any time and called again.
func RebuildMetadata(ctx context.Context, m metadata.Store, r Rebuild) (done Rebuilt, err error) {
	if err := r.Check(); err != nil {
		return done, err
	}
	v, err := r.survey(ctx)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, v.close()) }()
	done = Rebuilt{ClusterKey: v.key, Partitions: []Updated{}}
	if done.Existed, err = hasCluster(ctx, m, v.key); err != nil || done.Existed {
		replication, _, failed := metadata.LoadReplication(ctx, m)
		done.Done, done.Replicas = done.Existed, replication.Replicas
		return done, cmp.Or(err, failed)
	}
	f, err := v.founding()
	if err != nil {
		return done, err
	}
	done.Replicas = f.Replication.Replicas
	setting, _, err := retention.Latest(v.settings())
	if err != nil {
		return done, err
	}
	done.Retention = DescribeRetention(setting)
	plans := make([]rebuilding, f.Cluster.Partitions)
	err = parallel.Each(ctx, len(plans), rebuildAtOnce, func(ctx context.Context, p txn.Partition) (err error) {
		plans[p], err = v.plan(ctx, m, p, f)
		return err
	})
	if err != nil {
		return done, err
	}
	for _, plan := range plans {
		done.Partitions = append(done.Partitions, plan.Updated)
	}
	if r.DryRun {
		return done, nil
	}
	if !r.Accept && slices.ContainsFunc(done.Partitions, func(u Updated) bool { return len(u.Losses) > 0 }) {
		return done, ErrMayLose
	}
	if err := v.write(ctx, m, f, plans, done.Partitions); err != nil {
		return Rebuilt{}, fmt.Errorf("the metadata is not complete yet, and nothing is lost: run the command again: %w", err)
	}
	done.Done = true
	return done, nil
}

// Check returns an [ErrInvalid] if the options have mistakes.
func (r Rebuild) Check() error {
	for i, s := range r.Storages {
		if find(r.Storages[:i], s.Name).Name != "" {
			return invalidf("storage %q is named twice", s.Name)
		}
	}
	if r.Partitions < 0 || r.Partitions > metadata.ExistingPartitionsMax || r.Replicas < 0 || r.Replicas > metadata.ReplicasMax {
		return invalidf("%d partitions and %d replicas: want at most %d and %d", r.Partitions, r.Replicas, metadata.ExistingPartitionsMax, metadata.ReplicasMax)
	}
	return Founding{Partitions: 1, Storages: r.Storages}.Check()
}

// hasCluster reports whether the metadata has the cluster. It refuses metadata that is used for
// anything else.
func hasCluster(ctx context.Context, m metadata.Store, key string) (bool, error) {
	switch c, err := metadata.LoadCluster(ctx, m); {
	case errors.Is(err, metadata.ErrNotFound):
		return false, metadata.CheckNotRestoring(ctx, m)
	case err == nil && c.Key != key:
		return false, refusef("this metadata has another cluster, with key %q, and the storages belong to %q: choose another path or folder. "+
			"If that cluster was created by mistake, stop its servers and delete its path or folder", c.Key, key)
	default:
		return err == nil, err
	}
}

// founding returns the cluster that the storages belong to. Its targets are for partitions that no
// storage has.
func (v *survey) founding() (metadata.Founding, error) {
	partitions, votes := 0, map[int]int{}
	for p, all := range v.replicas {
		for _, r := range all {
			if r.Promise.Promised > 0 || !holdsNothing(r) { // otherwise only an operator has made it
				partitions = max(partitions, int(p)+1)
			}
		}
		if members, _ := v.members(p); len(members) > 0 {
			votes[len(members)]++
		}
	}
	replicas := min(replicasDefault, len(v.storages))
	for _, n := range slices.Sorted(maps.Keys(votes)) {
		if votes[n] >= votes[replicas] {
			replicas = n
		}
	}
	replicas = cmp.Or(v.Replicas, replicas)
	switch {
	case v.Partitions > 0 && v.Partitions < partitions:
		return metadata.Founding{}, refusef("the storages have partition %d, so the cluster has more than %d partitions", partitions-1, v.Partitions)
	case v.Partitions == 0 && (partitions == 0 || v.unseen() >= replicas):
		return metadata.Founding{}, refusef("the storages know of %d partitions, but others may be lost completely: say with --partitions how many the cluster had", partitions)
	}
	partitions = max(partitions, v.Partitions)
	f, err := Founding{Name: v.Name, Partitions: min(partitions, metadata.PartitionsMax), Replicas: min(replicas, len(v.storages)), Storages: v.storages}.Plan()
	f.Cluster.Key, f.Cluster.Partitions, f.Replication.Replicas = v.key, partitions, replicas
	return f, err
}

// rebuilding is the plan for one partition.
type rebuilding struct {
	Updated
	left    metadata.PartitionState // what the metadata has of the partition
	version metadata.Version
	keep    bool // left is up to date, and old servers may use it
	held    []session.Held
	target  []string
}

// plan decides what becomes of a partition, and what may be lost.
func (v *survey) plan(ctx context.Context, m metadata.Store, p txn.Partition, f metadata.Founding) (plan rebuilding, err error) {
	plan.left, plan.version, err = metadata.LoadPartition(ctx, m, p)
	if errors.Is(err, metadata.ErrNotFound) {
		plan.version, err = metadata.Absent, nil
	}
	if err != nil {
		return plan, partitionError(p, err)
	}
	plan.held = v.held(p, false)
	if err := v.checkInService(p, plan.held); err != nil {
		return plan, err
	}
	members, _ := v.members(p)
	plan.target = slices.DeleteFunc(slices.Clone(members), func(name string) bool { return find(v.storages, name).Name == "" })
	if len(plan.target) == 0 {
		plan.target = f.Targets[int(p)%len(f.Targets)]
	}
	plan.keep = v.upToDate(plan.left, plan.held)
	plan.Updated = Updated{Partition: p, Last: lastOf(plan.held), Members: plan.target, Losses: v.losses(p, plan.left, plan.held, f.Replication.Replicas)}
	return plan, nil
}

func lastOf(held []session.Held) txn.ID {
	if best, ok := session.Fullest(held); ok {
		return best.Promise.Last
	}
	return txn.None
}

// upToDate reports whether an entry that an interrupted call has left describes these replicas.
func (v *survey) upToDate(left metadata.PartitionState, held []session.Held) bool {
	var told []session.Told
	for _, h := range held {
		if m, member := left.Member(h.Storage); member && m.Incarnation != h.Promise.Replica.Incarnation {
			continue
		}
		told = append(told, h.Promise.Told(h.Storage))
	}
	known, _ := left.Compare(told)
	return known && len(left.Members) > 0 && !slices.ContainsFunc(left.Replicas(), func(name string) bool { return find(v.storages, name).Name == "" })
}

// write writes the metadata, and fills in the result of each partition.
func (v *survey) write(ctx context.Context, m metadata.Store, f metadata.Founding, plans []rebuilding, results []Updated) error {
	if err := f.SaveStorages(ctx, m); err != nil {
		return err
	}
	if _, err := retention.Recover(ctx, m, v.settings()); err != nil {
		return err
	}
	err := parallel.Each(ctx, len(plans), rebuildAtOnce, func(ctx context.Context, p txn.Partition) error {
		state, held, err := v.rebuild(ctx, m, p, plans[p])
		results[p].Done, results[p].Session, results[p].Members, results[p].Last = true, state.Session, state.Target, lastOf(held)
		return err
	})
	if err != nil {
		return err
	}
	return metadata.SaveCluster(ctx, m, f.Cluster)
}

// rebuild writes the entry of one partition. It claims its session first, in an entry without a
// target, with which no server can open the partition. So if it is interrupted, the next call does
// not take the promises for those of a session that it can't find.
func (v *survey) rebuild(ctx context.Context, m metadata.Store, p txn.Partition, plan rebuilding) (metadata.PartitionState, []session.Held, error) {
	if plan.keep {
		return plan.left, plan.held, nil
	}
	id := plan.left.Session
	claim := metadata.PartitionState{Claims: []txn.SessionID{0}}
	for _, h := range v.held(p, true) {
		if id = max(id, h.Promise.Promised); !slices.Contains(claim.Claims, h.Promise.Promised) {
			claim.Claims = append(claim.Claims, h.Promise.Promised) // plan has judged it
		}
	}
	id += 1 + txn.SessionID(rand.Int64N(session.DrawMax))
	claim.Session, claim.Claims = id, append(claim.Claims, id)
	version, err := metadata.SavePartition(ctx, m, p, claim, plan.version)
	if err != nil {
		return claim, nil, partitionError(p, err)
	}
	held, err := fence(ctx, v.find, p, id, plan.held)
	if err != nil {
		return claim, nil, err
	}
	state := metadata.PartitionState{Target: plan.target}.Renew(id, held)
	if state.Start > 0 { // a restored log may be trimmed before its storages have a setting
		err = metadata.RaiseFormat(ctx, m)
	}
	if err = errors.Join(err, retention.EndAt(ctx, m, p, lastOf(held))); err != nil {
		return claim, nil, err
	}
	_, err = metadata.SavePartition(ctx, m, p, state, version)
	return state, held, partitionError(p, err)
}
