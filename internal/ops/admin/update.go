package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
)

// Update has the options of [Operator.UpdateMetadata].
type Update struct {
	Partitions []txn.Partition // default: all
	Accept     bool            // go on even if acknowledged transactions may be lost
	Lost       []string        // storages that don't answer, and that the operator knows to be lost
}

// Updated is the result for one partition.
type Updated struct {
	Partition txn.Partition `json:"partition"`
	Done      bool          `json:"done"`
	Session   txn.SessionID `json:"session"` // storages refuse all lower sessions now; 0 if Done is false
	Members   []string      `json:"members"` // the members from now on
	Last      txn.ID        `json:"last"`    // last transaction of the fullest log
	Losses    []string      `json:"losses"`  // what may be lost, in words
}

// UpdateMetadata implements [Operator].
//
// It asks all storages of the cluster, because old metadata may not know which of them
// have the partition. Then every replica promises one session that is above all others.
// From there on, no server can change the replicas, whatever metadata it has. So their
// answers are final, and the metadata is written from them by compare-and-set. If the
// call fails before that, nothing is lost: the metadata is still old, and the call can be
// repeated.
func (c *Cluster) UpdateMetadata(ctx context.Context, u Update) ([]Updated, error) {
	cluster, err := metadata.LoadCluster(ctx, c.Metadata)
	if err != nil {
		return nil, err
	}
	storages, err := metadata.ListStorages(ctx, c.Metadata)
	if err != nil {
		return nil, err
	}
	if len(u.Partitions) == 0 {
		for p := range cluster.Partitions {
			u.Partitions = append(u.Partitions, txn.Partition(p))
		}
	}
	found := c.ask(ctx, storages, u.Partitions)
	if err := allAnswer(found, u); err != nil {
		return nil, err
	}
	if err := c.recoverRetention(ctx, storages); err != nil {
		return nil, err
	}
	all := []Updated{}
	for _, p := range u.Partitions {
		done, old, err := c.update(ctx, p, found, u)
		if old {
			all = append(all, done)
		}
		if err != nil {
			return all, err
		}
	}
	if slices.ContainsFunc(all, func(one Updated) bool { return !one.Done }) {
		return all, refusef("some partitions were not changed: read what may be lost, and accept it")
	}
	return all, nil
}

// allAnswer returns an error if a storage does not answer and is not named as lost. It
// may have transactions that no other storage has.
func allAnswer(found map[string]answer, u Update) error {
	var silent, why []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		switch lost := slices.Contains(u.Lost, name); {
		case found[name].err == nil && lost && !hasClosed(found[name]):
			return refusef("storage %s answers: it is not lost", name)
		case found[name].err != nil && !lost:
			silent, why = append(silent, name), append(why, fmt.Sprintf("storage %s does not answer (%v)", name, found[name].err))
		}
	}
	for _, name := range u.Lost {
		if _, ok := found[name]; !ok {
			return invalidf("there is no storage %q", name)
		}
	}
	if len(silent) == 0 {
		return nil
	}
	return refusef("%s: it may have transactions that no other storage has. Start it and try again, or add --lost %s if its disk is destroyed",
		strings.Join(why, "; "), strings.Join(silent, ","))
}

// hasClosed reports whether a storage has a replica whose journal is damaged.
func hasClosed(a answer) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(a.replicas)), func(r storageclient.ReplicaReport) bool { return r.Closed != nil })
}

// old returns an error if a partition's metadata is older than the storages.
func old(m metadata.PartitionState, p txn.Partition, found map[string]answer) error {
	var told []session.Told
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if a := found[name]; a.err == nil {
			told = append(told, a.replicas[p].Promise.Told(name)) // if there is no replica, all values are 0
		}
	}
	_, err := m.Compare(told)
	return err
}

