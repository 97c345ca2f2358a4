package reactor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// serving says whether the instance has begun to serve. Until then, the reactor appends nothing.
type serving struct {
	once  sync.Once
	begun chan struct{}

	// These are fixed once begun is closed.
	at        time.Time // by Options.Now
	monotonic time.Time
}

// Serve lets the reactions begin. Only the first call counts.
func (r *Reactor) Serve() {
	r.serving.once.Do(func() {
		r.serving.at = r.Now()
		r.serving.monotonic = time.Now()
		close(r.serving.begun)
	})
}

// Serves reports whether the reactions may begin.
func (r *Reactor) Serves() bool { return parallel.Closed(r.serving.begun) }

// HasNew reports whether the view lacks the beginning of a reaction in the first partition.
func (r *Reactor) HasNew(ctx context.Context) (hasNew bool, err error) {
	err = r.Host.Index(ctx, func(ctx context.Context, x *reaction.Index) error {
		known, err := x.Names(ctx, r.Set.First())
		hasNew = slices.ContainsFunc(r.all, func(s *shared) bool { return !slices.Contains(known, s.Name) })
		return err
	})
	return hasNew, err
}

// chooseStart sets where new reactions begin. end is the end of the partition, where the instance has
// not decided yet. Only the first call counts.
func (p *partition) chooseStart(end waltz.ID) {
	if p.newAfter != nil {
		return
	}
	p.newAfter = &end
	takeover := p.Host.Takeover(p.number)
	if p.openedKnown && takeover > p.opened { // an earlier record may be that of a release without the reactions
		p.newAfter = &takeover
	}
}
