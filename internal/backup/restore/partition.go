package restore

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

const (
	// partitionsInFlightMax is how many partitions are worked on at the same time. They share syncs.
	partitionsInFlightMax = 64
	// callMax is how long a storage may take for one message.
	callMax = 2 * time.Minute
)

// partition is one partition of the new log. After open, all its replicas end at the same record.
type partition struct {
	number   txn.Partition
	target   []string
	version  metadata.Version // of its state in the metadata
	session  txn.SessionID
	replicas []*replica
	start    start

	last  txn.ID        // the last record that the replicas have, or that is on its way to them
	stamp txn.SessionID // of last
	// unproven means that the records are from an earlier attempt, and that the backup has not shown
	// yet that it has the last of them, too.
	unproven bool
}

// replica is a replica with its answer to Open.
type replica struct {
	Storage
	name    string
	promise session.Promise
}

// each calls do for all partitions, several at a time.
func (a *attempt) each(ctx context.Context, do func(context.Context, *partition) error) error {
	return parallel.Each(ctx, len(a.partitions), partitionsInFlightMax, func(ctx context.Context, i int) error {
		return do(ctx, a.partitions[i])
	})
}

// send calls do for all replicas at the same time.
func (p *partition) send(ctx context.Context, do func(context.Context, *replica) error) error {
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	for _, r := range p.replicas {
		g.Go(func() error {
			if err := do(ctx, r); err != nil {
				return overtaken(fmt.Errorf("partition %d on storage %s: %w", p.number, r.name, err))
			}
			return nil
		})
	}
	return g.Wait()
}

// open lets all replicas promise the session.
func (p *partition) open(ctx context.Context, storages map[string]Storage) error {
	for _, name := range p.target {
		p.replicas = append(p.replicas, &replica{Storage: storages[name], name: name})
	}
	err := p.send(ctx, func(ctx context.Context, r *replica) (err error) {
		r.promise, err = r.Open(ctx, session.Open{Partition: p.number, Session: p.session})
		return err
	})
	if err != nil {
		return err
	}
	names := map[session.Incarnation]string{}
	for _, r := range p.replicas {
		if other, twice := names[r.promise.Replica.Incarnation]; twice {
			return fmt.Errorf("storages %s and %s are the same storage node: each name needs its own", other, r.name)
		}
		names[r.promise.Replica.Incarnation] = r.name
	}
	return p.checkStart()
}

// align keeps the records that all replicas have, up to end.
func (p *partition) align(ctx context.Context, end txn.ID) error {
	for _, r := range p.replicas {
		end = min(end, r.promise.Last)
	}
	stamp := session.Map(p.replicas[0].promise.Map).StampAt(end)
	for _, r := range p.replicas {
		if session.Map(r.promise.Map).StampAt(end) != stamp {
			return p.empty(ctx)
		}
	}
	return p.truncate(ctx, end, stamp)
}

// empty drops all records from the start on.
func (p *partition) empty(ctx context.Context) error {
	return p.truncate(ctx, p.start.id-1, p.start.stamp())
}

// truncate drops the records above last.
func (p *partition) truncate(ctx context.Context, last txn.ID, stamp txn.SessionID) error {
	p.last, p.stamp, p.unproven = last, stamp, last >= p.start.id
	return p.send(ctx, func(ctx context.Context, r *replica) error {
		if r.promise.Last <= last {
			return nil
		}
		return r.Truncate(ctx, session.Truncate{Partition: p.number, Session: p.session, Replica: r.promise.Replica, Last: last})
	})
}

// install installs the session, and asks the replicas for their new state.
func (p *partition) install(ctx context.Context) error {
	return p.send(ctx, func(ctx context.Context, r *replica) error {
		err := r.Install(ctx, session.Install{Partition: p.number, Session: p.session, Replica: r.promise.Replica, Last: p.last})
		if err != nil {
			return err
		}
		return p.askAgain(ctx, r)
	})
}

// askAgain replaces the promise of a replica with its present state.
func (p *partition) askAgain(ctx context.Context, r *replica) error {
	now, err := r.Open(ctx, session.Open{Partition: p.number, Session: p.session})
	if err == nil && now.Replica.Incarnation != r.promise.Replica.Incarnation {
		err = session.ErrWiped
	}
	r.promise = now
	return err
}

func (p *partition) held() (all []session.Held) {
	for _, r := range p.replicas {
		all = append(all, session.Held{Storage: r.name, Promise: r.promise})
	}
	return all
}

func (p *partition) save(ctx context.Context, m metadata.Store, state metadata.PartitionState) (err error) {
	p.version, err = metadata.SavePartition(ctx, m, p.number, state, p.version)
	return err
}
