package health

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

const (
	// A view is not moving if a transaction has waited for it for waitMax, and it was seen to apply
	// nothing for stillMax.
	waitMax, stillMax = 10 * time.Second, 5 * time.Second
	// lagMax is how far a view may be behind while its lag does not shrink, as in the alert WaltzViewBehind.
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
	samples    []sample // the oldest first
	partitions map[waltz.Partition]standing
	recopy     copyHistory
	tasks      backlog.Counter
	fit        viewfit.Watch // what the log has confirmed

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

// sample is how many transactions a view lacked.
type sample struct {
	at     time.Time
	behind int64
}

// standing is where a view was in one partition.
type standing struct {
	mark   waltz.ID
	behind bool
	since  time.Time // from when it was behind with this mark
	moved  bool      // it was seen to move at that time
}

// keep forgets the views that are gone.
func (h *history) keep(views []View) {
	maps.DeleteFunc(h.views, func(key viewKey, _ *viewHistory) bool {
		return !slices.ContainsFunc(views, func(v View) bool { return v.key() == key })
	})
}

// observe stores where a view is. It returns the partitions in which it is behind: those that move, and
// the others, of which the one that has stood longest is first.
func (h *viewHistory) observe(v *View, now time.Time) (moving, others []Lagging) {
	h.samples = slices.DeleteFunc(h.samples, func(s sample) bool { return now.Sub(s.at) >= samplesApart })
	before := h.partitions
	h.partitions = map[waltz.Partition]standing{}
	for _, r := range v.rows {
		s, known := before[r.Partition]
		if moved := s.mark != r.HighWaterMark; moved || !s.behind {
			s = standing{mark: r.HighWaterMark, since: now, moved: moved && known && len(h.samples) > 0}
		}
		s.behind = slices.ContainsFunc(v.Lagging, func(l Lagging) bool { return l.Partition == r.Partition })
		h.partitions[r.Partition] = s
	}
	h.samples = append(h.samples, sample{now, *v.Behind})
	for _, l := range v.Lagging {
		if s := h.partitions[l.Partition]; s.moved && now.Sub(s.since) < stillMax {
			moving = append(moving, l)
		} else {
			others = append(others, l)
		}
	}
	slices.SortStableFunc(others, func(a, b Lagging) int {
		return h.partitions[a.Partition].since.Compare(h.partitions[b.Partition].since)
	})
	return moving, others
}

// gained returns by how many transactions the view's lag has shrunk. Recent samples don't count,
// because each batch gains a little.
func (h *viewHistory) gained() (most int64) {
	last := h.samples[len(h.samples)-1]
	for _, s := range h.samples {
		if last.at.Sub(s.at) >= stillMax {
			most = max(most, s.behind-last.behind)
		}
	}
	return most
}

// judgeLag says if a view is behind, or if that can't be known.
func (in *inspector) judgeLag(ctx context.Context, v *View) {
	switch {
	case in.recopy != nil && v.Role == Active:
		in.judgeRecopy(v)
	case v.selfJudged:
	case v.Behind == nil && v.process.Backlog != nil:
		v.measure([]*waltz.ID{capture.Partition: new(waltz.ID(v.process.Backlog.End))})
		in.judgeProgress(ctx, v, v.reportedWait)
	case v.Behind == nil && v.captured && v.process.Waiting != "" && !v.process.Starting:
		v.add(Unknown, fmt.Sprintf("Its lag is not known. Its process reports %q.", v.process.Waiting), "")
	case v.Behind == nil && v.captured && in.source.Sink != "":
		v.notice("", "Its lag is not checked, because that needs its log or a heartbeat.")
	case v.fit.Verdict == viewfit.Ahead:
		in.addAhead(ctx, v)
	case v.Foreign:
		v.addWith(runbook.ViewMisfit, Unknown, "It was made from another log than this one, so its lag is not known.", "")
		v.Findings[len(v.Findings)-1].afterSetback = true
	case len(v.fit.Holes) > 0:
		v.addHolesAhead(in.o.LogFlags)
	case v.fit.Verdict == viewfit.Trimmed:
		v.addWith(runbook.ViewMisfit, Bad, fmt.Sprintf("It can't continue: %v.", v.fit.Err), "")
	case v.fit.Verdict.Unfit(): // judgeErrors has reported it
	case in.o.Client == nil && in.o.LogError == nil:
		v.add(Unknown, "Its lag is not known, because no log was given: add --log.", "")
	case v.Behind == nil:
		v.add(Unknown, "Its lag is not known, because the log does not answer.", "")
		setStage(v.Findings, waiting)
	case v.fit.Verdict == viewfit.Unknown:
		v.add(Unknown, fmt.Sprintf("It can't be compared with the log: %v.", v.fit.Err), "")
		setStage(v.Findings, waiting)
		in.judgeProgress(ctx, v, in.longestWait)
	default:
		in.judgeProgress(ctx, v, in.longestWait)
	}
}

func (in *inspector) judgeProgress(ctx context.Context, v *View, longestWait func(context.Context, []Lagging) (time.Duration, error)) {
	now := in.o.now()
	h := in.history.of(v)
	moving, others := h.observe(v, now)
	if *v.Behind == 0 || v.Stopped || v.Paused || v.waits {
		return
	}
	var still time.Duration
	if len(others) > 0 {
		still = now.Sub(h.partitions[others[0].Partition].since)
	}
	if v.Role == Retired {
		v.Still = still >= waitMax
		return
	}
	movingWait, err1 := longestWait(ctx, moving)
	otherWait, err2 := longestWait(ctx, others)
	if err := cmp.Or(err1, err2); err != nil {
		v.add(Unknown, fmt.Sprintf("It is behind, and the log does not tell since when: %v.", err), "")
		setStage(v.Findings, waiting)
		return
	}
	waited := max(movingWait, otherWait, still) // the log's clock may be ahead
	if waited < waitMax {
		v.watching = v.watching || len(h.samples) == 1 && len(others) > partitionsAsked // the next sample shows which to ask
		return
	}
	lacks := fmt.Sprintf("It lacks %s, of which the oldest has waited for %s", counted(*v.Behind, "transaction"), roughly(waited))
	busy := movingWait >= waitMax // then partitions may have to wait for their turn
	before := len(v.Findings)
	switch {
	case v.Role == Building && v.process.Filling:
		v.notice("", lacks+". It continues when its materialized views are filled.")
	case !busy && still >= stillMax:
		v.addStill(lacks, others[0].Partition)
		setStage(v.Findings, standsStill)
	case busy && h.gained() > 0:
		v.notice("", fmt.Sprintf("%s. It is catching up, and has applied %d%% of the log.", lacks, 100*v.Applied/(v.Applied+*v.Behind)))
	case busy && waited < lagMax:
		v.notice("", lacks+".")
	case busy && now.Sub(h.samples[0].at) >= stillMax:
		v.add(Warn, lacks+", and its lag is not shrinking. Look for slow statements and locks in its database.", "")
	default:
		v.watching = true
		v.add(Unknown, lacks+". It is too early to tell whether it catches up.", "")
		setStage(v.Findings, waiting)
	}
	if v.Findings[before].Level.Problem() {
		v.stale = cmp.Or(v.stale, "it is behind its log")
	}
}

// addStill says that a view stands still, at least in one partition.
func (v *View) addStill(lacks string, p waltz.Partition) {
	v.Still = true
	text := lacks + ", and it applies nothing"
	if len(v.rows) > 1 {
		text += fmt.Sprint(" in partition ", p)
	}
	switch {
	case v.awaitsSuccessor():
		v.add(Warn, fmt.Sprintf("%s. Readers see this old state until version %d has replaced it.", lacks, v.successor.Version), "")
	case slices.ContainsFunc(v.process.Failures, mayStopView):
		v.add(v.outage(), text+", because its process keeps failing.", "")
	case v.process.Waiting != "":
		v.add(v.outage(), fmt.Sprintf("%s. Its process reports %q.", text, v.process.Waiting), "")
	case v.process.Instance != "":
		v.add(v.outage(), fmt.Sprintf("%s. Its process %q has reported lately. Look for locks in its database.", text, v.process.Instance), "")
	case v.unpromoted != nil:
		v.addUnpromoted(text)
	case v.Role == Building && v.drop != "":
		v.add(Warn, text+". Is its process running? If this version was rolled back or abandoned, remove it:", v.drop)
	default:
		v.add(v.outage(), text+". Is its process running?", v.start)
	}
}

// mayStopView reports whether a failing job can be the reason why a view stands still.
func mayStopView(f retry.Failure) bool {
	return heartbeat.IsOwnWork(f) && f.Job != heartbeat.JobDecide && f.Job != heartbeat.JobKeepUp
}

// outage returns how serious it is if the view does not follow the log.
func (v *View) outage() Level {
	if v.Role == Building || v.awaitsSuccessor() {
		return Warn
	}
	return Bad
}

// longestWait returns the age of the oldest transaction that a view lacks, in the first few of some partitions.
func (in *inspector) longestWait(ctx context.Context, all []Lagging) (longest time.Duration, _ error) {
	ctx, cancel := context.WithTimeout(ctx, in.o.Timeout/4)
	defer cancel()
	for _, l := range all[:min(len(all), partitionsAsked)] {
		next, err := in.o.Client.Fetch(ctx, l.Partition, []waltz.ID{l.Next})
		if err != nil {
			return 0, err
		}
		longest = max(longest, in.o.now().Sub(next[0].Time))
	}
	return longest, nil
}

// reportedWait is like longestWait, by the heartbeat of a captured sink.
func (v *View) reportedWait(_ context.Context, all []Lagging) (time.Duration, error) {
	if len(all) == 0 {
		return 0, nil
	}
	return time.Duration(v.process.Backlog.WaitedMS) * time.Millisecond, nil
}
