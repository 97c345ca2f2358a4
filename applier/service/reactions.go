package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/expiry"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/reactioncheck"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// reactions connects the reactor with its service. It is nil in a service without reactions.
type reactions struct {
	*reactor.Reactor
	by *decider
	// runner is not that of the requests, so that neither has to wait for the other's places.
	runner  *txcontext.Runner[source]
	letters []letterless
	all     []*reaction
}

// unreserved keeps a runner from using reservations. Decisions make their own, and records must not wait for any.
type unreserved struct{ *waltz.Client }

// EndForDecline is for package txcontext. Declined decisions share their question with the reads.
func (l unreserved) EndForDecline(ctx context.Context, p waltz.Partition) (waltz.End, error) {
	ends, err := l.Ends(ctx, p)
	if err != nil {
		return waltz.End{}, err
	}
	return ends[0], nil
}

// logWait is how long Open waits for the log on behalf of the reactions.
const logWait = 2 * time.Second

func openReactions(ctx context.Context, by *decider, o *Options, all []*reaction) (_ *reactions, err error) {
	if len(all) == 0 {
		return nil, nil
	}
	r := &reactions{by: by, all: all, letters: make([]letterless, by.partitioner.Count)}
	for p := range r.letters {
		r.letters[p].view = viewstate.Service(by.name)
		r.letters[p].turn = make(chan struct{}, 1)
	}
	runs := by.runs
	runs.InFlightMax = 1_000_000 // Concurrency limits them
	runs.AttemptsMax = -1        // Timeout limits them
	if r.runner, err = txcontext.NewRunner(unreserved{by.log}, by.sources, runs); err != nil {
		return nil, err
	}
	ro := reactor.Options{Service: by.name, Log: by.log, Host: r, Lease: o.ReactionLease, Now: by.now, LookEvery: o.lookEvery, Logger: by.logger.Logger}
	ro.StopMax = o.StopMax
	ro.Held = o.HoldReactions
	ro.Set = by.set
	for _, d := range all {
		ro.Reactions = append(ro.Reactions, r.describe(d))
	}
	ctx, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	r.Reactor = reactor.New(ctx, ro)
	return r, nil
}

// describe returns a reaction as the reactor needs it.
func (r *reactions) describe(d *reaction) reactor.Reaction {
	described := reactor.Reaction{
		Name: d.name, Header: d.declared().Header, Delay: d.delay, Anywhere: d.decide != nil, Source: d.source, Calendar: d.calendar,
		Timeout: d.Timeout, Attempts: d.Attempts, BackoffMin: d.BackoffMin, BackoffMax: d.BackoffMax, Concurrency: d.Concurrency,
		Subjects: d.subjects, MovedFrom: d.movedFrom, Subscription: d.subscription,
		Run: func(ctx context.Context, a *reactor.Attempt) error { return r.react(ctx, d, a) },
	}
	if d.subscription != nil {
		described.Run = func(ctx context.Context, a *reactor.Attempt) error { return r.deliver(ctx, d, a) }
	}
	if d.timers != nil {
		described.Timers = d.timers.forReactor(r.by.environment)
	}
	return described
}

// run runs the reactions until ctx ends.
func (r *reactions) run(ctx context.Context) error {
	if r == nil {
		return nil
	}
	return r.Run(ctx, r.by.owner.Life(), drainMax)
}

func (r *reactions) close() error {
	if r == nil {
		return nil
	}
	return r.runner.Close()
}

// serve lets the reactions begin, because the instance is active.
func (r *reactions) serve() {
	if r != nil {
		r.Serve()
	}
}

// awaitRelease reports whether the reactions wait for an operator.
func (r *reactions) awaitRelease() bool { return r != nil && r.AwaitsRelease() }

// started waits until what is committed in a partition gets its reactions. A first decision lets them begin.
func (r *reactions) started(ctx context.Context, p waltz.Partition) error {
	if r == nil {
		return nil
	}
	if !r.Serves() {
		if err := r.mayServe(ctx, p); err != nil {
			return err
		}
		r.Serve()
	}
	return r.Started(ctx, p, r.by.owner.Leaving()) // a draining instance starts no reactions
}

// mayServe returns an error unless the fence admits the instance, and its checks have passed.
func (r *reactions) mayServe(ctx context.Context, p waltz.Partition) error {
	end, err := r.by.log.HighWaterMark(ctx, p)
	if err == nil {
		err = r.by.gate.Reach(ctx, p, end)
	}
	// An instance that is fenced may have stopped applying.
	if err := cmp.Or(r.by.gate.Admit(p), err); err != nil {
		return err
	}
	return r.by.gate.Await(ctx)
}

func (r *reactions) stats() []ReactionStats {
	if r == nil {
		return nil
	}
	return r.Stats()
}

