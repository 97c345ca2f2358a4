package reactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/reacting/timeline"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// lane is one reaction to one partition. One goroutine owns all but the inbox, the switch and the atomic fields.
type lane struct {
	reaction.Lane
	*shared
	r         *Reactor
	clock     *clock
	causes    atomic.Pointer[reaction.Causes] // see watchKinds
	inbox     inbox
	origin    atomic.Pointer[waltz.Committed] // the cause of the fan-out of the last attempt
	oldestDue atomic.Int64                    // after Reactor.began; 0 unless this instance owns the lane and a task is open
	lostAt    atomic.Int64                    // number of the last claim that names another instance
	unclaimed atomic.Int64                    // the first transaction that the last claim has not settled

	begun     chan struct{} // closed when the lane has its last claim, and the partition has begun
	postponed waltz.ID      // the last claim if the partition has begun without it; otherwise None

	operator pauseSwitch
	switched waltz.ID   // the last record that has set operator
	switchMu sync.Mutex // guards switched

	window
	delivery
	read      waltz.ID // each cause up to here is in the window, or settled
	requests  []request
	running   int
	hasTimers bool // as the clock knows it
	trial     trial
	draining  draining
	reserved  reserved
	trouble   retry.Job // counts the attempts in a row that the log or the database has failed
	operated  waltz.ID  // see news.operated; 0 once the window agrees

	queues           map[subject]*queue
	refillAt         time.Time // no queue is refilled before
	subjectSparesMax int

	// The context of attempts outlasts a pause, so that the late result of a hung call still counts.
	attempts       context.Context
	cancelAttempts context.CancelFunc

	refused     bool // the host has returned ErrPaused, or the lane is offering
	offering    bool // the lane is given up for a task that it can't run
	stopping    bool // the instance stops in order
	interrupted bool // the lane was paused, and must claim again before it starts an attempt
	slow        bool // the lane's last claim has taken nearly half a lease, or more
	checkpoint  bool // the horizon has moved since the last claim

	// These move the lane from an owner whose tables lag to a standby whose tables don't.
	renewed     chan struct{} // has a token if the owner should probe its tables
	lagging     atomic.Bool   // the owner's last probe has failed
	probed      int64         // number of the last claim at which the standby has probed its tables
	promptSince time.Time     // since when all those probes have succeeded; zero if the last one has failed

	trimmedAt time.Time // see noteTrimming; zero while the last claim will do

	claim   reaction.Claim // the last one
	heard   time.Time      // when this instance learnt of that claim, or when it sent it if it is its own
	asked   time.Time      // when this instance has first tried to make the next one
	swept   time.Time      // when a standby has last looked which tasks are settled
	foreign waltz.ID       // other instances may have settled causes up to here
	touched waltz.ID       // earlier owners may have started the tasks up to here
	expired waltz.ID       // after a restore, the tasks up to here are settled, and may have no keys
	checked int            // the tasks up to this serial number were looked up in the index
}

// The lanes of a reaction share windowsBytes, and as much again for their inboxes.
const windowsBytes, windowBytesMin, windowBytesMax = 16 << 20, 16 << 10, 4 << 20

// forever is a wait that only news can end.
const forever = time.Duration(1<<63 - 1)

func newLane(r *Reactor, s *shared, c *clock) *lane {
	l := &lane{Lane: reaction.Lane{Service: cmp.Or(s.MovedFrom, r.Service), Reaction: s.Name, Partition: c.partition}, shared: s, r: r, clock: c}
	l.bytesMax = min(max(windowsBytes/r.Log.Partitions(), windowBytesMin), windowBytesMax)
	l.causes.Store(new(l.Causes(new(s.blankClaim()))))
	l.size = newBatchSize()
	l.delivered = waltz.None
	l.reserved.wake = make(chan struct{}, 1)
	l.expired = waltz.None
	l.trouble.Name = fmt.Sprintf("finish the tasks of %s in partition %d", s.Name, c.partition)
	l.trouble.Pauses = retry.Backoff{Min: pauseMax / 4, Max: pauseMax / 2, Jitter: 0.3}
	l.begun = make(chan struct{})
	l.renewed = make(chan struct{}, 1)
	l.spares = &s.backingOff
	l.sparesOf = map[subject]int{}
	l.subjectSparesMax = max(sparesMax/4/r.Log.Partitions(), 1)
	l.draining = draining{}
	l.queues = map[subject]*queue{}
	l.inbox.wake, l.inbox.bytesMax = make(chan struct{}, 1), l.bytesMax
	return l
}

