package reports

import (
	"context"
	"sync"

	"github.com/waltz-log/waltz/internal/gateway/share"
)

// jointLimit is a [share.Limit] in which requests with the same key hold one amount together.
//
// The caller of the first request is charged. When all its requests have left, nobody else can join, so
// other callers can't keep its share in use.
type jointLimit[K comparable] struct {
	limit *share.Limit

	mu   sync.Mutex
	open map[K]*group // those that can be joined
}

// group is the requests that hold one amount.
type group struct {
	hold    *share.Hold
	payer   string
	members int
	payers  int // the members whose caller is charged
}

func newJointLimit[K comparable](size int) *jointLimit[K] {
	return &jointLimit[K]{limit: share.New(int64(size)), open: map[K]*group{}}
}

// enter admits a request. If running requests have the same key, the request shares their part of the limit.
// Otherwise enter waits until amount is free, or ctx ends. An admitted request must call leave once.
func (l *jointLimit[K]) enter(ctx context.Context, caller string, key K, amount int) (leave func(), admitted bool) {
	if leave, admitted = l.tryEnter(caller, key, amount); admitted {
		return leave, true
	}
	hold := l.limit.Hold(caller)
	if hold.Grow(ctx, int64(amount)) != nil {
		hold.Release()
		return nil, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[key] == nil {
		l.open[key] = &group{hold: hold, payer: caller}
	} else {
		hold.Release()
	}
	return l.joinLocked(caller, key), true
}

// tryEnter is enter without the wait.
func (l *jointLimit[K]) tryEnter(caller string, key K, amount int) (leave func(), admitted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[key] == nil {
		hold := l.limit.Hold(caller)
		if !hold.TryGrow(int64(amount)) {
			hold.Release()
			return nil, false
		}
		l.open[key] = &group{hold: hold, payer: caller}
	}
	return l.joinLocked(caller, key), true
}

func (l *jointLimit[K]) joinLocked(caller string, key K) (leave func()) {
	g := l.open[key]
	g.members++
	if caller == g.payer {
		g.payers++
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		g.members--
		if caller == g.payer {
			g.payers--
			if g.payers == 0 {
				delete(l.open, key)
			}
		}
		if g.members == 0 {
			g.hold.Release()
		}
	}
}
