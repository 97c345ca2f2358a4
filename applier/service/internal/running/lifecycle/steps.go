package lifecycle

import "github.com/waltz-log/waltz/internal/servicestate/fence"

// Step is work that the machine asks for. Each step may be repeated. Steps can be combined with | into a set.
type Step int

// The steps.
const (
	Inspect      Step = 1 << iota // learn the fence and the indexes without the applier
	CatchUp                       // wait for the tables, in the partitions that answer
	CountLetters                  // fail if dead letters keep a new version from serving
	Fill                          // fill the new indexes, and search them for duplicates
	ReachAll                      // wait for every partition, because half a takeover leaves no release ready
	Check                         // run the checks that need an open instance
	Commit                        // complete a deferred start, and store the release for a later rollback
	Seal                          // make the new indexes mandatory
	Qualify                       // mark a new version as one that serves, unless it has dead letters
	Raise                         // append the program's record of the fence to each partition
	Begin                         // let the reactions begin

	None Step = 0
)

func (s Step) in(set Step) bool { return s&set != 0 }

func (s Step) state() State {
	switch {
	case s.in(Inspect | CatchUp | ReachAll):
		return CatchingUp
	case s.in(Fill | Seal):
		return Filling
	case s.in(Raise | Begin):
		return TakingOver
	}
	return Checking
}

// Start describes an instance as it was opened.
type Start struct {
	// Deferred means that the instance would stop the serving release by only applying the log. It applies
	// nothing before Commit.
	Deferred bool
	// RemovesIndex means that its first batch would leave an index of the serving release incomplete. It applies
	// nothing before Seal.
	RemovesIndex bool
	Building     bool // its version has not served yet
	CatchUpFirst bool // only the log's transactions show whether it places and locks rows correctly
	Terms        fence.Terms
}

// HasTerms reports whether the program needs a record of the fence.
func (s Start) HasTerms() bool { return s.Terms.Number > 0 || len(s.Terms.Features) > 0 }

// DecidesEarly reports whether decisions need not wait until the tables have caught up.
func (s Start) DecidesEarly() bool {
	return !s.Deferred && !s.RemovesIndex && !s.Building && !s.CatchUpFirst && !s.HasTerms()
}

// order returns the steps that lead to the state Active, or as near to it as the fence allows.
func (m *Machine) order() []Step {
	switch {
	case m.facts.Standing == fence.Fenced:
		return []Step{Inspect, CatchUp, Qualify, Fill}
	case m.deferring() || m.start.DecidesEarly():
		return []Step{Inspect, Check, Commit, CatchUp, Begin}
	case m.facts.Standing == fence.Raising:
		// Whatever can refuse the release comes before Seal and Raise, which stop the serving release.
		return []Step{Inspect, CatchUp, CountLetters, Fill, ReachAll, Check, Commit, Seal, Qualify, Raise}
	}
	// The checks of an admitted release may need the applier, which may wait for Seal.
	return []Step{Inspect, CatchUp, CountLetters, Fill, Seal, Check, Commit, Qualify, Begin}
}

// needs reports whether a step is still to be done, and can be done now.
func (m *Machine) needs(step Step) bool {
	fenced := m.facts.Standing == fence.Fenced
	switch {
	case step.in(CatchUp|CountLetters|ReachAll|Qualify) && !m.applies(),
		step.in(CountLetters|Qualify) && m.qualified(),
		step == CountLetters && len(m.start.Terms.Features) == 0,
		step.in(Fill|Seal) && m.facts.IndexesReady:
		return false
	case step == Inspect && fenced && m.deferring(), step == Fill && fenced:
		return true // these steps poll for a rollback, which an instance without an applier would miss
	}
	return step.in(Seal|Raise) || !step.in(m.done) // the facts tell when those two are done
}

// wanted returns the first step that is needed.
func (m *Machine) wanted() Step {
	for _, step := range m.order() {
		switch {
		case !m.needs(step):
		case step == Seal && m.fillOutdated:
			return Fill
		default:
			return step
		}
	}
	return None
}

// withholds reports whether a step must not begin, because the instance is draining.
func (m *Machine) withholds(step Step) bool {
	if !m.facts.Draining || step == None || step.in(Inspect|CatchUp) {
		return false
	}
	return step == Begin || m.TakesOver() && !m.displaced
}
