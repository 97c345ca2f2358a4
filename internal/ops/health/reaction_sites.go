package health

import "slices"

// viewpoint says from which database a reaction was judged. Each database of a service sees the same tasks, because
// they are in the log. But it sees them only as far as it has applied the log, and knows only its own calls' errors.
type viewpoint struct {
	partitions string // of the database, with their log
	hasSite    bool
	current    bool // an instance runs there, and the tables are not far behind
}

// insight ranks what a database knows about a reaction.
func (r *Reaction) insight() int {
	switch {
	case !r.current:
		return 0
	case r.Failing > 0:
		return 3
	case r.Last != nil:
		return 2
	}
	return 1
}

// oncePerReaction merges what several databases say about the same reaction. The one with the most insight speaks
// for it. Others add only their own failing calls.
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
		if r.insight() > best.insight() {
			*best = r
		} else if r.current && r.Failing > 0 {
			best.Failing += r.Failing
			best.Findings = slices.Concat(best.Findings, r.Findings)
		}
	}
	return merged
}
