package sinks

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// BuildOptions are the options of [Sink.Build]. The zero value works.
type BuildOptions struct {
	// Applier has the options that the file does not decide.
	Applier applier.Options

	// Replace makes readers see the file, whatever has changed in it. If the tables of its version come from other
	// rules, new ones are built and promoted, and the old ones are dropped. The file keeps its number, and the
	// new version has that number plus a multiple of 10,000. Versions of a file with another number stay.
	// An earlier start builds new tables, too. So does a later ID or time, with AllowIncomplete.
	Replace bool

	// Force is like Replace, but builds new tables even if the old ones have the file's rules and are
	// consistent with the log.
	// That repairs wrong rows. The new tables then have the set of partitions of the old ones, and their start if
	// the file has "latest".
	Force bool

	// AllowIncomplete lets Replace do what [Sink.PromoteIncomplete] does. Without it, the error is
	// [ErrIncomplete], also if readers see tables that were made from another log, or that have transactions
	// that the log has lost. Those tables may be their only trace.
	AllowIncomplete bool

	// Refill computes the materialized views again: see [Sink.Rematerialize].
	Refill bool

	// Progress is called twice a second with numbers of transactions: those that the tables had at the
	// start, those that they have, and those of the log. Default: none.
	Progress func(begin, now, total int64)
}

// Built is the result of [Sink.Build].
type Built struct {
	Version  int   // that was built
	Replaced int   // the version that readers saw before, if they now see this one instead; otherwise 0
	Applied  int64 // transactions that the tables have gained
	Total    int64 // transactions that they have
	Kept     bool  // Replace has found no reason for new tables
}

// Build brings the tables of the file's version to the present end of the log, and fills its materialized views.
// If it fails or the process dies, readers see a whole version, and the next call continues. Other processes may
// run the sink meanwhile. For a captured sink, see [Sink.Rebuild].
func (s *Sink) Build(ctx context.Context, client *waltz.Client, o BuildOptions) (Built, error) {
	if err := s.source.requireTables(automatic); err != nil {
		return Built{}, err
	}
	var plan replacement
	var err error
	if o.Replace || o.Force {
		plan, err = planReplacement(ctx, s.spec, client, o)
	} else {
		plan.next, err = s.spec.current(ctx)
	}
	if err != nil {
		return Built{}, err
	}

	v, err := opener{plan.next, applier.FromClient(client), o.Applier}.openPublished(ctx, true)
	if err != nil {
		return Built{}, withRemedy(err)
	}
	b := &builder{sink: plan.next, view: v, log: client, options: o, begin: applied(v), diverged: plan.diverged}
	out := Built{Version: plan.next.rules.Version}
	out.Kept = plan.shown == out.Version && len(plan.old) == 0
	err = b.build(ctx)
	if err == nil && plan.shown != 0 && plan.shown != out.Version {
		out.Replaced = plan.shown
		err = whileRunning(ctx, b.view, b.promote)
	}
	out.Total = applied(v)
	out.Applied = out.Total - b.begin
	if err := errors.Join(err, v.Close()); err != nil {
		return Built{}, withRemedy(err)
	}
	return out, s.spec.db.discard(ctx, plan.old)
}

// builder has the state of one [Sink.Build].
type builder struct {
	sink    *spec
	view    tables.Applier
	log     *waltz.Client
	options BuildOptions
	begin   int64

	diverged bool // see [replacement]
}

func (b *builder) build(ctx context.Context) error {
	err := whileRunning(ctx, b.view, func(ctx context.Context) error {
		if err := b.catchUp(ctx); err != nil {
			return err
		}
		return b.sink.db.withRegistry(func(r *registry.Registry) error { return b.awaitSearch(ctx, r) })
	})
	if err != nil {
		return err
	}
	if err := b.sink.db.patiently(ctx, func(r *registry.Registry) error { return b.sink.buildIndexes(ctx, r) }); err != nil {
		return err
	}
	if err := b.inheritDiscards(ctx); err != nil || !b.sink.rules.Materializes() {
		return err
	}
	return b.sink.whileFilling(ctx, func() error { return b.sink.materialize(ctx, b.options.Refill) })
}

