package reactor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// partition starts the lanes of one partition, and follows the end of the log for all of them.
type partition struct {
	*Reactor
	number      waltz.Partition
	lanes       []*lane
	opened      waltz.ID // where the log ended when the service was opened
	openedKnown bool
	newAfter    *waltz.ID     // the last transaction before new reactions; nil until it is chosen
	started     chan struct{} // closed when each lane has a claim
	begun       chan struct{} // like started, but it stays open while the host refuses a claim
	present     waltz.ID      // where the log ended when the view had caught up; fixed once begun
	recording   chan struct{} // has a token for each record of a due task that is being appended
	clock       *clock
	waited      atomic.Int64 // the highest transaction that the view has had
	trimmed     atomic.Int64 // the last local start that is known

	// These are fixed once started is closed.
	localStart   waltz.ID
	archiveUntil time.Time // until when the start waits for the archive

	unrecalled bool // recall was postponed; fixed once begun
}

// feedBytes is the buffer of a feed.
const feedBytes = 256 << 10

func newPartition(r *Reactor, number waltz.Partition) *partition {
	p := &partition{Reactor: r, number: number, started: make(chan struct{}), begun: make(chan struct{})}
	p.recording = make(chan struct{}, recordingMax)
	p.waited.Store(int64(waltz.None))
	p.clock = &clock{r: r, partition: number, wake: make(chan struct{}, 1)}
	for _, s := range r.all {
		l := newLane(r, s, p.clock)
		p.lanes = append(p.lanes, l)
		s.lanes = append(s.lanes, l)
		p.clock.headers = xslices.AppendNew(p.clock.headers, s.Header)
		if s.Subscription != nil {
			p.clock.headers = append(p.clock.headers, s.Subscription.Headers...)
		}
	}
	return p
}

func (p *partition) run(ctx, cut context.Context, drain time.Duration) error {
	select {
	case <-p.serving.begun:
	case <-ctx.Done():
		return nil
	}
	end, err := p.begin(ctx)
	if err != nil && ctx.Err() != nil {
		return nil //nolint:nilerr // a stop is no failure
	} else if err != nil {
		return err
	}
	// Decisions can commit from now on. A wrong clock must be recorded even if the instance stops before its lanes run.
	var follower, timing sync.WaitGroup
	following, stopFollowing := context.WithCancel(cut) // a lane that is ending must still learn of claims
	follower.Go(func() { p.follow(following, end) })
	for _, l := range p.lanes {
		follower.Go(func() { l.watchTables(following) })
		if l.Subjects != nil {
			follower.Go(func() { l.renewCalls(following) })
		}
	}
	ctx, stopClock := context.WithCancel(ctx)
	timing.Go(func() { p.watchTrimming(ctx) })
	if slices.ContainsFunc(p.all, func(s *shared) bool { return s.Anywhere || s.Delay > 0 }) { // effects need no time
		timing.Go(func() { p.clock.run(ctx, cut, p.probed) })
	}
	err = p.runLanes(ctx, cut, drain, end)
	stopClock()
	timing.Wait()
	stopFollowing()
	follower.Wait()
	return err
}

// runLanes runs the lanes, which know the log up to end, until ctx ends or one of them can't start.
func (p *partition) runLanes(ctx, cut context.Context, drain time.Duration, end waltz.ID) error {
	ready := slices.DeleteFunc(slices.Clone(p.lanes), func(l *lane) bool { return l.postponed != waltz.None })
	err := p.reportLanes(ctx, ready...)
	if ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	outer := ctx
	ctx, fail := context.WithCancelCause(outer)
	defer fail(nil)
	for _, l := range ready {
		close(l.begun)
	}
	close(p.begun)
	for _, f := range p.finders {
		f.changed.Store(true)
		parallel.Wake(f.wake)
	}
	var lanes sync.WaitGroup
	for _, l := range p.lanes {
		lanes.Go(func() {
			if l.postponed != waltz.None {
				if err := p.startLate(ctx, l, end); err != nil {
					fail(err)
					return
				}
				if p.reportLanes(ctx, l) != nil {
					return
				}
				close(l.begun)
			}
			l.run(ctx, cut, drain)
		})
	}
	if p.unrecalled {
		lanes.Go(func() { _ = p.Persist(ctx, fmt.Sprint("read earlier retries in partition ", p.number), p.recall) })
	}
	lanes.Wait()
	if !errors.Is(context.Cause(ctx), context.Cause(outer)) {
		return context.Cause(ctx)
	}
	return nil
}

