package admission

import "time"

const (
	// The first requests of a lane are its pioneers, which measure its latency. The first answers would be only the fast ones.
	pioneers = 8
	// driftTime is how slowly the baseline follows a crowd. A growing backlog must not become usual.
	driftTime = 20 * time.Second
)

// baseline is what a lane is like without a backlog.
type baseline struct {
	usual   time.Duration // the mean latency
	company float64       // the mean number of other running requests

	started  int // the pioneers so far
	answered int // those of them that have been answered
	learned  time.Time
}

// blend moves an exponentially weighted mean towards a sample.
func blend[T float64 | time.Duration](mean *T, sample T, weight float64) {
	*mean += T(float64(sample-*mean) * weight)
}

func (b *baseline) known() bool { return b.answered >= pioneers }

// learn takes the latency of an answer, and the number of other requests that are running now.
func (b *baseline) learn(p *Place, latency time.Duration, others int, now time.Time) {
	drift := min(1.0/8, float64(now.Sub(b.learned))/float64(driftTime))
	b.learned = now

	// A request that began with little company shows the latency best.
	switch {
	case p.pioneer:
		p.pioneer = false
		b.answered++
		blend(&b.usual, latency, 1/float64(b.answered))
	case float64(p.company) <= b.company+1:
		blend(&b.usual, latency, 1/max(16, 2*b.company))
	default:
		blend(&b.usual, latency, drift)
	}

	if !b.known() {
		drift = 1.0 / 8
	}
	blend(&b.company, float64(others), drift)
}
