package applier

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// reader is the function of [Applier.Snapshot], without the type of its handle.
type reader = func(ctx context.Context, s any, at txcontext.State) error

// untyped has the methods of a driver whose handles are passed as any.
type untyped struct {
	applyStep func(ctx context.Context, s *driver.Step[any]) error
	aside     func(ctx context.Context, work workFunc) error // without keep
	readEarly func(ctx context.Context, r driver.Ref, key string, read reader) error
	// readLazily is nil if the driver has no lazy snapshots.
	readLazily   func(ctx context.Context, r driver.Ref, start lookup.Start, read func(context.Context, any) error) error
	snapshotsMax int
}

// opening is a snapshot of a partition that may begin.
type opening struct {
	*partition
	began time.Time
}

// note must pass the snapshot's state.
func (o opening) note(at txcontext.State) error {
	if err := o.noteLoss(o.seen.Add(at.Mark, at.Stamp)); err != nil {
		return err
	}
	o.setMark(at.Mark, o.began)
	return nil
}

// snapshot implements [Applier.Snapshot].
func (a *engine) snapshot(ctx context.Context, p waltz.Partition, key string, read reader) error {
	o, err := a.beforeSnapshot(ctx, p, key)
	if err != nil {
		return err
	}
	if e := a.claimExecution(ctx, p); e != nil {
		defer e.claimed.Store(false)
		return e.snapshot(ctx, o, key, read)
	}

	return o.read(ctx, key, func(ctx context.Context, s any, at txcontext.State) error {
		if a.values != nil {
			ctx = values.WithReader(ctx, values.Snapshot{Set: a.values, Conn: a.connOf(s)})
		}
		return read(ctx, s, at)
	})
}

// read begins the snapshot, and then calls read.
func (o opening) read(ctx context.Context, key string, read reader) error {
	return o.a.readEarly(ctx, o.ref, key, func(ctx context.Context, s any, at txcontext.State) error {
		if err := o.note(at); err != nil {
			return err
		}
		return read(ctx, s, at)
	})
}

// UseMemory is for the packages of the databases, which call it before anybody uses the view.
func (a *engine) UseMemory(open func(values.Host, Options) values.Memory) {
	if a.guards == nil || a.readLazily == nil {
		return
	}
	_, dialect := a.db.Pool()
	if a.values == nil && (dialect == sqldialect.SQLite || a.o.NoKeys) { // it would save no round trip
		return
	}

	h := values.Host{Changes: a.changesIn, Dialect: dialect, LookUp: a.lookups(), Differs: a.noteDifference, Unlocked: a.noteUnlocked}
	h.Snapshot = func(ctx context.Context, p waltz.Partition, key string, read func(context.Context, sqltable.Conn, txcontext.State) error) error {
		o, err := a.beforeSnapshot(ctx, p, "")
		if err != nil {
			return err
		}
		return o.read(ctx, key, func(ctx context.Context, s any, at txcontext.State) error { return read(ctx, a.connOf(s), at) })
	}
	for _, one := range a.handlers {
		if one.value != nil {
			h.Tables = a.values.Tables
			h.Headers = append(h.Headers, one.headers...)
		}
	}
	a.memory = open(h, a.o)
}

// changesIn returns what a committed transaction does to values.
func (a *engine) changesIn(c waltz.Committed) ([]values.Change, error) {
	var last bucket
	buckets := make([]bucket, 0, 4)
	for i := range a.handlers {
		if h := &a.handlers[i]; h.value != nil && h.headers[0] == c.Header {
			b := h.bucket()
			if err := b.add(c, last); err != nil {
				return nil, err
			}
			buckets, last = append(buckets, b), b
		}
	}
	return changesOf(buckets)
}

// startMemory starts the memory and the lease of its values, as far as the view has them.
func (a *engine) startMemory(ctx context.Context) (stop func()) {
	var jobs []func(context.Context)
	forget := func() {}
	if a.memory != nil {
		jobs = append(jobs, a.memory.Run)
		forget = a.memory.Forget
	}
	if a.values != nil {
		jobs = append(jobs, func(ctx context.Context) { a.values.Keep(ctx, forget) })
	}
	return parallel.Start(context.WithoutCancel(ctx), jobs...) // the last batch needs the lease
}
