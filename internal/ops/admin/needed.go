package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
)

var (
	// ErrNeeded: the log can't do without a replica, or nobody can tell that it can.
	ErrNeeded = errors.New("the log can't do without this replica")
	// ErrUnchecked: the storage or its servers are of an older release.
	ErrUnchecked = errors.New("the storage does not know the other replicas, so nobody has checked that the log can do without this one")
)

// OneReplica names a replica for commands that have no metadata, only the address of its storage. They
// learn from that storage where the others are.
type OneReplica struct {
	Storage   *storageclient.Client
	Partition txn.Partition
	// Others are the options for connections to the other storages, without Address and Name.
	Others storageclient.Options
}

// Release checks that the log can do without the replica, and returns the announcement with which the
// caller must remove or reset it. Calls for different replicas of a partition can't overlook each
// other, because each announces its replica before it looks at the others. Errors: [ErrNeeded],
// [ErrUnchecked].
func (r OneReplica) Release(ctx context.Context) (storageclient.Announcement, error) {
	a := storageclient.Announcement(rand.Uint64() | 1)
	own, err := r.Storage.Announce(ctx, r.Partition, a)
	if err != nil {
		return 0, err
	}
	if err := r.check(ctx, own); err != nil {
		withdrawing, cancel := context.WithTimeout(context.WithoutCancel(ctx), askDefault)
		defer cancel()
		_ = r.Storage.Withdraw(withdrawing, r.Partition, a) // otherwise it ends by itself
		return 0, err
	}
	return a, nil
}

// Check is like Release, but announces nothing.
func (r OneReplica) Check(ctx context.Context) error {
	own, err := r.Storage.Holdings(ctx, r.Partition)
	if err != nil {
		return err
	}
	return r.check(ctx, own)
}

// A member that is behind gets lagLooks looks, lagPause apart. Under load, some member always is.
const (
	lagLooks = 20
	lagPause = 100 * time.Millisecond
)

func (r OneReplica) check(ctx context.Context, own storageclient.Holdings) error {
	if len(own.Replicas) == 0 || holdsNothing(own.Replicas[0]) {
		return nil
	}
	if len(own.Storages) == 0 {
		return ErrUnchecked
	}
	found := r.askAll(ctx, own)
	addresses, committed := map[string]string{}, txn.None
	for name, s := range found {
		if s.err == nil && name != own.Name {
			addresses[name] = s.address
		}
		if s.has && s.Promise.Installed == latest(found) {
			committed = max(committed, s.Promise.Committed)
		}
	}
	for look := 1; ; look++ {
		err := spare(r.Partition, own.Name, found, committed)
		if err == nil || look == lagLooks || spare(r.Partition, own.Name, found, txn.None) != nil {
			return err
		}
		if retry.Sleep(ctx, lagPause) != nil {
			return err
		}
		maps.Copy(found, r.ask(ctx, addresses))
	}
}

// holdsNothing reports whether a replica has no record and no vote, or is being deleted anyway.
func holdsNothing(r storageclient.ReplicaReport) bool {
	return r.Service == storageclient.Removing || r.Closed == nil && r.Promise.Last == txn.None && r.Promise.Installed == 0
}

// sighting is what one storage says about one partition.
type sighting struct {
	storageclient.ReplicaReport
	has      bool // there is a replica
	address  string
	storages map[string]string
	err      error
}

// askAll asks the storages that own knows, and then those that only they know.
func (r OneReplica) askAll(ctx context.Context, own storageclient.Holdings) map[string]sighting {
	found := map[string]sighting{own.Name: {ReplicaReport: own.Replicas[0], has: true, storages: own.Storages}}
	for {
		next := map[string]string{}
		for _, s := range found {
			for name, address := range s.storages {
				if _, asked := found[name]; !asked {
					next[name] = address
				}
			}
		}
		if len(next) == 0 {
			return found
		}
		maps.Copy(found, r.ask(ctx, next))
	}
}

func (r OneReplica) ask(ctx context.Context, addresses map[string]string) map[string]sighting {
	ctx, cancel := context.WithTimeout(ctx, askDefault)
	defer cancel()
	found := map[string]sighting{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for name, address := range addresses {
		wg.Go(func() {
			h, err := r.askOne(ctx, name, address)
			s := sighting{has: len(h.Replicas) > 0, address: address, storages: h.Storages, err: err}
			if s.has {
				s.ReplicaReport = h.Replicas[0]
			}
			mu.Lock()
			defer mu.Unlock()
			found[name] = s
		})
	}
	wg.Wait()
	return found
}

func (r OneReplica) askOne(ctx context.Context, name, address string) (h storageclient.Holdings, err error) {
	o := r.Others
	o.Name, o.Address = name, address
	c, err := storageclient.New(o)
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if who, err := c.Describe(ctx); err != nil || who.ClusterKey == "" { // any other call would make it join the cluster
		return h, err
	}
	if h, err = c.Holdings(ctx, r.Partition); err == nil && h.Name != "" && h.Name != name {
		return storageclient.Holdings{}, fmt.Errorf("storage %s answers at %s", h.Name, address)
	}
	return h, err
}

// latest returns the highest session that a replica has installed.
func latest(found map[string]sighting) (session txn.SessionID) {
	for _, s := range found {
		session = max(session, s.Promise.Installed)
	}
	return session
}

// spare returns [ErrNeeded] unless a majority of the members of the latest session remains without the
// replica on own. A member counts if it has the log up to committed. One of them must be undamaged.
func spare(p txn.Partition, own string, found map[string]sighting, committed txn.ID) error {
	session := latest(found)
	var members []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if s := found[name]; session > 0 && s.Promise.Installed == session && len(s.Members) > 0 {
			members = s.Members
		}
	}
	if len(members) == 0 {
		return fmt.Errorf("%w: no storage that answers knows the members of partition %d: start the other storages and a server", ErrNeeded, p)
	}
	sound, undamaged := 0, 0
	var why []string
	for _, name := range members {
		if name == own {
			continue
		}
		s := found[name]
		if problem := s.problem(session, committed); problem != "" {
			why = append(why, "storage "+name+" "+problem)
			continue
		}
		if sound++; !slices.ContainsFunc(s.Damage, storagewire.Damage.LostRecords) {
			undamaged++
		}
	}
	switch {
	case !quorum.Reached(sound, len(members)):
		if len(why) == 0 {
			why = []string{"first move the partition to other storages (waltz cluster move)"}
		}
		return fmt.Errorf("%w: partition %d needs %d of its members %s, and %d would be left: %s",
			ErrNeeded, p, len(members)/2+1, strings.Join(members, ","), sound, strings.Join(why, "; "))
	case undamaged == 0:
		return fmt.Errorf("%w: all other members of partition %d have damaged records: repair them first", ErrNeeded, p)
	}
	return nil
}

// problem says why a member can't stand in for another one, or returns "".
func (s sighting) problem(session txn.SessionID, committed txn.ID) string {
	switch {
	case s.err != nil:
		return fmt.Sprintf("does not answer (%v)", s.err)
	case !s.has || s.Service >= storageclient.Unassigned:
		return "has no replica"
	case s.Leaving:
		return "is being removed or reset by another command"
	case s.Closed != nil:
		return "has a damaged journal"
	case s.Service != storageclient.InService:
		return "is " + s.Service.String()
	case s.Promise.Installed != session || s.Promise.Last < committed:
		return "has not caught up yet"
	}
	return ""
}