// blankClaim returns a claim that only says what the reaction's causes are.
func (s *shared) blankClaim() reaction.Claim {
	c := reaction.Claim{Header: s.Header, Source: s.Source}
	if s.Subscription != nil {
		c.Kinds = s.Subscription.First()
	}
	return c
}

// begin sets the last claim.
func (l *lane) begin(c reaction.Claim) {
	l.claim, l.heard, l.read = c, time.Now(), l.settledBy(&c)
	l.unclaimed.Store(int64(c.Settled) + 1)
	l.noteDraining(&c)
}

// step is something for which a lane has to ask the log or the database.
type step func(ctx context.Context) error

// run runs the lane until ctx ends. At each pause and at the end, it waits for its attempts and gives
// the lane up.
func (l *lane) run(ctx, cut context.Context, drain time.Duration) {
	for {
		l.awaitKinds(ctx)
		allowed, _ := l.operator.awaitResume(ctx) // if ctx has ended, the next call says so
		resumed, ok := l.r.pause.awaitResume(ctx)
		if !ok {
			if l.running > 0 && cut.Err() == nil { // a pause has ended just before ctx
				l.end(ctx, cut, func() bool { return false })
			}
			return
		}
		if l.stalled() {
			_ = retry.Sleep(ctx, l.r.LookEvery)
			continue
		}
		l.serve(ctx, allowed, resumed, cut, drain)
		if l.refused {
			awaitChange(ctx, resumed, l.r.Lease)
		}
	}
}

// serve runs the lane until ctx, allowed or resumed ends, or work does. Then it gives the lane up.
func (l *lane) serve(ctx, allowed, resumed, cut context.Context, drain time.Duration) {
	if l.attempts == nil || l.attempts.Err() != nil {
		l.attempts, l.cancelAttempts = context.WithCancel(cut)
	}
	working, stopWork := context.WithCancel(resumed)
	defer stopWork()
	defer context.AfterFunc(ctx, stopWork)()
	defer context.AfterFunc(allowed, stopWork)()
	l.refused = false
	l.work(working, l.attempts)

	l.noteTimers(false)
	overdue := time.AfterFunc(l.Timeout+drain, l.cancelAttempts)
	l.end(ctx, cut, func() bool {
		paused, _ := l.r.pause.get()
		wasPaused := resumed.Err() != nil || allowed.Err() != nil
		return wasPaused && !paused && !l.paused() && ctx.Err() == nil
	})
	overdue.Stop()
	l.trouble.Reset()
	l.noteOffer()
	l.endTrial()
	l.oldestDue.Store(0)
	l.interrupted = true
}

