package reactor

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// recordingMax is how many records of due tasks an instance appends to a partition at a time.
// Further ones wait.
const recordingMax = 256

// record appends a record for each due task, unless the partition has its key. by is the task
// that has found them, or nil.
func (l *lane) record(ctx context.Context, by *reaction.Task, all []reaction.Due, key func(*reaction.Due) string) error {
	p := l.r.byNumber[l.Partition]
	select {
	case <-l.begun: // an earlier record would be before the lane's start
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	g, ctx := errgroup.WithContext(ctx)
	for i := range all {
		select {
		case p.recording <- struct{}{}:
		case <-ctx.Done():
			if err := g.Wait(); err != nil {
				return err
			}
			return ctx.Err()
		}
		g.Go(func() error {
			defer func() { <-p.recording }()
			record := &reaction.Record{Step: reaction.BecameDue, Service: l.Service, Reaction: l.Name, Due: &all[i], By: by}
			_, _, err := l.r.Host.Commit(ctx, l.Partition, key(record.Due), record)
			return err
		})
	}
	return g.Wait()
}

// RecordDue opens tasks of a fan-out in a partition, unless they exist. It waits while the log is
// unavailable.
func (a *Attempt) RecordDue(ctx context.Context, p waltz.Partition, all ...reaction.Due) error {
	l := a.l.laneIn(p)
	return l.r.Persist(ctx, "record the rows of "+l.Name, func(ctx context.Context) error {
		return l.record(ctx, &a.Task, all, l.FanOutKey)
	})
}

// readDue sets Found and Origin.
func (a *Attempt) readDue() error {
	a.Origin = &a.Cause
	if a.Cause.Header != reaction.Header || a.l.Source == "" {
		return nil
	}
	r, err := reaction.Parse(a.Cause.Data)
	if err != nil || r.Due == nil || (r.Due.FanOut == nil) != (a.l.Header == reaction.NoHeader) {
		return Final(errors.New("the cause has the idempotency key of a due task, and is not its record"))
	}
	a.Found = r.Due
	f := a.Found.FanOut
	if f == nil {
		return nil
	}
	if c := a.l.origin.Load(); c != nil && c.Partition == f.Partition && c.ID == f.ID && c.Stamp == f.Stamp {
		a.Origin = c
		return nil
	}
	return a.l.r.Persist(a.ctx, "read the cause of "+a.Reaction, func(ctx context.Context) (err error) {
		a.Origin, err = a.l.r.causeOf(ctx, reaction.Task{Lane: reaction.Lane{Partition: f.Partition}, ID: f.ID, Stamp: f.Stamp})
		a.l.origin.Store(a.Origin)
		if errors.Is(err, waltz.ErrCorrupt) {
			return Final(err)
		}
		return err
	})
}
