package timeline

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// Micros is a time or a duration in microseconds.
type Micros = int64

const second Micros = 1_000_000

// tolerance is the difference up to which two clocks agree.
const tolerance = second

func differ(a, b Micros) bool { return a-b > tolerance || b-a > tolerance }

// Moment is a reading of the instance's clocks.
type Moment struct {
	Monotonic Micros
	Wall      Micros // since 1970
}

// setting changes only when the wall clock is set.
func (m Moment) setting() Micros { return m.Wall - m.Monotonic }

// Timeline knows the ages of a partition's causes. Only one goroutine at a time may use it.
type Timeline struct {
	gained Micros // steady time minus monotonic time: the jumps that both clocks have made
	// A jump counts as far as it takes both clocks beyond this setting. A correction does not.
	base Micros
	// The setting of the instance's clock when the log's clock was last seen to run.
	confirmedSetting Micros

	live      bool   // a new transaction has arrived, so the log's clock is known
	stamp     Micros // the newest timestamp
	stampSeen Micros // when it has first arrived, in monotonic time
	stopped   bool   // the log's clock is proven to stand at stamp

	// The instance's clock has been right with this setting, or it is unknown.
	trustedSetting Micros

	past    past
	arrived spans // the causes after past.end, in steady time
	log     recorded
}

// past is what is known of the causes from before the instance's start.
type past struct {
	end     txn.ID // the last transaction
	started Micros // in steady time

	// The last record, or zeros. Its spans have the time scale of its writer's clock.
	clock, stamp Micros
	stopped      bool
	trusted      bool // clock is right
	spans        spans
	shift        Micros // converts that scale to steady time; it only decreases
}

// New returns the timeline of a partition that ends with a transaction now. interval is the least
// time between two records while the clocks keep drifting apart.
func New(end txn.ID, now Moment, interval Micros) *Timeline {
	t := &Timeline{
		base:             now.setting(),
		confirmedSetting: now.setting(),
		trustedSetting:   unknown,
		past:             past{end: end, started: now.Monotonic},
		log:              recorded{interval: interval, probedSetting: now.setting(), probed: -unknown, paced: -unknown},
	}
	t.inherit(&reaction.Clock{}, 0)
	return t
}

// inherit takes the ages of the earlier causes from a record.
func (t *Timeline) inherit(c *reaction.Clock, stamp Micros) {
	p := &t.past
	p.clock = c.Time
	p.stamp = stamp
	p.stopped = c.Stopped
	p.trusted = c.Trusted || c.Stopped
	p.shift = p.started - c.Time
	p.spans = nil
	for _, s := range c.Spans {
		p.spans = append(p.spans, span{s, s.Offset})
	}
	// Nobody has objected to the timestamps since. But a clock that stands says nothing.
	rest := reaction.Span{Last: p.end, Offset: c.Time - stamp, At: unknown, Doubted: c.Stopped || differ(c.Time, stamp)}
	if c.Stopped {
		rest.Offset = unknown
	}
	p.spans = append(p.spans, span{rest, rest.Offset})

	t.stamp = stamp
	t.stopped = c.Stopped
	t.log.stopped = c.Stopped
	t.log.skew = stamp - c.Time
	t.log.skewSince = p.started
}

// Steady returns the steady time.
func (t *Timeline) Steady(now Moment) Micros { return now.Monotonic + t.gained }

// logTime returns the time of the log's clock, unless that was set since the newest timestamp.
func (t *Timeline) logTime(now Moment) Micros { return t.stamp + now.Monotonic - t.stampSeen }

// ownTime returns the time of the instance's clock, without a jump forward since the log's clock was
// last seen to run. That one may have been ahead then, and must not seem to confirm the jump.
func (t *Timeline) ownTime(now Moment) Micros { return min(now.Wall, now.Monotonic+t.confirmedSetting) }

// Present returns a time that has surely come, unless both clocks are ahead. If they agree, that is
// the time of the instance's. known is false until a transaction has arrived.
func (t *Timeline) Present(now Moment) (_ Micros, known bool) {
	present := t.ownTime(now)
	if !t.stopped {
		present = min(present, t.logTime(now))
	}
	if !differ(present, now.Wall) {
		present = now.Wall
	}
	return present, t.live
}

