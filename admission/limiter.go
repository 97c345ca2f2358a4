package admission

import "time"

const (
	limitMin = 3
	// growthMax is how much one answer may raise the limit.
	growthMax = 2
	// fairShare is added to every limit. It evens out the lanes and instances that share a bottleneck, as in TCP Vegas.
	// A lane gets two more for each second that its patient callers are overdue.
	fairShare = 0.5
	// samplesMin is the number of answers that a trial needs for a verdict.
	samplesMin = 3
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
	share := weight / min(m.samples, max(2*samplesMin, m.crowd/2))
	blend(&m.latency, latency, share)
	blend(&m.crowd, float64(crowd), share)

	// A slow lane has few rounds to grow in, so it takes larger steps while its latency does not rise.
	factor := float64(target) / float64(m.latency)
	if factor > 1 && m.lowest > usualMax && m.latency < m.lowest*4/3 {
		factor *= 2
	}

	fitting := m.crowd*factor + fairShare + 2*overdue.Seconds()
	m.limit = min(fitting, m.limit+growthMax*weight)

	// A trial needs a few answers quickly. Later, even one request less helps a small server.
	if m.onTrial {
		m.limit = max(m.limit, limitMin)
	} else {
		m.limit = max(m.limit, limitMin-1)
	}
}

func (m *limiter) noteLowest(latency time.Duration, weight float64) {
	m.tried += weight
	blend(&m.lowest, latency, weight/min(m.tried, samplesMin+1))
}

// needed returns the lowest target at which the limit can still grow.
func (m *limiter) needed() time.Duration { return m.lowest * 3 / 2 }