// probed tells everyone who waits for a time that more is known about the clocks.
func (p *partition) probed() {
	wake(p.lanes)
	for _, f := range p.finders {
		parallel.Wake(f.wake)
	}
}

// hasBegun reports whether the view has caught up, and the log has the beginning of each lane.
func (p *partition) hasBegun() bool { return parallel.Closed(p.begun) }

// begin prepares the lanes, and returns up to where they know the log. If the host refuses the first
// claim of a reaction, begin tries again later, with the same position.
func (p *partition) begin(ctx context.Context) (end waltz.ID, _ error) {
	started := sync.OnceFunc(func() { close(p.started) })
	for {
		_, unchanged := p.pause.get()
		err := p.Persist(ctx, fmt.Sprint("start in partition ", p.number), func(ctx context.Context) (err error) {
			if end, err = p.Log.HighWaterMark(ctx, p.number); err != nil {
				return err
			}
			if err = p.start(ctx, end); errors.Is(err, errArchive) { // all lanes wait, but no request
				started()
			}
			if err != nil {
				return err
			}
			err = p.recall(ctx)
			if p.unrecalled = errors.Is(err, errArchive); p.unrecalled {
				return nil
			}
			return err
		})
		refused := errors.Is(err, ErrPaused)
		if err == nil || refused {
			started()
		}
		if !refused || ctx.Err() != nil {
			return end, err
		}
		awaitChange(ctx, unchanged, p.Lease)
	}
}

// start gives each lane its last claim up to end. If it has none, the reaction begins here.
func (p *partition) start(ctx context.Context, end waltz.ID) error {
	p.chooseStart(end)
	if err := p.waitFor(ctx, p.number, end); err != nil {
		return err
	}
	if err := p.adoptLanes(ctx); err != nil {
		return err
	}
	// A rebuild takes long, and what was committed meanwhile must not count as new.
	bounds, err := p.Log.Bounds(ctx, p.number)
	if err != nil {
		return err
	}
	present := bounds.HighWaterMark
	p.present = present
	last := make([]waltz.ID, len(p.lanes))
	lastClock := waltz.None
	var known []string
	var switches map[string]reaction.Switch
	err = p.index(ctx, func(ctx context.Context, x *reaction.Index) (err error) {
		lastClock, err = x.LastClock(ctx, p.number)
		if err == nil {
			switches, err = x.Switches(ctx, p.number)
		}
		if p.number == p.Set.First() && err == nil {
			known, err = x.Names(ctx, p.number)
		}
		for i := 0; i < len(last) && err == nil; i++ {
			last[i], err = x.LastClaim(ctx, p.lanes[i].Lane)
		}
		return err
	})
	for _, name := range known {
		if name != reaction.StableMarker && !slices.ContainsFunc(p.lanes, func(l *lane) bool { return l.Name == name }) {
			p.Host.Lacks(name)
		}
	}
	if err != nil {
		return err
	}
	if !parallel.Closed(p.started) {
		p.localStart = bounds.LocalStart
		p.archiveUntil = time.Now().Add(archiveWait)
	}
	refused := p.clock.begin(ctx, present, end, lastClock)
	if refused != nil && !errors.Is(refused, errArchive) {
		return refused
	}
	for i, l := range p.lanes {
		l.inbox.begin(end)
		l.noteSwitch(switches[l.Name])
		l.postponed = waltz.None
		switch err := p.startLane(ctx, l, last[i], end); {
		case errors.Is(err, ErrPaused):
			refused = err // the other lanes may still record their beginning
		case errors.Is(err, errArchive) && last[i] != waltz.None:
			l.postponed = last[i]
		case errors.Is(err, errArchive): // it has made its first claim, or found that of another instance
			refused = err
		case err != nil:
			return err
		}
	}
	return refused
}

