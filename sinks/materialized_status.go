package sinks

import (
	"cmp"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
)

// The states of a materialized view.
const (
	ViewReady   = "ready"   // readers get the rows of its SELECT
	ViewFilling = "filling" // it is new or edited; readers see what they saw before
	ViewBroken  = "broken"  // its SELECT fails, and so do its readers
)

// MaterializedView says how a materialized view is doing.
type MaterializedView struct {
	Name   string    `json:"name"`
	State  string    `json:"state"`
	Reason string    `json:"reason,omitempty"` // why it is broken; it has no values of rows
	Since  time.Time `json:"since,omitzero"`   // when it broke
}

// MaterializedStatus is what a running sink knows of its materialized views.
type MaterializedStatus struct {
	Views []MaterializedView // sorted by name
	Clock time.Time          // the present time for them; zero if none reads it
	Tick  time.Duration      // how often the clock should advance
}

// MaterializedStatus returns what the running sink has seen in the last second. It does not connect.
func (s *Sink) MaterializedStatus() MaterializedStatus {
	states := s.spec.live.seen.Load()
	if states == nil {
		return MaterializedStatus{}
	}
	return MaterializedStatus{Views: viewsIn(states), Clock: states.Clock, Tick: states.Tick}
}

// viewsIn lists each view once. One that is being repaired is still broken.
func viewsIn(states *fill.States) (views []MaterializedView) {
	for name, failure := range states.Broken {
		views = append(views, MaterializedView{Name: name, State: ViewBroken, Reason: failure.Reason, Since: failure.Since})
	}
	for _, name := range states.Filling {
		views = append(views, MaterializedView{Name: name, State: ViewFilling})
	}
	for _, name := range states.Ready {
		views = append(views, MaterializedView{Name: name, State: ViewReady})
	}
	slices.SortStableFunc(views, func(a, b MaterializedView) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(views, func(a, b MaterializedView) bool { return a.Name == b.Name })
}
