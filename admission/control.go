package admission

import "time"

// This file has the rules by which a lane's limit begins, moves and ends.

const (
	// crowdMin is the number of running requests, in all lanes, below which no limit begins.
	crowdMin = 8
	// usualMax is the latency above which a lane is slow. A trial takes long there, so a crowd alone begins none.
	usualMax = 550 * time.Millisecond
	// trialTime is how long a new limit has to bring the latency down.
	trialTime = 1500 * time.Millisecond
	// silenceMax is how long a new limit holds its queue if no request ends.
	silenceMax = 400 * time.Millisecond
	// lowestMax is the latency at the lowest limit above which that limit ends, because it would need too long to grow.
	lowestMax = 1300 * time.Millisecond
	// youthTime is the age up to which a limit may be due to a burst, and needs no probe.
	youthTime = 7 * time.Second

	// targetUsual is the target while no caller leaves. A higher one allows larger batches, but also delays leases and probes.
	targetUsual = 600 * time.Millisecond
	// targetMax bounds the target for callers who are known to wait.
	targetMax = 1500 * time.Millisecond

	// For probeTime in every probePeriod, all limits aim at their lowest target. They follow the wall clock, because a lane can
	// find its lowest latency only if the lanes and instances that share its bottleneck do the same.
	probePeriod = 10 * time.Second
	probeTime   = 3 * time.Second
)

// watch begins and ends the limit when a request arrives.
func (l *lane) watch(now time.Time) {
	if l.unlimited || l.waiting.Len() > 0 {
		return
	}

	// A trial proves something only while it holds requests back.
	calm := now.Sub(l.queued)
	if l.onTrial && calm > tick {
		l.trial = now
		l.tried = 0
	}

	switch {
	case l.limit > 0 && calm > calmAfter: // this crowd has needed no queue, so it is usual now
		l.company = max(l.company, l.crowd-1)
		l.usual = max(l.usual, l.latency/2)
		l.limiter = limiter{}
	case l.limit > 0:
	case l.futile() && calm > calmAfter: // the baseline may have been learned in a backlog, or a limit may have ended too soon
		l.usual = min(l.usual, l.longest/8, slack)
		l.company = 0
		l.beginTrial(limitMin, now)
	case l.isCrowded(now):
		l.beginTrial(l.running.Len(), now)
	}
}

func (l *lane) beginTrial(limit int, now time.Time) {
	l.limiter = limiter{limit: float64(limit), trial: now, onTrial: true}
	l.queued = now
	l.formed = now
}

// isCrowded looks at running requests, because the first late answer would come too late.
func (l *lane) isCrowded(now time.Time) bool {
	if !l.known() || l.gate.running < crowdMin {
		return false
	}
	if now.Sub(l.overtaken) < trialTime {
		return false
	}
	if float64(l.running.Len()) < 2*l.company+limitMin {
		return false
	}
	if l.usual >= usualMax {
		return l.meanAge(now) > l.usual
	}
	return now.Sub(placeOf(l.running.Front()).began) > tick
}

// open ends the limit, and learns the baseline again.
func (l *lane) open() {
	l.limiter = limiter{}
	l.started -= l.answered
	l.answered = 0
}

func (l *lane) isYoung(now time.Time) bool { return now.Sub(l.trial) < youthTime }

func (l *lane) aimsLowest(now time.Time) bool {
	probes := now.Sub(now.Truncate(probePeriod)) < probeTime
	return l.onTrial || probes && !l.isYoung(now)
}

// target returns the latency at which the limit aims.
func (l *lane) target(now time.Time) time.Duration {
	target := max(slack, 2*l.usual)
	if l.aimsLowest(now) {
		return target
	}

	// A proxy may be hiding how soon the callers leave.
	target = max(target, l.needed())
	if l.refuses(now) {
		return target
	}

	allowed := targetUsual
	if patience := l.patience(now); patience > 0 {
		allowed = min(patience/3, targetMax)
	}

	// Patient callers allow more. So a lane whose limit is too low escapes from it.
	return max(target, allowed) + l.overdue(now)/5
}

// overdue returns how much longer than the callers who leave a patient one has waited. It is 0 on trial, and while refusing.
func (l *lane) overdue(now time.Time) time.Duration {
	if l.onTrial || l.refuses(now) {
		return 0
	}
	return max(l.longestWait(now)-l.presumedPatience(now), 0)
}

