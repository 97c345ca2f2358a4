package timeline

import (
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// recorded is what the log's last record says about the clocks, and whether it still holds.
type recorded struct {
	skew      Micros // the log's clock minus the instance's
	skewSince Micros // in monotonic time
	offset    Micros // the log's clock minus steady time
	stopped   bool

	suspect  bool // a cause does not fit skew: a probe will tell why
	outdated bool // the next instance would misjudge an age

	probedSetting Micros // of the instance's clock, at the last probe
	probed        Micros // when that was sent, in monotonic time
	paced         Micros // the same, for the last probe that waited for interval
	interval      Micros
}

// The pause between probes while the clocks disagree and timers wait is a quarter of the time for
// which they have disagreed, within these limits.
const probePauseMin, probePauseMax = 2 * standstillMin, 3600 * second

// standstillMin is how long a clock must show the same time to be wrong.
const standstillMin = second / 10

// Record is [Timeline.Transaction] for a record with spans, also for the last one before the start.
func (t *Timeline) Record(id txn.ID, stamp Micros, c *reaction.Clock, now Moment) {
	if id <= t.past.end {
		t.inherit(c, stamp)
		return
	}
	t.Transaction(id, stamp, now)
	t.stopped = t.stopped || c.Stopped
	t.log.stopped = c.Stopped
	if differ(stamp, c.Time) && !differ(stamp, now.Wall) { // the writer's clock is the wrong one
		t.log.outdated = true
	}
}

// Unrecorded reports whether the log may lack something that the next instance needs.
func (t *Timeline) Unrecorded() bool {
	return t.log.suspect || t.log.outdated || t.stopped != t.log.stopped
}

// Skewed reports whether the clocks have disagreed at the last record.
func (t *Timeline) Skewed() bool { return differ(t.log.skew, 0) }

// Doubt asks for a probe, unless the clocks are known to disagree. The log's clock may only seem to
// be behind, because its newest transaction has arrived late.
func (t *Timeline) Doubt() { t.log.suspect = t.log.suspect || !t.Skewed() }

// NeedsProbe reports whether it is time for a probe. waiting says that timers are open. While both
// clocks are right, at most one probe is needed after the start.
func (t *Timeline) NeedsProbe(now Moment, waiting bool) bool {
	r := &t.log
	switch {
	case t.Unrecorded() && now.Monotonic-r.paced >= r.interval:
		return true
	case !waiting:
		return false
	case !t.live || differ(now.setting(), r.probedSetting):
		return true
	}
	pause := min(max((now.Monotonic-r.skewSince)/4, probePauseMin), probePauseMax)
	return t.Skewed() && now.Monotonic-r.probed >= pause
}

// Probe is a reading of the log's clock that has begun.
type Probe struct {
	sent  Moment
	stamp Micros // the newest one before
	aged  bool   // a clock that runs has passed stamp
}

// BeginProbe must be called before a probe is appended.
func (t *Timeline) BeginProbe(now Moment) Probe {
	if t.Unrecorded() {
		t.log.paced = now.Monotonic
	}
	t.log.suspect = false
	return Probe{sent: now, stamp: t.stamp, aged: t.live && now.Monotonic-t.stampSeen >= standstillMin}
}

// EndProbe must be called when the probe has arrived. It returns by how much the log's clock is
// ahead of the instance's, or 0 if they agree. If it returns a record, the caller appends that.
func (t *Timeline) EndProbe(p Probe, now Moment) (ahead Micros, _ *reaction.Clock) {
	r := &t.log
	r.probed = p.sent.Monotonic
	r.probedSetting = p.sent.setting()
	if p.aged && p.stamp == t.stamp {
		t.stopped = true
		t.agePast(now)
	}
	if differ(now.setting(), p.sent.setting()) { // steady time may lack this jump
		r.suspect = true
		return 0, nil
	}
	skew := t.stamp - min(max(t.stamp, p.sent.Wall), now.Wall)
	if differ(skew, 0) {
		ahead = skew
	}
	if !r.outdated && t.stopped == r.stopped && !differ(skew, r.skew) && (ahead != 0) == t.Skewed() {
		return ahead, nil
	}
	if !t.Skewed() {
		r.skewSince = now.Monotonic
	}
	r.skew = skew
	r.offset = t.stamp - t.Steady(now)
	r.stopped = t.stopped
	r.outdated = false
	return ahead, t.record(now)
}

// record returns all spans, on the best time scale that the instance knows.
func (t *Timeline) record(now Moment) *reaction.Clock {
	var all spans
	for _, s := range t.past.spans {
		s = s.shifted(t.past.shift)
		s.At = min(s.At, t.past.started)
		all = all.add(s)
	}
	for _, s := range t.arrived {
		all = all.add(s)
	}
	c := &reaction.Clock{Time: now.Wall, Stopped: t.stopped, Trusted: t.trustedSetting != unknown}
	switch {
	case c.Trusted:
		c.Time = now.Monotonic + t.trustedSetting
	case c.Stopped: // a time that is ahead only delays timers
		c.Time = max(now.Wall, now.Monotonic+t.confirmedSetting)
	}
	for _, s := range all.trim(recordedMax, t.Steady(now)) {
		c.Spans = append(c.Spans, s.shifted(c.Time-t.Steady(now)).Span)
	}
	return c
}
