package inflight

import "slices"

// MetOtherInstance reports whether the decision has lost a conflict in the log, or has read a contended row.
func (t *Ticket) MetOtherInstance() bool { return t.conflicts > 0 || t.readContended }

// MetOthers reports whether any other decision has used one of its rows at the same time.
func (t *Ticket) MetOthers() bool {
	rested := slices.ContainsFunc(t.reads, func(r read) bool { return r.from != nil })
	return rested || len(t.wanted) > 0 || t.MetOtherInstance()
}
