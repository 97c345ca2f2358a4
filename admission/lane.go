package admission

import (
	"container/list"
	"math"
	"runtime"
	"time"
)

const (
	// slack is a delay that does no harm. No target is lower, and no caller is lost or refused sooner.
	slack = 250 * time.Millisecond
	// calmAfter ends a limit without a queue, and the memory of a departure or a refusal.
	calmAfter = 2 * time.Second
	// tick is how often a lane with a queue is reviewed.
	tick = 50 * time.Millisecond
	// burstTime is the shortest period in which few arrivals show that a burst is over.
	burstTime = 500 * time.Millisecond
)

// lane has the requests of one kind. Requests wait only while the limit is reached.
type lane struct {
	gate      *Gate
	unlimited bool
	bytes     int

	running list.List     // of *Place, the oldest first
	starts  time.Duration // the sum of their start times, since the gate was created
	waiting list.List     // of *Place, the oldest first
	queued  time.Time     // when a request last had to wait, or the limit began
	formed  time.Time     // when the present queue began
	timer   *time.Timer   // nil without a queue
	due     time.Time     // when it should fire
	refused time.Time     // when a request was last refused, or was about to run out of time

	overtaken time.Time // when a request last turned out to wait for something else than a backlog

	baseline
	limiter
	departures
}

func placeOf(e *list.Element) *Place { return e.Value.(*Place) }

func (l *lane) hasRoom() bool { return l.limit == 0 || l.running.Len() < int(l.limit) }

// meanAge returns how long the running requests have run, on average.
func (l *lane) meanAge(now time.Time) time.Duration {
	n := time.Duration(l.running.Len())
	return (n*now.Sub(l.gate.created) - l.starts) / max(n, 1) // an overflow of both terms cancels out
}

// longestWait returns the wait of the oldest request in the queue, or 0.
func (l *lane) longestWait(now time.Time) time.Duration {
	if l.waiting.Len() == 0 {
		return 0
	}
	return now.Sub(placeOf(l.waiting.Front()).arrived)
}

func (l *lane) refuses(now time.Time) bool { return now.Sub(l.refused) < calmAfter }

// hasPatientCaller reports whether the oldest request in the queue has waited for longer than the callers who leave.
func (l *lane) hasPatientCaller(now time.Time) bool {
	return l.waiting.Len() > 0 && !l.refuses(now) && l.longestWait(now) >= l.presumedPatience(now)*21/20
}

// presumedPatience is like patience. But if a queue lasts and nobody is seen to leave, a proxy may be hiding that. So the
// newest requests go first, and the older ones follow while they still have time.
func (l *lane) presumedPatience(now time.Time) time.Duration {
	patience := l.patience(now)
	lasts := !l.onTrial && now.Sub(l.formed) > l.gate.requestMax/2
	if lasts && patience == 0 {
		return l.gate.requestMax * 11 / 20
	}
	return patience
}

// answersNobody reports whether the callers leave before their answers, with or without the limit. Only a patient one can get one.
func (l *lane) answersNobody() bool {
	if l.onTrial && l.tried == 0 {
		return l.wasted > 0.25
	}
	return l.futile()
}

func (l *lane) start(p *Place, now time.Time) {
	p.began = now
	p.company = l.running.Len()
	p.element = l.running.PushBack(p)
	l.starts += now.Sub(l.gate.created)
	if !l.unlimited {
		l.gate.running++
	}

	if l.started < pioneers {
		l.started++
		p.pioneer = true
	}
}

// stop takes a request out of the running ones. If it is still a pioneer, it had no answer, and another replaces it.
func (l *lane) stop(p *Place) {
	l.running.Remove(p.element)
	l.starts -= p.began.Sub(l.gate.created)
	if !l.unlimited {
		l.gate.running--
	}

	if p.pioneer {
		p.pioneer = false
		l.started--
	}
}

func (l *lane) enqueue(p *Place, now time.Time) {
	p.began = time.Time{}
	p.verdict = make(chan error, 1)
	if l.waiting.Len() == 0 && now.Sub(l.queued) > slack {
		l.formed = now
	}
	p.element = l.waiting.PushBack(p)
	l.queued = now
	if l.timer == nil {
		l.due = now.Add(tick)
		l.timer = time.AfterFunc(tick, l.review)
	}
}

// release starts a request that waits.
func (l *lane) release(p *Place, now time.Time) {
	l.waiting.Remove(p.element)
	l.start(p, now)
	p.verdict <- nil
}