// concludeTrial ends a trial that has shown whether a lower limit lowers the latency.
func (l *lane) concludeTrial(now time.Time) {
	if !l.onTrial || now.Sub(l.trial) < min(trialTime, l.gate.requestMax/3) {
		return
	}

	// The first answers of a large crowd are only its fastest.
	measured := l.tried >= max(samplesMin, float64(l.running.Len())/4)
	helped := measured && l.lowest < l.target(now)*29/20
	slowAnyway := measured && l.isAtMinimum() && l.wasted < 0.25

	// A slow lane has time for only a few rounds. If its latency has stayed within bounds, the limit may as well continue.
	timeIsUp := now.Sub(l.trial) > l.gate.requestMax/4
	bearable := l.usual > slack && l.tried >= samplesMin-1 && l.latency < min(5*l.usual, l.gate.requestMax/5)

	switch {
	case helped, timeIsUp && bearable:
		l.onTrial = false
	case slowAnyway && l.lowest > lowestMax:
		l.open()
	case slowAnyway:
		// That latency is usual now. The queue is not released at once, because the server may be overloaded as well.
		l.onTrial = false
		l.usual = l.lowest
		l.crowd = crowdMin
		l.limit = 2 * crowdMin
	}
}

// isAtMinimum reports whether so few requests run that they can hardly delay each other.
func (l *lane) isAtMinimum() bool { return max(int(l.limit), l.running.Len()) <= limitMin+1 }

// isStuck reports whether a patient caller waits for a limit that shows no result. The running requests may be slow for
// reasons of their own, or may even wait for those in the queue.
func (l *lane) isStuck(now time.Time) bool {
	if !l.hasPatientCaller(now) {
		return false
	}
	if !l.onTrial {
		return l.meanAge(now) > l.gate.requestMax/2
	}

	// Requests of the usual latency would have ended by now, even if they ran one at a time and shared the server with other instances.
	explained := 8 * time.Duration(l.gate.running) * l.usual
	if l.samples < 1 && !l.futile() && l.meanAge(now) > max(silenceMax, explained) {
		return true
	}

	holdMax := l.gate.requestMax / 4
	if patience := l.patience(now); patience > 0 {
		holdMax = max(holdMax, patience+time.Second)
	}
	return now.Sub(l.trial) >= min(trialTime, holdMax) && l.longestWait(now) >= holdMax
}

// observe learns from a request that ends.
func (l *lane) observe(p *Place, gaveUp bool, now time.Time) {
	// A caller who leaves at once has other reasons than the load.
	if waited := now.Sub(p.arrived); gaveUp && waited > min(slack, l.gate.requestMax/2) {
		l.noteDeparture(waited, now)
		hasQueue := l.waiting.Len() > max(l.running.Len(), crowdMin)
		delayed := p.began.IsZero() || waited > l.usual
		p.lost = l.gate.timedOut(waited) || l.futile() || hasQueue && delayed
	}
	if p.began.IsZero() {
		return
	}
	if p.began.Sub(p.arrived) > l.gate.requestMax/2 { // few callers wait so long, although a proxy may
		p.lost = true
	}

	// The requests that are still running count too. Otherwise, quick answers would hide a backlog of slow ones.
	took := max(now.Sub(p.began), 1)
	latency := max(took, l.meanAge(now))
	var target time.Duration
	if l.limit > 0 {
		target = l.target(now)
	}
	weight := float64(took) / float64(max(latency, min(l.latency, target)))

	switch {
	case gaveUp && took < max(slack, l.usual, l.needed()): // it might have got its answer in the usual time
	case gaveUp:
		blend(&l.wasted, 1, 1.0/16)
		if l.limit > 0 {
			l.steer(latency, 0, weight, target, l.overdue(now))
		}
	case l.limit == 0:
		blend(&l.wasted, 0, weight/16)
		l.learn(p, latency, l.running.Len()-1, now)
	default:
		l.observeAnswerToTrial(p, took, weight, now)
		blend(&l.wasted, 0, weight/16)
		l.steer(latency, p.company+1, weight, target, l.overdue(now))
	}
}

func (l *lane) observeAnswerToTrial(p *Place, took time.Duration, weight float64, now time.Time) {
	switch {
	case l.onTrial && l.futile(): // after an outage, the trial begins with the first answers
		l.trial = now
	case l.aimsLowest(now) && p.began.After(l.trial):
		l.noteLowest(took, weight)
	}
}
