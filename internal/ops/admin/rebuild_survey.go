package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
)

// survey is what the storages say about a cluster that has no metadata.
type survey struct {
	Rebuild
	key      string
	storages []metadata.Storage // those that answer
	clients  map[string]*storageclient.Client
	replicas map[txn.Partition]map[string]storageclient.ReplicaReport
	empty    int  // storages without replicas; their disks may have been replaced
	complete bool // a storage has named the others, so none was forgotten
}

// identifyMax is how long a storage may take to say who it is.
const identifyMax = 10 * time.Second

// survey asks all storages. It changes none of them, and makes none join a cluster.
func (r Rebuild) survey(ctx context.Context) (*survey, error) {
	v := &survey{
		Rebuild: r, key: r.ClusterKey, clients: map[string]*storageclient.Client{},
		replicas: map[txn.Partition]map[string]storageclient.ReplicaReport{},
	}
	joined, err := v.identify(ctx)
	if err == nil {
		err = v.list(ctx, joined)
	}
	if err != nil {
		return nil, errors.Join(err, v.close())
	}
	return v, nil
}

func (v *survey) close() (err error) {
	for _, c := range v.clients {
		err = errors.Join(err, c.Close())
	}
	return err
}

func (v *survey) find(storage string) (*storageclient.Client, bool) {
	c, ok := v.clients[storage]
	return c, ok
}

// unseen returns how many storages may have had replicas that are gone.
func (v *survey) unseen() int { return len(v.Lost) + v.empty }

// identify checks who answers at each address, and returns the storages that belong to the cluster.
func (v *survey) identify(ctx context.Context) (joined []metadata.Storage, err error) {
	ctx, cancel := context.WithTimeout(ctx, identifyMax)
	defer cancel()
	who, errs := make([]storageclient.Storage, len(v.Storages)), make([]error, len(v.Storages))
	var wg sync.WaitGroup
	for i, s := range v.Storages {
		o := v.Clients
		o.Address = s.Address
		wg.Go(func() { who[i], errs[i] = storageclient.Identify(ctx, o) })
	}
	wg.Wait()
	found, starts, keyOf := map[string]answer{}, map[session.Start]string{}, "--cluster-key"
	for _, name := range v.Lost {
		found[name] = answer{err: errors.New("it has no address")}
	}
	for i, s := range v.Storages {
		is := who[i]
		switch found[s.Name] = (answer{err: errs[i]}); {
		case errs[i] != nil:
			continue
		case is.Name != "" && is.Name != s.Name:
			return nil, refusef("storage %s answers at %s, not storage %s", is.Name, s.Address, s.Name)
		case is.ClusterKey == "":
			v.storages, v.empty = append(v.storages, s), v.empty+1
			continue
		case starts[is.Start] != "":
			return nil, refusef("%s and %s are the same storage: name each one once", starts[is.Start], s.Name)
		case v.key == "":
			v.key, keyOf = is.ClusterKey, "storage "+s.Name
		case v.key != is.ClusterKey:
			return nil, refusef("storage %s at %s belongs to the cluster with key %q, but %s has %q: name only the storages of one cluster", s.Name, s.Address, is.ClusterKey, keyOf, v.key)
		}
		v.storages, joined, starts[is.Start] = append(v.storages, s), append(joined, s), s.Name
	}
	if err := allAnswer(found, Update{Lost: v.Lost}); err != nil {
		return nil, err
	}
	if len(joined) == 0 {
		return nil, refusef("none of these storages belongs to a cluster: check that they were started on their own folders")
	}
	return joined, nil
}

// list asks the storages for their replicas. It refuses if they know a storage that was not named.
func (v *survey) list(ctx context.Context, joined []metadata.Storage) error {
	forgotten := map[string]string{}
	for _, s := range joined {
		o := v.Clients
		o.Address, o.Name, o.ClusterKey = s.Address, s.Name, v.key
		c, err := storageclient.New(o)
		if err != nil {
			return err
		}
		v.clients[s.Name] = c
		h, err := c.Holdings(ctx)
		switch {
		case err != nil:
			return err
		case h.Name != "" && h.Name != s.Name:
			return refusef("the storage at %s was called %s, not %s: give it its old name", s.Address, h.Name, s.Name)
		case len(h.Replicas) == 0:
			v.empty++
		}
		for _, r := range h.Replicas {
			if v.replicas[r.Partition] == nil {
				v.replicas[r.Partition] = map[string]storageclient.ReplicaReport{}
			}
			v.replicas[r.Partition][s.Name] = r
		}
		for name, address := range h.Storages {
			if v.complete = true; find(v.Storages, name).Name == "" && !slices.Contains(v.Lost, name) {
				forgotten[name] = address
			}
		}
	}
	var advice []string
	for _, name := range slices.Sorted(maps.Keys(forgotten)) {
		advice = append(advice, fmt.Sprintf("add --storage %s=%s, or --lost %[1]s if it is gone for good", name, forgotten[name]))
	}
	if len(advice) > 0 {
		return refusef("the storages know of others, which may have transactions that they lack: %s", strings.Join(advice, "; "))
	}
	return nil
}

