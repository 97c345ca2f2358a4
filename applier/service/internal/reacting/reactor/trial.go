package reactor

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// trial finds a task that ends the process. See the package comment.
type trial struct {
	crashes reaction.Crashes // what the lane's claims must say
	left    int              // attempts that still run one at a time
	through waltz.ID         // later causes can't have run before the takeover
	running *task
}

const (
	// takeoversMin is how many owners must have died without progress before a trial. A single crash
	// is common, and must not slow the recovery down.
	takeoversMin = 2
	// strikesMin is how often a task must have been named at a crash to be dead-lettered. From the
	// second time on, no other task runs in the process.
	strikesMin = 2
	// trialPoll is how often a lane asks whether a trial still keeps it waiting.
	trialPoll = 20 * time.Millisecond
)

// crashesAtTakeover returns what the claim says with which this instance takes the lane.
func (l *lane) crashesAtTakeover() reaction.Crashes {
	c := l.claim.Crashes
	oldest := l.first()
	fenced := l.claim.ID < l.r.Host.Takeover(l.Partition) // an outdated instance ends without a last claim
	if l.claim.Owner == "" || oldest == nil || fenced || c.Takeovers == reaction.Excused {
		return reaction.Crashes{}
	}
	if c.Oldest != oldest.cause.ID {
		c.Oldest = oldest.cause.ID
		c.Takeovers = 0
	}
	c.Takeovers++
	if c.Running {
		if c.Suspect != c.Task {
			c.Suspect = c.Task
			c.Strikes = 0
		}
		c.Strikes++
	}
	if c.Suspect < c.Oldest { // it is settled
		c.Suspect = 0
		c.Strikes = 0
	}
	c.Running = false
	c.Task = 0
	return c
}

// beginTrial is called when the lane has become this instance's.
func (l *lane) beginTrial() {
	c := l.claim.Crashes
	l.trial = trial{crashes: c, through: l.inbox.end()}
	if c.Takeovers < takeoversMin && c.Strikes == 0 {
		return
	}
	// So many may have been running. If the culprit is not among them, the next trial is longer.
	l.trial.left = 2 * l.Concurrency << min(max(c.Takeovers-takeoversMin, 0), 10)
	if l.Subscription != nil {
		l.trial.left = BatchMax
	}
	if c.Strikes > 0 {
		l.r.Logger.Warn("an instance has ended while this task of a reaction was running",
			"reaction", l.Name, "partition", l.Partition, "transaction_id", c.Suspect, "times", c.Strikes)
		return
	}
	l.r.Logger.Warn("instances keep ending while a reaction has open tasks, so the next ones run one at a time",
		"reaction", l.Name, "partition", l.Partition)
}

// endTrial is called when the lane is not this instance's any more.
func (l *lane) endTrial() {
	l.trial = trial{}
	l.r.gate.leave(l)
}

// admit reports whether the task that is next may start. next is nil if none is due. If admit
// changes what the claims must say, the lane claims first.
func (l *lane) admit(next *task) bool {
	c := &l.trial.crashes
	if l.trial.running != nil {
		return false
	}
	suspected := next != nil && c.Strikes > 0 && c.Suspect == next.cause.ID
	onTrial := suspected || next != nil && l.trial.left > 0 && next.cause.ID <= l.trial.through
	switch {
	case !onTrial && c.Running: // the named task was settled by somebody else
		l.name(nil)
		return false
	case !onTrial:
		l.r.gate.leave(l)
		return next != nil && !l.r.gate.closed.Load()
	case l.running > 0 || !l.r.gate.take(l, suspected && !l.convicted(next)):
		return false
	case !c.Running || c.Task != next.cause.ID:
		l.name(next)
		return false
	}
	return true
}

// name makes the next claim say which task runs.
func (l *lane) name(t *task) {
	c := &l.trial.crashes
	c.Running = t != nil
	c.Task = 0
	if t != nil {
		c.Task = t.cause.ID
	}
	parallel.Wake(l.inbox.wake)
}

// trialStarted is called for each attempt. It returns an error if the task must be dead-lettered
// instead, and how many attempts have ended the process.
func (l *lane) trialStarted(t *task) (crashes int, _ error) {
	c := &l.trial.crashes
	if !c.Running {
		return 0, nil
	}
	l.trial.running = t
	l.trial.left--
	if !l.convicted(t) {
		return 0, nil
	}
	return c.Strikes + takeoversMin, Final(fmt.Errorf("the process has ended %d times while this task was running, "+
		"at last with no other task beside it: look for an exit, a panic in another goroutine or a lack of memory", c.Strikes))
}

// convicted reports whether a task has ended the process so often that it is not called again.
func (l *lane) convicted(t *task) bool {
	attempts := l.Attempts
	if t.round > 0 {
		attempts = 1
	}
	c := &l.trial.crashes
	return c.Suspect == t.cause.ID && c.Strikes >= max(strikesMin, attempts-takeoversMin)
}

// trialEnded is called for each result. The process has survived the attempt.
func (l *lane) trialEnded(r result) {
	if r.task != l.trial.running {
		return
	}
	l.trial.running = nil
	if l.quotas.isSlow(r.task.subject) { // all other subjects have waited, so the call counts as a whole first trial
		l.trial.left -= 2 * l.Concurrency
	}
	l.name(nil)
	if c := &l.trial.crashes; r.settled && c.Suspect == r.task.cause.ID { // otherwise a retry may still crash
		c.Suspect = 0
		c.Strikes = 0
	}
}

// gate lets one lane of the instance hold a trial at a time.
type gate struct {
	attempts atomic.Int64 // that run, in all lanes
	closed   atomic.Bool  // only the holder may start an attempt

	mu     sync.Mutex // for changes of holder and closed
	holder atomic.Pointer[lane]
}

// take reports whether a lane may start an attempt on trial. With alone, it keeps all other attempts
// from starting, and succeeds only when they have ended.
func (g *gate) take(l *lane, alone bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if holder := g.holder.Load(); holder != nil && holder != l {
		return false
	}
	g.holder.Store(l)
	g.closed.Store(alone)
	return !alone || g.attempts.Load() == 0
}

// enter counts an attempt, unless another lane has closed the gate. It counts first, so that either it
// sees the gate closed, or take sees the attempt.
func (g *gate) enter(l *lane) bool {
	g.attempts.Add(1)
	if g.closed.Load() && g.holder.Load() != l {
		g.attempts.Add(-1)
		return false
	}
	return true
}

func (g *gate) leave(l *lane) {
	if g.holder.Load() != l {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.holder.Store(nil)
	g.closed.Store(false)
}