// advance starts the waiting requests that have room, and refuses the surplus.
func (l *lane) advance(now time.Time) {
	for l.waiting.Len() > 0 {
		l.queued = now
		oldest := placeOf(l.waiting.Front())

		switch {
		case l.hasPatientCaller(now) && (l.hasRoom() || l.answersNobody()):
			l.release(oldest, now)
		case l.hasRoom():
			l.release(placeOf(l.waiting.Back()), now)
		case l.refuses(now) && l.longestWait(now) > slack:
			l.waiting.Remove(oldest.element)
			l.refused = now
			l.gate.memory.newestFirst = true
			oldest.verdict <- ErrOverloaded
		default:
			return
		}
	}
}

// review runs on a timer, because a lane in which no request ends must not hold its queue forever.
func (l *lane) review() {
	runtime.Gosched() // a timer's goroutine goes ahead of those that wait for a core, and would not notice them
	l.gate.mu.Lock()
	defer l.gate.mu.Unlock()
	now := time.Now()
	if now.Sub(l.due) > tick {
		l.gate.lagged = now
	}

	if l.waiting.Len() > 0 {
		l.reviewQueue(now)
		l.advance(now)
	}

	if l.waiting.Len() == 0 {
		l.timer = nil
		return
	}
	l.due = now.Add(tick)
	l.timer.Reset(tick)
}

func (l *lane) reviewQueue(now time.Time) {
	l.concludeTrial(now)
	burstIsOver := l.isYoung(now) && l.hasPatientCaller(now) && l.arrivalsHaveEnded(now)

	switch {
	case l.isStuck(now), burstIsOver && l.patience(now) == 0:
		l.open()
	case burstIsOver: // the others are about to leave
		for l.hasPatientCaller(now) {
			l.release(placeOf(l.waiting.Front()), now)
		}
	case l.isHopeless(now):
		l.refused = now
	}
}

// arrivalsHaveEnded reports whether far fewer requests have arrived lately than while the queue grew.
func (l *lane) arrivalsHaveEnded(now time.Time) bool {
	waited := l.longestWait(now)
	hidden := now.Sub(l.gate.memory.short) < calmAfter || now.Sub(l.gate.lagged) < calmAfter // they wait for memory or the CPU
	if waited < burstTime || hidden {
		return false
	}

	// Random arrivals vary by the square root of their number.
	period := max(burstTime, waited/4)
	expected := float64(l.waiting.Len()) * float64(period) / float64(waited)
	few := min(expected/2, expected-2*math.Sqrt(expected))
	for e := l.waiting.Back(); few > 0; e = e.Prev() {
		if now.Sub(placeOf(e).arrived) > period {
			return true
		}
		few--
	}
	return false
}

// isHopeless reports whether callers run out of time although the server works. In a pause, such as a failover, a
// refusal would help nobody.
func (l *lane) isHopeless(now time.Time) bool {
	if l.onTrial || l.meanAge(now) > l.gate.requestMax/2 {
		return false
	}

	waited := l.longestWait(now)
	// The requests of this lane also queue for memory, where they run out of time.
	if now.Sub(l.gate.memory.timedOut) < calmAfter && placeOf(l.waiting.Front()).request.Waited > 0 {
		return waited > slack
	}
	if l.wastesCPU(now) {
		return true
	}

	hasSurplus := l.waiting.Len()+l.gate.memory.waiting.Len() > l.running.Len()
	return hasSurplus && waited > max(l.gate.requestMax-2*l.latency, l.gate.requestMax/2)
}

// wastesCPU reports whether callers who will leave anyway are taking a scarce CPU. Each of them costs a new connection
// when it retries, which a refusal saves. A patient caller may be refused too, but without a gate it would have to share
// the CPU with the whole queue, and would run out of time.
func (l *lane) wastesCPU(now time.Time) bool {
	lacksCPU := now.Sub(l.gate.lagged) < calmAfter
	callersLeave := l.patience(now) > 0 && !l.hasPatientCaller(now)
	serverAnswers := l.wasted < 0.1 // in a pause, the rate of answers says nothing about the capacity
	if !lacksCPU || !callersLeave || !serverAnswers {
		return false
	}

	answersInTime := l.crowd * float64(l.gate.requestMax) / float64(l.latency)
	return float64(l.waiting.Len()) > answersInTime
}
