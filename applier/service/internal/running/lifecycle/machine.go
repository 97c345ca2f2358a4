package lifecycle

import (
	"cmp"
	"errors"

	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// Facts are what the machine must be told whenever they change, and before [Machine.Finish].
type Facts struct {
	Standing     fence.Standing // the worst of all partitions
	Records      int            // of the fence, in the first partition
	IndexesReady bool
	Draining     bool
}

// Machine takes one running instance through its states. It is not safe for concurrent use.
type Machine struct {
	start Start
	facts Facts
	ended State // Lost, Stopped, or 0

	done         Step // a set
	fillOutdated bool // the serving release has had time to write since Fill
	displaced    bool // a step may have stopped the serving release
	decides      bool
	activated    bool // it has reached Begin at least once

	running Step
	began   Facts // when the running step began
	failure failure

	// These are numbers of questions: the last one, the last one before this attempt, and before the last finished one.
	asked, attempted, answered uint64
}

// failure is the last error of a step that has not succeeded since.
type failure struct {
	step   Step
	err    error
	paused bool // no step begins before Retry or a question
}

// New returns the machine of an instance that begins to run.
func New(start Start) *Machine { return &Machine{start: start} }

// Observe takes the present facts. A change ends the pause after a failure.
func (m *Machine) Observe(facts Facts) {
	if facts == m.facts {
		return
	}

	// A takeover and its rollback may arrive together. The instance then leaves the state Active, too.
	if facts.Records != m.facts.Records || facts.Standing != m.facts.Standing {
		m.done &^= Begin
	}
	if facts.Standing == fence.Fenced {
		m.rewind()
	}

	if facts.IndexesReady || !m.retryIsCostly() {
		m.failure = failure{}
	}
	m.facts = facts
}

// retryIsCostly reports whether the failed step may read whole tables. Only [Machine.Retry] ends its pause.
func (m *Machine) retryIsCostly() bool {
	return m.failure.step.in(Fill|Seal) && m.facts.Standing != fence.Fenced
}

// Ask notes that somebody waits for a current status. Questions have growing numbers. A new one ends the pause
// after a failure, so that no request is refused for a reason that has passed.
func (m *Machine) Ask(question uint64) {
	m.asked = question
	if m.asked > m.answered && !m.retryIsCostly() {
		m.Retry()
	}
}

// Retry ends the pause after a failure.
func (m *Machine) Retry() {
	if m.failure.paused {
		m.failure.paused = false
		m.attempted = m.asked
	}
}

// End moves the machine to Lost or Stopped. Only the first call counts.
func (m *Machine) End(state State) { m.ended = cmp.Or(m.ended, state) }

// Next returns the step to begin now, or None. Call it after each event, and before [Machine.Status].
func (m *Machine) Next() Step {
	m.decides = m.decides || m.mayDecide()
	if m.running != None || m.ended != 0 {
		return None
	}

	step := m.wanted()
	if step == None || m.failure.paused || m.withholds(step) {
		m.answered = m.asked
		return None
	}

	m.running = step
	m.began = m.facts
	m.activated = m.activated || step == Begin
	return step
}

// Finish takes the result of the running step. After an error, call [Machine.Retry] when a pause has passed.
func (m *Machine) Finish(err error) {
	step := m.running
	m.running = None

	// A failed Raise may have reached some partitions.
	if step == Raise || err == nil && (step == Seal || step == Commit && m.start.Deferred) {
		m.displaced = true
	}

	if err != nil {
		m.rewind()
		if m.began == m.facts { // otherwise the error may be outdated, and the next attempt begins at once
			m.failure = failure{step: step, err: err, paused: true}
			m.answered = max(m.answered, m.attempted)
		}
		return
	}

	m.done |= step
	if step == Fill {
		m.fillOutdated = false
	}
	if step == m.failure.step {
		m.failure = failure{}
	}
}

// rewind forgets the steps whose results get outdated while the instance waits.
func (m *Machine) rewind() {
	m.fillOutdated = true
	m.done &^= CountLetters | ReachAll
	if !Commit.in(m.done) {
		m.done &^= Check
	}
	if m.deferring() {
		m.done &^= Inspect
	}
}

// TakesOver reports whether the instance must stop the serving release before it can decide.
func (m *Machine) TakesOver() bool { return m.facts.Standing == fence.Raising || m.deferring() }

func (m *Machine) deferring() bool { return m.start.Deferred && !Commit.in(m.done) }
func (m *Machine) qualified() bool { return !m.start.Building || Qualify.in(m.done) }

func (m *Machine) applies() bool {
	return !m.deferring() && (!m.start.RemovesIndex || m.facts.IndexesReady)
}

// knowsFence reports whether the standing is current. A rebuild passes through old fences.
func (m *Machine) knowsFence() bool { return CatchUp.in(m.done) || m.start.DecidesEarly() }

func (m *Machine) mayDecide() bool {
	// Without a fence, the dead letters of a new version block only their own rows.
	_, blocked := errors.AsType[Blocked](m.failure.err)
	excused := blocked && m.failure.step == Qualify && !m.start.HasTerms()

	admitted := m.knowsFence() && m.facts.Standing == fence.Admitted
	return admitted && Commit.in(m.done) && m.facts.IndexesReady && (m.qualified() || excused)
}