// Commit implements reactor.Host. The record is not signed, so instances that don't know its kind leave it out.
func (r *reactions) Commit(ctx context.Context, p waltz.Partition, key string, record *records.Record) (waltz.ID, bool, error) {
	admit := r.by.admit
	ownerless := record.Claim != nil && record.Claim.Owner == ""
	addsKind := record.Claim != nil && record.Claim.Kinds.Adds()
	if ownerless || addsKind || record.Step == records.Adopted { // anybody may begin, extend, adopt or give up a lane
		admit = r.by.learnFence
	}
	guard := r.by.expiry.Guard(ctx, p, key, record.By, record)
	res, err := r.runner.Run(ctx, txcontext.Work[source]{Partition: p, Key: key, Execute: func(ctx context.Context, from source, b *txcontext.Builder) error {
		if err := admit(ctx, p, from); err != nil {
			return err
		}
		b.Read(r.by.fenceLock)
		b.Put(records.Header, record.Data())
		return guard.Check()
	}})
	if errors.Is(err, expiry.ErrExpired) {
		return guard.Instead, true, nil
	}
	return res.ID, res.AlreadyDone, pausedIfFenced(err)
}

// pausedIfFenced tells the reactor that a fenced instance, or one on a sealed log, must leave its tasks to another.
func pausedIfFenced(err error) error {
	if errors.Is(err, ErrFenced) || errors.Is(err, waltz.ErrSealed) {
		return reactor.ErrPaused
	}
	return err
}

// WaitFor implements reactor.Host.
func (r *reactions) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	return r.by.tables.WaitFor(ctx, p, id)
}

// Confirm implements reactor.Host.
func (r *reactions) Confirm(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	return r.by.tables.Borrow(ctx, func() error {
		return r.by.tables.SnapshotAt(connlimit.Urgent(ctx), p, id, func(context.Context, model.View, txcontext.State) error { return nil })
	})
}

// Index implements reactor.Host.
func (r *reactions) Index(ctx context.Context, read func(context.Context, *records.Index) error) error {
	return r.by.tables.Borrow(ctx, func() error { // a thousand lanes must not take all connections
		return r.by.tables.AnySnapshot(connlimit.Urgent(ctx), func(ctx context.Context, v model.View) error {
			x, err := records.OpenIndex(ctx, v.Conn(), v.Dialect, r.by.name)
			if err != nil {
				return err
			}
			return read(ctx, x)
		})
	})
}

// Horizon implements reactor.Host.
func (r *reactions) Horizon(p waltz.Partition) *horizon.Record { return r.by.horizon(p) }

// Expired implements reactor.Host.
func (r *reactions) Expired(ctx context.Context, l records.Lane, through waltz.ID) (waltz.ID, error) {
	return r.by.expiry.Settled(ctx, l, through)
}

// Takeover implements reactor.Host.
func (r *reactions) Takeover(p waltz.Partition) waltz.ID {
	return r.by.gate.History(p).Takeover(&r.by.decoder.Terms)
}

// CheckMoves implements reactor.Host.
func (r *reactions) CheckMoves(ctx context.Context, x *records.Index, p waltz.Partition) error {
	recorded, err := reactioncheck.Source{Service: r.by.name, Log: r.by.log, Index: x}.Read(ctx, p)
	if err != nil {
		return err
	}

	release := reactioncheck.Release{Reactions: xslices.Map(r.all, (*reaction).declared), Found: new(findings.List)}
	if err := release.CheckFit(ctx, recorded); err != nil || release.Found.Err() == nil {
		return err
	}
	return reactor.Final(release.Found.Err())
}

// Lacks implements reactor.Host. It only warns, because a rollback must be able to start.
func (r *reactions) Lacks(name string) {
	if !r.by.program.Ignored[txn.HeaderOf(name)] {
		text := reactioncheck.Missing(name)
		r.by.logger.Once("preflight", text, text) // unless Open has warned
	}
}

// StoreFailure implements reactor.Host.
func (r *reactions) StoreFailure(ctx context.Context, t records.Task, f *records.Failure) error {
	return r.by.tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
		return records.StoreFailure(ctx, tx.Conn(), tx.Dialect, t, f)
	})
}

var errCauseDiscarded = errors.New("the cause is a dead letter that was discarded")

// applied reads a cause. It fails if that is a dead letter: a transfer that has taken no money must not give any.
func (r *reactions) applied(ctx context.Context, c *waltz.Committed) (*model.Transaction, error) {
	// The check comes first, because a cause that this release does not understand may be void or discarded.
	if err := r.checkApplied(ctx, c); err != nil {
		return nil, err
	}

	d, err := r.by.decoder.Decode(*c)
	if _, stopped := errors.AsType[*model.Stop](err); stopped { // that is no failure of the task
		<-ctx.Done()
		return nil, err
	}
	if err != nil {
		return nil, err
	}
	return d, d.Failed
}

// checkApplied waits until the tables have passed a cause, and returns an error unless they have applied it.
func (r *reactions) checkApplied(ctx context.Context, c *waltz.Committed) error {
	if r.by.gate.Admit(c.Partition) != nil { // the pause may come later than a cause after the fence
		return reactor.ErrPaused
	}

	// Even rows that a decision has checked can violate a constraint that somebody has added.
	var letter *viewstate.Letter
	if failed := r.Persist(ctx, "look whether a cause was applied", func(ctx context.Context) (err error) {
		letter, err = r.letters[c.Partition].find(ctx, r.by.tables, c)
		return err
	}); failed != nil {
		return failed
	}
	switch {
	case letter != nil && letter.Discarded:
		return errCauseDiscarded
	case letter != nil:
		return fmt.Errorf("its cause, transaction %d of partition %d, is a dead letter or waits behind one: see waltz dead list", c.ID, c.Partition)
	}
	return nil
}