// update brings one partition's metadata up to date, if it is old.
func (c *Cluster) update(ctx context.Context, p txn.Partition, found map[string]answer, u Update) (done Updated, isOld bool, err error) {
	m, version, err := metadata.LoadPartition(ctx, c.Metadata, p)
	if err != nil {
		return done, false, partitionError(p, err)
	}
	if old(m, p, found) == nil {
		return done, false, nil
	}
	held, err := usable(p, found, u)
	if err != nil {
		return done, false, err
	}
	best, _ := session.Fullest(held)
	setting, _, err := metadata.LoadRetention(ctx, c.Metadata)
	if err == nil {
		err = retentionError(retention.CheckEnd(setting, p, m, best.Promise))
	}
	if err != nil {
		return done, false, err
	}
	done = Updated{Partition: p, Last: best.Promise.Last, Members: []string{}, Losses: mayBeLost(best, held, u)}
	if len(done.Losses) > 0 && !u.Accept {
		return done, true, nil
	}
	id := m.Session
	for _, h := range held {
		id = max(id, h.Promise.Promised)
	}
	id += 1 + txn.SessionID(rand.Int64N(session.DrawMax))
	if held, err = fence(ctx, c.Storages.Find, p, id, held); err != nil {
		return done, true, err
	}
	if err := retention.EndAt(ctx, c.Metadata, p, lastOf(held)); err != nil {
		return done, true, err
	}
	m = m.Renew(id, held)
	if _, err := metadata.SavePartition(ctx, c.Metadata, p, m, version); err != nil {
		return done, true, partitionError(p, err)
	}
	best, _ = session.Fullest(held)
	done.Done, done.Session, done.Members, done.Last = true, id, m.MemberNames(), best.Promise.Last
	c.logger().Warn("metadata brought up to date with the storages", "partition", p, "session", int64(id), "members", done.Members, "last", int64(done.Last))
	return done, true, nil
}

// usable returns the partition's replicas that can promise a session. If another replica
// can't, but may have more than these, usable returns an error.
func usable(p txn.Partition, found map[string]answer, u Update) (held []session.Held, err error) {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		r, ok := found[name].replicas[p]
		switch {
		case !ok:
		case r.Closed == nil && r.Service == storageclient.InService:
			held = append(held, session.Held{Storage: name, Promise: r.Promise})
		default:
			others = append(others, name)
		}
	}
	best, _ := session.Fullest(held)
	for _, name := range others {
		r := found[name].replicas[p]
		switch {
		case slices.Contains(u.Lost, name) || r.Closed == nil && r.Promise.Reached() < best.Promise.Reached():
		case r.Closed != nil:
			return nil, refusef("the replica of partition %d on storage %s has a damaged journal, and may have transactions that no other replica has: to go on without it, add --lost %[2]s", p, name)
		default:
			command := availabilityOn(found[name].address, p)
			return nil, &RemedyError{refusef("the replica of partition %d on storage %s is %s: %s", p, name, r.Service, command), []string{command}}
		}
	}
	return held, nil
}

// mayBeLost describes what may be lost.
func mayBeLost(best session.Held, held []session.Held, u Update) (all []string) {
	if len(u.Lost) > 0 {
		all = append(all, lostWith(u.Lost, best.Promise.Last))
	}
	all = append(all, diverged(held)...)
	beyond, members := 0, 0
	for _, h := range held {
		if h.Promise.Installed == best.Promise.Installed {
			members++
			if h.Promise.Promised > best.Promise.Installed {
				beyond++
			}
		}
	}
	if beyond > members/2 && len(u.Lost) == 0 {
		all = append(all, fmt.Sprintf("a server has begun a session after session %d, but no storage has its log: if the partition was moved to a storage that this metadata does not name, "+
			"add that storage first (waltz cluster storage add)", best.Promise.Installed))
	}
	return all
}

// diverged describes the committed transactions that the fullest log lacks.
func diverged(held []session.Held) (all []string) {
	best, _ := session.Fullest(held)
	for _, h := range held {
		agreed := session.Agreement(h.Promise.Map, h.Promise.Last, best.Promise.Map, best.Promise.Last)
		if agreed < h.Promise.Committed {
			all = append(all, fmt.Sprintf("storage %s has the committed transactions %d to %d, but the fullest log, on storage %s, does not have them", h.Storage, agreed+1, h.Promise.Committed, best.Storage))
		}
	}
	return all
}

// fence lets every replica promise a session, and returns the states that they have from
// then on.
func fence(ctx context.Context, find func(string) (*storageclient.Client, bool), p txn.Partition, id txn.SessionID, held []session.Held) (fenced []session.Held, err error) {
	for _, h := range held {
		client, ok := find(h.Storage)
		if !ok {
			return nil, fmt.Errorf("storage %s has just been removed: try again", h.Storage)
		}
		promise, err := client.Open(ctx, session.Open{Partition: p, Session: id, After: h.Promise.Promised})
		if why, _ := session.Refused(err); why == session.Overtaken || why == session.Fenced {
			return nil, refusef("another server uses partition %d now, with other metadata: stop that server and try again: %w", p, err)
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("partition %d was not changed: try again", p), err)
		}
		fenced = append(fenced, session.Held{Storage: h.Storage, Promise: promise})
	}
	return fenced, nil
}
