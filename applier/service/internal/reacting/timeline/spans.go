package timeline

import (
	"cmp"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// span says when some consecutive causes were committed at the latest.
type span struct {
	reaction.Span
	offsetMin Micros // the lowest offset among its causes
}

// spans are in the order of the log. Each begins after the one before it.
type spans []span

const (
	// spansMax limits the spans in memory, and recordedMax those in a record.
	spansMax, recordedMax = 256, 128
	// precision is how much younger a cause may seem because it shares a span.
	precision = second / 10
	// unknown is an offset or a time that bounds nothing.
	unknown Micros = 1 << 60
)

// find returns the span of a cause, or nil if the cause is after the last one.
func (all spans) find(id txn.ID) *span {
	i, _ := slices.BinarySearchFunc(all, id, func(s span, id txn.ID) int { return cmp.Compare(s.Last, id) })
	if i == len(all) {
		return nil
	}
	return &all[i]
}

// committed returns when a cause of the span was committed at the latest.
func (s *span) committed(stamp Micros) Micros { return min(stamp+s.Offset, s.At) }

// join returns one span for s and the next one.
func (s span) join(next span) span {
	return span{
		Span: reaction.Span{
			Last:    next.Last,
			Offset:  max(s.Offset, next.Offset),
			At:      max(s.At, next.At),
			Doubted: s.Doubted || next.Doubted,
		},
		offsetMin: min(s.offsetMin, next.offsetMin),
	}
}

// add appends a span. It extends the last one instead if that loses no precision.
func (all spans) add(s span) spans {
	if n := len(all); n > 0 && all[n-1].Doubted == s.Doubted {
		if joined := all[n-1].join(s); joined.Offset-joined.offsetMin <= precision {
			all[n-1] = joined
			return all
		}
	}
	return append(all, s)
}

// trim joins spans until at most limit are left. It chooses those whose causes lose the smallest
// share of their age. So short timers stay as precise as long ones.
func (all spans) trim(limit int, now Micros) spans {
	for len(all) > limit {
		best := 0
		least := math.Inf(1)
		for i := range len(all) - 1 {
			share := float64(all.loss(i)) / float64(max(0, now-all[i+1].At)+second)
			if share < least {
				best = i
				least = share
			}
		}
		all[best] = all[best].join(all[best+1])
		all = slices.Delete(all, best+1, best+2)
	}
	return all
}

// loss returns how much younger a cause may seem if span i is joined with the next one.
func (all spans) loss(i int) Micros {
	joined := all[i].join(all[i+1])
	loss := unknown
	if i > 0 {
		loss = joined.At - all[i-1].At
	}
	if all[i].Doubted == all[i+1].Doubted {
		loss = min(loss, joined.Offset-joined.offsetMin)
	}
	return loss
}

// shifted returns the span on a time scale that is ahead by some time.
func (s span) shifted(by Micros) span {
	s.Offset = min(s.Offset+by, unknown)
	s.offsetMin = min(s.offsetMin+by, unknown)
	s.At = min(s.At+by, unknown)
	return s
}
