package access

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// callersMax is how many callers in one second get a limit of their own. Further ones share one.
const callersMax = 10_000

// limits has a token bucket for each caller. A bucket holds the requests of one second. So it is
// full after an idle second, and can be forgotten.
type limits struct {
	rate int // 0 for no limit

	mu       sync.Mutex               // guards the rest
	now, old map[string]*rate.Limiter // the buckets that were used since turned, and in the period before
	turned   time.Time
	shared   *rate.Limiter
}

func newLimits(perSecond int) *limits {
	l := &limits{rate: perSecond}
	l.shared = l.newBucket()
	return l
}

func (l *limits) newBucket() *rate.Limiter { return rate.NewLimiter(rate.Limit(l.rate), l.rate) }

// allow reports whether a caller may send a request now, and counts it if so.
func (l *limits) allow(caller string) bool {
	if l.rate == 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.now == nil || time.Since(l.turned) >= time.Second {
		l.old, l.now, l.turned = l.now, map[string]*rate.Limiter{}, time.Now()
	}
	bucket := l.now[caller]
	if bucket == nil && len(l.now) >= callersMax {
		return l.shared.Allow()
	}
	if bucket == nil {
		if bucket = l.old[caller]; bucket == nil {
			bucket = l.newBucket()
		}
		l.now[caller] = bucket
	}
	return bucket.Allow()
}