// held returns the replicas of a partition that can promise a session, or all of them.
func (v *survey) held(p txn.Partition, all bool) (held []session.Held) {
	for _, name := range slices.Sorted(maps.Keys(v.replicas[p])) {
		if r := v.replicas[p][name]; all || r.Closed == nil && r.Service == storageclient.InService {
			held = append(held, session.Held{Storage: name, Promise: r.Promise})
		}
	}
	return held
}

// settings returns the copies of the retention that the replicas keep.
func (v *survey) settings() (all [][]byte) {
	for _, replicas := range v.replicas {
		all = append(all, settingsOf(replicas)...)
	}
	return all
}

// checkInService refuses a replica that is only out of service, and may have more than the others.
func (v *survey) checkInService(p txn.Partition, held []session.Held) error {
	best, _ := session.Fullest(held)
	for _, h := range v.held(p, true) {
		if r := v.replicas[p][h.Storage]; r.Closed == nil && r.Service == storageclient.OutOfService && h.Promise.Reached() >= max(best.Promise.Reached(), 1) {
			command := availabilityOn(find(v.storages, h.Storage).Address, p)
			return &RemedyError{refusef("the replica of partition %d on storage %s is out of service: %s", p, h.Storage, command), []string{command}}
		}
	}
	return nil
}

// members returns the members of the latest session that a replica has installed. If no storage was
// told who they are, it returns those that have installed it, and false.
func (v *survey) members(p txn.Partition) (members []string, told bool) {
	latest := txn.SessionID(0)
	for _, r := range v.replicas[p] {
		latest = max(latest, r.Promise.Installed)
	}
	for _, h := range v.held(p, true) {
		r := v.replicas[p][h.Storage]
		switch {
		case latest == 0 || r.Promise.Installed != latest:
		case len(r.Members) > 0:
			return r.Members, true
		default:
			members = append(members, h.Storage)
		}
	}
	return members, false
}

// losses describes what may be lost if a partition goes on with the fullest of these logs. Nothing is,
// if every majority of the last members has one of them, and none has promised a later session that
// may have opened on storages that nobody sees.
func (v *survey) losses(p txn.Partition, left metadata.PartitionState, held []session.Held, replicas int) []string {
	all := append([]string{}, diverged(held)...)
	best, found := session.Fullest(held)
	members, told := v.members(p)
	blind := v.unseen() > 0 || !v.complete
	switch {
	case !found && (blind || len(held) < len(v.replicas[p]) || len(held) == 0):
		return append(all, "no storage has a usable replica of this partition: it would start empty")
	case !found:
		return all
	case len(members) == 0:
		return append(all, "no replica has taken part in a session: if a restore has not finished, run it again instead")
	}
	count, absent, later := len(members), 0, 0
	if !told {
		count = max(count, cmp.Or(v.Replicas, replicasDefault), replicas)
		absent = count - len(members)
	}
	for _, name := range members {
		i := slices.IndexFunc(held, func(h session.Held) bool { return h.Storage == name })
		switch {
		case i < 0 || held[i].Promise.Installed == 0:
			absent++
		case held[i].Promise.Promised > best.Promise.Reached() && !slices.Contains(left.Claims, held[i].Promise.Promised):
			later++
		}
	}
	switch {
	case quorum.Reached(absent, count) && !told:
		all = append(all, fmt.Sprintf("only %s has the last session: name the other storages, or say with --replicas that there were fewer than %d replicas", strings.Join(members, ","), count))
	case quorum.Reached(absent, count):
		all = append(all, fmt.Sprintf("a majority of the members %s is lost or damaged: transactions after %d may be lost, so rebuild the views that are further", strings.Join(members, ","), best.Promise.Last))
	case blind && later > 0 && quorum.Reached(absent+later, count):
		all = append(all, fmt.Sprintf("a server has begun a session after session %d, but no storage has its log: transactions after %d may be lost with a storage that is not here", best.Promise.Reached(), best.Promise.Last))
	}
	return all
}