// Transaction takes the timestamp of a transaction that has just arrived. Call Transaction, Cause
// and Record in the order of the log.
func (t *Timeline) Transaction(id txn.ID, stamp Micros, now Moment) {
	if id <= t.past.end {
		return
	}
	runs := stamp != t.stamp
	if runs || !t.live {
		t.stopped = t.stopped && !runs
		t.stamp = stamp
		t.stampSeen = now.Monotonic
	}
	logSetting := stamp - now.Monotonic
	if !t.live {
		t.live = true
		t.base = max(t.base, logSetting)
		t.log.offset = stamp - t.Steady(now)
	} else if runs {
		t.confirmedSetting = now.setting()
	}
	agree := !differ(stamp, now.Wall)
	// While the clocks disagree, a small jump of the log's may only be a quicker delivery.
	if both := min(now.setting(), logSetting) - t.base; runs && (both > tolerance || both > 0 && agree) {
		t.gained += both
		t.base += both
	}
	if agree {
		t.trustedSetting = now.setting()
		t.confirmedSetting = now.setting()
		if differ(now.setting(), t.base) {
			t.base = now.setting()
		}
	}
	t.agePast(now)
}

// agePast estimates the time that has passed since the inherited record.
func (t *Timeline) agePast(now Moment) {
	p := &t.past
	own := t.ownTime(now)
	log := t.logTime(now)
	present := min(own, log) // at least one of them is not ahead
	if t.stopped {
		present = own
	}
	passed := present - p.clock
	switch {
	case p.trusted:
	case !t.stopped && !differ(log-own, p.stamp-p.clock): // the same clock is still as wrong
		passed = min(own-p.clock, log-p.stamp)
	default:
		passed = present - max(p.clock, p.stamp)
	}
	p.shift = min(p.shift, t.Steady(now)-(p.clock+passed))
}

// repeatMax is how long transactions with the same timestamp usually take to arrive.
const repeatMax = second / 100

// Cause is [Timeline.Transaction] for a cause.
func (t *Timeline) Cause(id txn.ID, stamp Micros, now Moment) {
	if id <= t.past.end {
		return
	}
	t.Transaction(id, stamp, now)
	steady := t.Steady(now)
	repeated := now.Monotonic-t.stampSeen > repeatMax // the log's clock may just have been set back
	s := reaction.Span{Last: id, Offset: steady - stamp, At: steady, Doubted: repeated || differ(stamp, now.Wall)}
	t.arrived = t.arrived.add(span{s, s.Offset}).trim(spansMax, steady)
	t.log.outdated = t.log.outdated || differ(stamp-steady, t.log.offset)
	t.log.suspect = t.log.suspect || differ(stamp-now.Wall, t.log.skew)
}

// Committed returns when a cause was committed at the latest, in steady time.
func (t *Timeline) Committed(id txn.ID, stamp Micros, now Moment) Micros {
	at, doubted := t.bySpan(id, stamp, now)
	switch {
	case doubted || !t.live:
		return at
	case t.stopped:
		return min(at, t.Steady(now)-(t.ownTime(now)-stamp))
	}
	return min(at, t.Steady(now)-(min(t.ownTime(now), t.logTime(now))-stamp))
}

func (t *Timeline) bySpan(id txn.ID, stamp Micros, now Moment) (at Micros, doubted bool) {
	if id <= t.past.end {
		s := t.past.spans.find(id)
		return min(s.committed(stamp)+t.past.shift, t.past.started), s.Doubted
	}
	if s := t.arrived.find(id); s != nil {
		return s.committed(stamp), s.Doubted
	}
	return t.Steady(now), true
}

// errorMin is how wrong a timestamp must be to be corrected. A smaller difference may be a delay.
const errorMin = 10 * second

// Corrected returns the timestamp of a cause. If that is known to be wrong, it returns when the
// cause was committed by the instance's clock.
func (t *Timeline) Corrected(id txn.ID, stamp Micros, now Moment) Micros {
	trusted := t.stopped || !differ(now.setting(), t.trustedSetting)
	at, doubted := t.bySpan(id, stamp, now)
	at += now.Wall - t.Steady(now)
	if trusted && (stamp-at > errorMin || doubted && at-stamp > errorMin) {
		return at
	}
	return stamp
}