// startLane gives a lane the claim in the transaction last. With None, it makes the first one.
func (p *partition) startLane(ctx context.Context, l *lane, last, end waltz.ID) error {
	var c reaction.Claim
	var err error
	if last == waltz.None {
		c, err = p.firstClaim(ctx, l)
	} else {
		c, err = l.fetchClaim(ctx, last)
	}
	if err == nil {
		c, err = l.complete(ctx, c)
	}
	if err != nil {
		return err
	}
	if err := c.Fits(l.Name, l.Header, l.Source); err != nil {
		return Final(err)
	}
	if l.Subscription != nil {
		l.watchKinds(c.Kinds)
		c, err = l.recordKinds(ctx, c)
	}
	if err == nil {
		c, err = l.stabilize(ctx, c)
	}
	if err == nil && l.Anywhere && c.Log != p.Log.LogID() {
		err = p.readOld(ctx, 0, func(ctx context.Context) (err error) { // records of the horizon
			if l.expired, err = p.Host.Expired(ctx, l.Lane, end); err != nil {
				return err
			}
			return p.checkNoHole(ctx, l, l.settledBy(&c))
		})
	}
	if err == nil {
		l.begin(c)
	}
	return err
}

// firstClaim records where a new reaction begins.
func (p *partition) firstClaim(ctx context.Context, l *lane) (reaction.Claim, error) {
	c := l.blankClaim()
	c.Start = *p.newAfter
	c.Settled = c.Start
	c.Log = p.Log.LogID()
	c.By = p.Service
	if l.Subscription != nil && l.Subscription.FromBeginning {
		c.Settled = waltz.None
	}
	stable, err := p.switchToStable(ctx)
	if err != nil {
		return c, err
	}
	c.Stable = &reaction.Stable{After: c.Start, Log: stable.Log} // no task can have run
	if l.Subscription != nil {
		c.StableMessages = &reaction.Stable{After: waltz.None, Log: stable.Log}
	}
	c, _, err = l.commit(ctx, c)
	return c, err
}

func wake(lanes []*lane) {
	for _, l := range lanes {
		parallel.Wake(l.inbox.wake)
	}
}