// work starts attempts until ctx ends, the host refuses a commit, or the reaction is stalled. The
// attempts end with cut.
func (l *lane) work(ctx, cut context.Context) {
	what, timer := fmt.Sprintf("run %s in partition %d", l.Name, l.Partition), time.NewTimer(forever)
	defer timer.Stop()
	for slot := false; ; { // a slot is used only after another look at the news and the lease
		wait, step := l.plan()
		next, in := l.next(l.r.backoffTime(), l.dueIn)
		over := ctx.Err() != nil || l.refused || l.stalled() || l.paused() || l.blockedByKind()
		// A crash repeats the calls whose outcomes are not in the log yet, so they must not run far ahead.
		ready := step == nil && l.owned() && next != nil && l.running < 2*l.Concurrency && !over
		switch {
		case ready && in == 0 && (l.deferDraining(next) || l.enqueue(next)):
			continue
		case ready && in == 0:
			if !l.admit(next) {
				in = trialPoll
			}
		case step == nil:
			l.admit(nil)
		}
		if slot && ready && in == 0 && l.enter(next) {
			l.start(cut, next)
			slot = false
			continue
		} else if slot {
			<-l.slots
			slot = false
		}
		var slots chan<- struct{}
		switch {
		case over:
			return
		case step != nil:
			if errors.Is(l.r.Persist(ctx, what, l.step), ErrPaused) { // otherwise it fails only when ctx has ended
				l.refused = true
			}
			continue
		case ready && in == 0:
			slots = l.slots
		case ready:
			wait = min(wait, in, l.r.LookEvery)
		}
		timer.Reset(wait)
		select {
		case slots <- struct{}{}:
			slot = true
		case <-l.inbox.wake:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}

// step takes the step that is needed now. After a failure, that may be another one.
func (l *lane) step(ctx context.Context) error {
	_, step := l.plan()
	if step == nil {
		return nil
	}

	began := time.Now()
	err := step(ctx)
	l.excuseSilence(began, err)
	return err
}

// hear takes the news.
func (l *lane) hear() {
	n := l.inbox.read()
	if n.claim != nil {
		l.adopt(*n.claim)
	}
	l.noteRenewals(maps.Keys(n.renewed))
	l.checkpoint = l.checkpoint || n.checkpoint
	l.operated = max(l.operated, n.operated)
	l.requests = lastRequests(append(l.requests, n.requests...))
	for _, r := range n.results {
		l.refused = l.refused || r.refused || r.offer
		l.offering = l.offering || r.offer
		if r.trouble != nil {
			r.again = l.r.backoffTime().Add(l.trouble.Failed(l.attempts, r.trouble))
		} else {
			l.trouble.Reset()
		}
		l.trialEnded(r)
		l.reserved.tasks.Delete(r.task.cause.ID)
		r.task.running = false
		delete(l.draining, r.task.cause.ID)
		if r.task.element == nil { // the attempt may have stored an error after an operator's discard
			parallel.Wake(l.r.tidy)
		}
		if l.running--; r.settled {
			l.noteProgress()
			l.settle(r.task)
		} else if r.task.element != nil {
			r.task.attempts = r.attempts
			l.backOff(r.task, r.again)
		}
		if l.Subscription != nil {
			l.batchEnded(r)
		}
	}
}

// plan returns the next step. If there is none, it returns when to ask again.
func (l *lane) plan() (time.Duration, step) {
	var begins waltz.ID
	for again := true; again; again = l.inbox.hasClaim() { // the lane must know every claim before its causes
		l.hear()
		l.read, begins = l.inbox.take(l.read, l.accept)
	}
	l.skipRemovedKinds()
	s := l.standing()
	l.noteTrimming(s.now)
	l.noteTimers(s.oldest != nil)
	var due time.Duration
	if s.oldest != nil && l.owned() {
		due = s.now.Sub(l.r.began) - s.overdue
		if l.claim.Filling() { // the past is late only while it does not move
			due = s.oldest.seen.Sub(l.r.began)
		}
	}
	l.oldestDue.Store(int64(due))
	plan := l.planOwner
	if !l.owned() {
		if l.claim.Pace.Lagging && l.probed < l.claim.Number {
			return 0, l.relieve
		}
		if rest := l.standbyLease()/2 - s.quiet; rest > 0 && l.claim.Owner != "" {
			return rest, nil // the owner lives, and its next claim will spare most of the work
		}
		plan = l.planStandby
	}
	wait, step := plan(&s)
	drained := l.advanceQueues()
	if drained != nil && s.now.Before(l.refillAt) {
		wait = min(wait, l.refillAt.Sub(s.now))
		drained = nil
	}
	switch {
	case step != nil:
	case l.operated > 0:
		step = l.followOperator
	case len(l.requests) > 0 && l.requested < requestedMax:
		step = l.loadRequested
	case drained != nil:
		step = func(ctx context.Context) error { return l.refill(ctx, drained) }
	case l.hasBatch():
	case l.read < begins && (l.bytes <= l.bytesMax/2 || l.fresh == nil && l.bytes < l.bytesMax):
		step = func(ctx context.Context) error { return l.load(ctx, begins) }
	}
	return wait, step
}

// accept adds the next cause to the window, if there is room.
func (l *lane) accept(c waltz.Committed) bool {
	if l.claim.Kinds.Precedes(c.Header, c.ID) {
		return true
	}
	committed := timeline.Micros(math.MaxInt64)
	if l.Delay > 0 { // the timeline gets less precise with age
		committed, _ = l.clock.committed(&c)
	}
	if !l.add(c, committed) {
		return false
	}
	t := l.open.Back().Value.(*task)
	t.subject = l.subjectOf(&t.cause)
	return true
}

// settled returns up to where all causes are settled.
func (l *lane) settled() waltz.ID {
	if t := l.firstInOrder(); t != nil {
		return t.cause.ID - 1
	}
	return l.read
}
