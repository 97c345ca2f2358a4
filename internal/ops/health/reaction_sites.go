package health

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// recentFailure is for how long a failed call explains why another database sees no progress.
const recentFailure = 2 * time.Minute

// viewpoint says from which database a reaction was judged. Each database of a service sees the same tasks, because
// they are in the log. But it sees them only as far as it has applied the log, and knows only its own calls' errors.
type viewpoint struct {
	partitions string // of the database, with their log
	applied    int64
	hasSite    bool
	stopped    bool // it has heartbeats, and all have ended
}

// insight ranks what a database knows about a reaction.
func (r *Reaction) insight() int {
	switch {
	case r.stopped:
		return 0
	case r.Failing > 0:
		return 3
	case r.Last != nil:
		return 2
	}
	return 1
}

// oncePerReaction merges what several databases say about the same reaction. The one with the most insight speaks for it.
func oncePerReaction(all []Reaction) (merged []Reaction) {
	for _, r := range all {
		i := slices.IndexFunc(merged, func(other Reaction) bool {
			return other.Service == r.Service && other.Name == r.Name && other.partitions == r.partitions
		})
		if i < 0 {
			merged = append(merged, r)
			continue
		}

		best := &merged[i]
		if cmp.Or(cmp.Compare(r.insight(), best.insight()), cmp.Compare(r.applied, best.applied)) > 0 {
			*best, r = r, *best
		}
		best.addWorse(&r)
	}
	return merged
}

// addWorse adds those findings of another database that are more serious than all of its own, so that the merge
// hides no problem. It leaves out what is outdated, or is explained by its own failing calls.
func (r *Reaction) addWorse(other *Reaction) {
	if other.stopped && !r.stopped {
		return
	}
	r.Failing = max(r.Failing, other.Failing)
	r.Dead = max(r.Dead, other.Dead)

	own := r.Findings
	for _, f := range other.Findings {
		known := slices.ContainsFunc(own, func(o Finding) bool { return o.Level.rank() >= f.Level.rank() })
		explained := r.failsNow && other.stalled > 0 && f.stage == waiting
		if !known && !explained {
			r.Findings = append(slices.Clip(r.Findings), f)
		}
	}
}

// appendOnce appends those findings of a database that no other database has had. A finding with a command that
// changes something stays, because each database may need that change.
func appendOnce(all, more []Finding) []Finding {
	for _, f := range more {
		said := slices.ContainsFunc(all, func(other Finding) bool { return other.About == f.About && other.Text == f.Text })
		onlyLists := strings.HasPrefix(f.Command, "waltz reaction list ")
		if !said || !onlyLists {
			all = append(all, f)
		}
	}
	return all
}
