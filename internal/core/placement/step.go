package placement

import "slices"

// Step returns the next set of replicas on the way from one set to another. Every
// step keeps a majority of the old replicas, so that the log survives even if the
// new ones fail. If the goal itself keeps a majority, Step returns the goal. With
// one or two replicas, nothing can be removed at first: one step adds replicas and
// the next one removes the old ones. Only going from two replicas to one of them
// keeps no majority.
func Step(from, goal []string) []string {
	add, remove := minus(goal, from), minus(from, goal)
	may := len(from) - (len(from)/2 + 1)
	if len(from) == 0 || len(remove) <= may || may == 0 && len(add) == 0 {
		return slices.Clone(goal)
	}
	next := minus(from, remove[:may])
	return append(next, add[:min(len(add), max(may, 1))]...)
}
