package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// A view is not moving if a transaction has waited for it for waitMax, and it was seen to apply
	// nothing for stillMax.
	waitMax, stillMax = 10 * time.Second, 5 * time.Second
	// lagMax is how far the active version may be behind while it moves, as in the alert WaltzViewBehind.
	lagMax = time.Minute
	// samplesApart is the time after which an earlier sample says nothing about the present.
	samplesApart = 30 * time.Second
	// partitionsAsked limits the partitions whose next transaction is fetched for its time.
	partitionsAsked = 8
)

// history is what the checks of one source leave for the next.
type history struct{ views map[viewKey]*viewHistory }

// viewHistory is what the checks have learned of one view.
type viewHistory struct {
	sample sample
	tasks  backlog.Counter
	fit    viewfit.Watch // what the log has confirmed

	suspects suspects
}

func (h *history) of(v *View) *viewHistory {
	if h.views == nil {
		h.views = map[viewKey]*viewHistory{}
	}
	if h.views[v.key()] == nil {
		h.views[v.key()] = new(viewHistory)
	}
	return h.views[v.key()]
}

type viewKey struct {
	name, place string
	version     int
}

func (v *View) key() viewKey { return viewKey{v.Name, v.Place, v.Version} }

// sample is where a view was.
type sample struct {
	at      time.Time
	applied int64
	next    map[waltz.Partition]waltz.ID // of the partitions that were behind
	since   time.Time                    // from when it was behind with this number of applied transactions
	moved   bool                         // it was seen to move at that time
}

// keep forgets the views that are gone.
func (h *history) keep(views []View) {
	maps.DeleteFunc(h.views, func(key viewKey, _ *viewHistory) bool {
		return !slices.ContainsFunc(views, func(v View) bool { return v.key() == key })
	})
}

// observe stores a sample of a view, and returns it with the one before.
func (h *viewHistory) observe(v *View, now time.Time) (s, before sample) {
	before = h.sample
	s = sample{at: now, applied: v.Applied, since: now, next: map[waltz.Partition]waltz.ID{}}
	for _, l := range v.Lagging {
		s.next[l.Partition] = l.Next
	}
	if before.applied != s.applied {
		s.moved = now.Sub(before.at) < samplesApart
	} else if len(before.next) > 0 {
		s.since = before.since
		s.moved = before.moved
	}
	h.sample = s
	return s, before
}

// judgeLag says if a view is behind, or if that can't be known.
func (in *inspector) judgeLag(ctx context.Context, v *View) {
	switch {
	case v.selfJudged:
	case v.fit.Verdict == viewfit.Ahead:
		v.addUnfit("It has transactions that this log lacks, as after a restore or a forced repair.", " --allow-incomplete")
	case v.Foreign:
		v.add(Unknown, "It was made from another log than this one, so its lag is not known.", "")
	case v.fit.Verdict == viewfit.Trimmed:
		v.add(Bad, fmt.Sprintf("It can't continue: %v.", v.fit.Err), "")
	case v.fit.Verdict.Unfit(): // judgeErrors has reported it
	case in.o.Client == nil && in.o.LogError == nil:
		v.add(Unknown, "Its lag is not known, because no log was given: add --log.", "")
	case v.Behind == nil:
		v.add(Unknown, "Its lag is not known, because the log does not answer.", "")
	case v.fit.Verdict == viewfit.Unknown:
		v.add(Unknown, fmt.Sprintf("It can't be compared with the log: %v.", v.fit.Err), "")
		in.judgeProgress(ctx, v)
	default:
		in.judgeProgress(ctx, v)
	}
}

func (in *inspector) judgeProgress(ctx context.Context, v *View) {
	now := in.o.now()
	s, before := in.history.of(v).observe(v, now)
	still := now.Sub(s.since)
	moving := s.moved && still < stillMax
	if *v.Behind == 0 || v.Stopped || v.Paused || v.Role == Building && moving {
		return
	}
	if v.Role == Retired {
		v.Still = still >= waitMax
		return
	}
	oldest, err := in.oldestWaiting(ctx, v, before)
	if err != nil {
		v.add(Unknown, fmt.Sprintf("It is behind, and the log does not tell since when: %v.", err), "")
		return
	}
	waited := max(now.Sub(oldest), still) // the log's clock may be ahead
	lacks := fmt.Sprintf("It lacks %s, of which the oldest has waited for %s", counted(*v.Behind, "transaction"), roughly(waited))
	switch {
	case waited < waitMax:
	case still >= stillMax && v.awaitsSuccessor():
		v.Still = true
		v.add(Warn, fmt.Sprintf("%s. Readers see this old state until version %d has replaced it.", lacks, v.successor.Version), "")
	case still >= stillMax:
		v.Still = true
		level := Bad
		if v.Role == Building {
			level = Warn
		}
		v.add(level, lacks+", and it applies nothing. Is its process running?", v.start)
	case !moving:
		v.watching = true
		v.add(Unknown, lacks+". It is too early to tell whether it moves.", "")
	case waited >= lagMax:
		v.add(Warn, lacks+". Unless it is being rebuilt, look for slow statements and locks in its database.", "")
	}
}

// oldestWaiting returns the time of the oldest transaction that a view lacks. It looks at a few
// partitions, and first at those that have not moved since the sample before.
func (in *inspector) oldestWaiting(ctx context.Context, v *View, before sample) (time.Time, error) {
	var stuck, others []Lagging
	for _, l := range v.Lagging {
		if next, was := before.next[l.Partition]; was && next == l.Next {
			stuck = append(stuck, l)
		} else {
			others = append(others, l)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, in.o.Timeout/4)
	defer cancel()
	oldest := in.o.now()
	for _, l := range append(stuck, others...)[:min(len(v.Lagging), partitionsAsked)] {
		next, err := in.o.Client.Fetch(ctx, l.Partition, []waltz.ID{l.Next})
		if err != nil {
			return oldest, err
		}
		if next[0].Time.Before(oldest) {
			oldest = next[0].Time
		}
	}
	return oldest, nil
}