// recall passes the last requests of operators to the lanes, in case nobody has answered them. One that was answered finds no task.
func (p *partition) recall(ctx context.Context) error {
	var ids []waltz.ID
	err := p.index(ctx, func(ctx context.Context, x *reaction.Index) error {
		ids = nil
		for _, l := range p.lanes {
			last, err := x.LastRequests(ctx, l.Lane, reaction.RecalledMax)
			if ids = append(ids, last...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || ids == nil {
		return err
	}
	slices.Sort(ids)
	all, err := p.fetchKept(ctx, ids)
	for i := range all {
		p.deliver(&all[i])
	}
	return err
}

// headers returns the kinds that the lanes need.
func (p *partition) headers() []waltz.Header {
	all := append([]waltz.Header{reaction.Header, horizon.Header}, p.clock.headers...)
	for _, f := range p.finders {
		if f.Timers != nil {
			all = append(all, f.Timers.Writers...)
		}
	}
	for _, l := range p.lanes {
		all = append(all, l.causes.Load().Headers()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// follow passes what is committed after a transaction to the lanes, until ctx ends.
func (p *partition) follow(ctx context.Context, at waltz.ID) {
	job := retry.Job{Name: fmt.Sprint("follow partition ", p.number, " for its reactions"), Logger: p.Logger, Pauses: retry.Backoff{Min: pauseMin, Max: pauseMax}}
	defer job.Reset()
	read := func() error {
		o := waltz.SubscribeOptions{Partition: p.number, From: at + 1, Headers: p.headers(), BufferBytes: feedBytes}
		for b, err := range logscan.Batches(ctx, p.Log, o, logscan.Endless, 0) {
			if err != nil {
				return err
			}
			job.Reset()
			if p.watchKinds(&b) {
				break // the next feed begins at the same transaction
			}
			p.clock.observe(&b)
			for i := range b.Transactions { // claims come first, so that nobody starts what belongs to the next owner
				if c := &b.Transactions[i]; steersLanes(c) {
					p.deliver(c)
				} else if horizon.Is(p.Service, c.Header, c.Key) {
					p.askForClaims()
				}
			}
			for _, l := range p.lanes {
				l.inbox.offer(&b, *l.causes.Load())
				l.watchTimers(&b)
			}
			at = b.HighWaterMark
		}
		return nil
	}
	for ctx.Err() == nil {
		if err := read(); err != nil {
			_ = job.Wait(ctx, err) // it fails only if ctx has ended
		}
	}
}

// steersLanes reports whether a transaction is a record for [partition.deliver]. It parses nothing, because
// most records are outcomes.
func steersLanes(c *waltz.Committed) bool {
	if c.Header != reaction.Header || reaction.IsDue(c.Key) {
		return false
	}
	return !reaction.IsOutcome(c.Key) || reaction.MayBeByOperator(c.Data)
}

// askForClaims makes the owners of the lanes record how far they are. Only the keys of tasks that a
// claim counts can expire.
func (p *partition) askForClaims() {
	for _, l := range p.lanes {
		l.inbox.tell(func(n *news) { n.checkpoint = true })
	}
}

// deliver passes a record to its lane.
func (p *partition) deliver(c *waltz.Committed) {
	r, err := reaction.Parse(c.Data)
	if r.Step == reaction.Released && r.Service == p.Service {
		p.noteRelease()
	}
	if r.Step == reaction.Lost || r.Step == reaction.Accepted {
		p.learn(func(h *restoreHold) { h.losses.NoteKey(c.Key, p.Service) })
	}
	i := slices.IndexFunc(p.lanes, func(l *lane) bool { return l.Name == r.Reaction && l.Service == r.Service })
	if err != nil || i < 0 {
		return
	}
	switch l := p.lanes[i]; {
	case r.Step == reaction.Paused || r.Step == reaction.Resumed:
		l.noteSwitch(reaction.Switch{ID: c.ID, Paused: r.Step == reaction.Paused})
	case r.Step == reaction.Yield:
		l.yieldsUntil.Store(int64(time.Since(p.began) + yieldFor))
	case r.Step == reaction.Draining:
		l.inbox.renewed(r.Only)
	case r.Step == reaction.SetAside || r.Step == reaction.Discarded:
		parallel.Wake(p.recount)
		if r.ByOperator {
			l.inbox.tell(func(n *news) { n.operated = c.ID })
		}
	case r.Step == reaction.Retry && len(r.Only) > 0 && r.Only[0] >= 0 && slices.IsSorted(r.Only):
		l.inbox.requested(request{Range: reaction.Range{First: r.Only[0], Last: r.Only[len(r.Only)-1]}, id: c.ID, only: r.Only})
	case r.Claim != nil && c.Key == l.ClaimKey(max(0, r.Claim.Number)):
		if r.Claim.Owner != "" && r.Claim.Owner != p.name {
			l.lostAt.Store(r.Claim.Number)
			l.cancelBatch(r.Claim.Number)
		}
		l.inbox.claimed(r.Claim.Placed(c.ID))
	case r.Range != nil && r.Range.First >= 0 && r.Range.Last >= r.Range.First && (r.Step == reaction.Retry || r.Step == reaction.Discard):
		l.inbox.requested(request{Range: *r.Range, id: c.ID, discard: r.Step == reaction.Discard})
	}
}