// buildIndexes builds the indexes that a rebuild has left out. Readers may see the version already, because
// Waltz 0.6.0 promotes it without them.
func (s *spec) buildIndexes(ctx context.Context, r *registry.Registry) error {
	v, err := r.Find(ctx, s.rules.Name, s.rules.Version)
	l := s.layout(r.Dialect, len(v.Start))
	if err != nil || l.External || r.Dialect == sqldialect.SQLite {
		return err
	}
	lacks, err := l.LacksIndexes(ctx, sqltable.Standard(r.DB))
	if err != nil || !lacks {
		return err
	}

	r.Log.Info("building the missing indexes", "sink", v.Sink, "version", v.Version)
	return r.Locked(ctx, func(ctx context.Context) error {
		return sqltable.InTransaction(ctx, r.DB, func(tx sqltable.Conn) error { return l.EnsureIndexes(ctx, tx) })
	})
}

// whileRunning calls do while a view applies the log. If the view fails, that is the error.
func whileRunning(ctx context.Context, v View, do func(context.Context) error) error {
	both, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- v.Run(both)
		stop()
	}()
	err := do(both)
	stop()
	if failed := <-ended; failed != nil {
		return failed
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// ends returns the last transaction of each partition that the view applies, and the number of all.
func (b *builder) ends(ctx context.Context) (ends map[waltz.Partition]waltz.ID, total int64, err error) {
	ends = map[waltz.Partition]waltz.ID{}
	for _, status := range b.view.Status() {
		end, err := b.log.HighWaterMark(ctx, status.Partition)
		if err != nil {
			return nil, 0, err
		}
		ends[status.Partition] = end
		total += int64(end) + 1
	}
	return ends, total, nil
}

// catchUp waits until the running view has what is in the log now.
func (b *builder) catchUp(ctx context.Context) error {
	ends, total, err := b.ends(ctx)
	if err != nil {
		return err
	}
	reached := make(chan error, 1)
	go func() { reached <- waitForAll(ctx, b.view, ends) }()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-reached:
			return err
		case <-tick.C:
			if b.options.Progress != nil {
				b.options.Progress(b.begin, applied(b.view), total)
			}
		}
	}
}

// searchWait is how long a build waits for the search for skipped kinds. The next build or run continues it.
const searchWait = 30 * time.Second

// awaitSearch gives the running view time to complete its record of skipped kinds.
func (b *builder) awaitSearch(ctx context.Context, r *registry.Registry) error {
	limited, cancel := context.WithTimeout(ctx, searchWait)
	defer cancel()
	for pauses := (retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}); ; {
		record, err := b.sink.skipRecord(ctx, sqltable.Standard(r.DB), r.Dialect)
		if err != nil || len(record.Incomplete()) == 0 {
			return err
		}
		if pauses.Wait(limited) != nil {
			return ctx.Err()
		}
	}
}

// waitForAll waits until a view has some transactions. Call it within [whileRunning].
func waitForAll(ctx context.Context, v View, ends map[waltz.Partition]waltz.ID) error {
	for p, end := range ends {
		if err := v.WaitFor(ctx, p, end); err != nil {
			<-ctx.Done() // Run ends for the same reason, and returns it
			return err
		}
	}
	return nil
}

// promote makes readers see the running view, as soon as it is not behind the old version, which may run, too.
func (b *builder) promote(ctx context.Context) error {
	for before := int64(-1); ; {
		_, total, err := b.ends(ctx)
		if err == nil {
			err = b.catchUp(ctx)
		}
		if err == nil {
			err = promoter{spec: b.sink, incomplete: b.options.AllowIncomplete, diverged: b.diverged}.run(ctx)
		}
		if !errors.Is(err, ErrBehind) || total == before { // the old version has what the log lacks
			return err
		}
		before = total
	}
}

// applied returns how many transactions a view has, in all partitions.
func applied(v View) (n int64) {
	for _, p := range v.Status() {
		n += int64(p.HighWaterMark) + 1
	}
	return n
}

// inheritDiscards also applies the transactions that have waited behind the discarded ones.
func (b *builder) inheritDiscards(ctx context.Context) error {
	if b.diverged {
		return nil
	}
	return b.sink.db.withRegistry(func(r *registry.Registry) error {
		discarded, err := promoter{spec: b.sink, registry: r}.inheritDiscards(ctx)
		if err != nil {
			return err
		}
		for p, id := range discarded {
			if _, err := b.view.Retry(ctx, p, id, id); err != nil {
				return err
			}
		}
		return nil
	})
}
