package backlog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// State is the state of a lane, as far as the service's database has applied the log.
type State struct {
	reaction.Lane
	Claim     reaction.Claim
	ClaimedAt time.Time // of the last claim
	Settled   waltz.ID  // no task up to here is open

	Open     int       // tasks that have no outcome, and are not dead-lettered
	More     bool      // there may be more, because the count has reached its limit
	Oldest   waltz.ID  // the cause of the oldest open task, if there is one
	OldestAt time.Time // of that cause
}

// The lanes of a reaction together count about openMax tasks, and each at least openMin.
const openMax, openMin = 10_000, 100

// pastWait is how long the lanes of a subscription together count the events from before it began.
const pastWait = time.Second

// Counter counts the open tasks of one service in one database. It remembers what it has read, so a
// further count reads only the new transactions. The zero value is ready. It is for one goroutine.
type Counter struct {
	partitions map[waltz.Partition]*partition
}

type partition struct {
	mark  waltz.ID // at which its lanes and their claims were looked up
	lanes []*lane
}

type lane struct {
	State
	claimID waltz.ID
	read    waltz.ID         // each open task up to here is in tasks
	tasks   []reaction.Timed // in the order of the log, with the times of their causes
}

// Count returns all lanes of a service. After an error, the next call continues where this one was.
func (c *Counter) Count(ctx context.Context, log *waltz.Client, x *reaction.Index) ([]State, error) {
	if c.partitions == nil {
		c.partitions = map[waltz.Partition]*partition{}
	}
	var all []State
	for _, number := range x.Set() {
		p := c.partitions[number]
		if p == nil || p.mark > x.Mark(number) { // the database was rebuilt
			p = &partition{mark: waltz.None}
			c.partitions[number] = p
		}
		if err := p.findLanes(ctx, log, x, number); err != nil {
			return nil, err
		}
		for _, l := range p.lanes {
			if err := l.count(ctx, log, x, max(openMin, openMax/len(x.Set()))); err != nil {
				return nil, err
			}
			all = append(all, l.State)
		}
	}
	return all, nil
}

// findLanes looks up the lanes and their claims.
func (p *partition) findLanes(ctx context.Context, log *waltz.Client, x *reaction.Index, number waltz.Partition) error {
	if p.mark == x.Mark(number) {
		return nil
	}
	lanes, err := x.Lanes(ctx, number)
	if err != nil {
		return err
	}
	for _, found := range lanes {
		known := slices.ContainsFunc(p.lanes, func(l *lane) bool { return l.Lane == found })
		if !known && found.Reaction != reaction.StableMarker {
			p.lanes = append(p.lanes, &lane{State: State{Lane: found}, claimID: waltz.None, read: waltz.None})
		}
	}
	for _, l := range p.lanes {
		if err := l.readClaim(ctx, log, x); err != nil {
			return err
		}
	}
	p.mark = x.Mark(number)
	return nil
}

func (l *lane) readClaim(ctx context.Context, log *waltz.Client, x *reaction.Index) error {
	id, err := x.LastClaim(ctx, l.Lane)
	if err != nil || id == l.claimID || id == waltz.None {
		return err
	}
	last, err := Records(log, x).Fetch(ctx, l.Partition, []waltz.ID{id})
	if err != nil {
		return err
	}
	claim, err := l.ParseClaim(id, last[0].Key, last[0].Data)
	if err == nil && claim.Partial() {
		claim, err = CompleteClaim(ctx, log, x, l.Lane)
	}
	expired := waltz.None
	if err == nil && claim.Log != log.LogID() {
		expired, err = Expired(ctx, log, x, l.Lane)
	}
	if err != nil {
		return err
	}
	if !maps.Equal(claim.Kinds, l.Claim.Kinds) {
		l.read = waltz.None
		l.tasks = nil
	}
	l.claimID = id
	l.Claim = claim
	l.ClaimedAt = last[0].Time
	l.Settled = max(claim.SettledIn(log.LogID()), expired)
	l.read = max(l.read, l.Settled)
	l.tasks = slices.DeleteFunc(l.tasks, func(t reaction.Timed) bool { return t.ID <= l.Settled })
	return nil
}

func (l *lane) count(ctx context.Context, log *waltz.Client, x *reaction.Index, limit int) error {
	open, err := x.StillOpen(ctx, l.tasks)
	if err != nil {
		return err
	}
	l.tasks = open
	if l.Claim.Filling() {
		// The past may be long, or in an archive that is away. That must not hide the other lanes, and More tells.
		limited, cancel := context.WithTimeout(ctx, pastWait/time.Duration(len(x.Set())))
		defer cancel()
		_ = l.readCauses(limited, log, x, limit)
	} else if err := l.readCauses(ctx, log, x, limit); err != nil {
		return err
	}
	l.Open = len(l.tasks)
	l.More = l.read < x.Mark(l.Partition)
	l.OldestAt = time.Time{}
	if l.Open > 0 {
		l.Oldest = l.tasks[0].ID
		l.OldestAt = l.tasks[0].At
	}
	return nil
}

// readCauses adds the open tasks up to the mark of the index, until the lane has limit.
func (l *lane) readCauses(ctx context.Context, log *waltz.Client, x *reaction.Index, limit int) error {
	end := x.Mark(l.Partition)
	if l.read >= end || len(l.tasks) >= limit {
		return nil
	}
	causes := l.Causes(&l.Claim)
	o := waltz.SubscribeOptions{Partition: l.Partition, From: l.read + 1, HeadersOnly: true, BufferBytes: 256 << 10}
	for batch, err := range logscan.Batches(ctx, log, o, end, 1000) {
		if err != nil {
			return err
		}
		var found []reaction.Timed
		for _, c := range batch.Transactions {
			if c.ID <= end && causes.Has(&c) {
				found = append(found, reaction.Timed{Task: reaction.Task{Lane: l.Lane, ID: c.ID, Stamp: c.Stamp}, At: c.Time})
			}
		}
		if found, err = x.StillOpen(ctx, found); err != nil {
			return err
		}
		l.tasks = append(l.tasks, found...)
		l.read = min(batch.HighWaterMark, end)
		if len(l.tasks) >= limit {
			break
		}
	}
	return nil
}
