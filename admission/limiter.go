package admission

import "time"

const (
	limitMin = 2
	// growthMax is how much one answer may raise the limit.
	growthMax = 3
	// fairShare is added to every limit. It evens out the lanes and instances that share a bottleneck, as in TCP Vegas.
	// A lane gets one more for each second that its patient callers are overdue.
	fairShare = 0.5
	// samplesMin is the number of answers that a trial needs for a verdict. The mean in lowest also covers that many.
	samplesMin = 4
)

// limiter holds a lane's latency at a target, by limiting the number of running requests.
type limiter struct {
	limit float64 // 0 while the lane is open

	// These are means over the last requests.
	latency time.Duration
	crowd   float64 // the requests that were running when one began
	samples float64

	onTrial bool
	trial   time.Time     // when the trial began
	lowest  time.Duration // the latency while the target was last at its lowest
	tried   float64       // the number of its samples
}

// steer applies Little's law: in a backlog, the latency is proportional to the crowd. Each request is compared with the
// crowd in which it ran, and not with today's limit, so the limit does not overshoot while answers are under way.
func (m *limiter) steer(latency time.Duration, crowd int, weight float64, target, overdue time.Duration) {
	m.samples += weight
	share := weight / min(m.samples, max(1.5*samplesMin, m.crowd/2))
	blend(&m.latency, latency, share)
	blend(&m.crowd, float64(crowd), share)

	fitting := m.crowd*float64(target)/float64(m.latency) + fairShare + overdue.Seconds()
	m.limit = max(min(fitting, m.limit+growthMax*weight), limitMin)
}

func (m *limiter) noteLowest(latency time.Duration, weight float64) {
	m.tried += weight
	blend(&m.lowest, latency, weight/min(m.tried, samplesMin))
}

// needed returns the lowest target at which the limit can still grow.
func (m *limiter) needed() time.Duration { return m.lowest * 7 / 5 }
