package lifecycle

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// Status returns the state, and what it means for requests.
func (m *Machine) Status() Status {
	s := Status{Failing: m.failure.err != nil, Decides: m.decides, Refusal: m.refusal(), Answered: m.answered}
	s.Fenced = m.knowsFence() && m.facts.Standing == fence.Fenced
	s.State = m.state(s.Fenced)
	s.Reason = m.reason(s.State)
	s.Midway = (m.displaced || m.running.in(Seal|Raise)) && !m.activated

	// A program that needs no takeover may react while it catches up.
	joins := !m.start.HasTerms() && !m.start.Deferred
	s.Reacts = m.facts.Standing == fence.Admitted && (m.decides || joins)

	if s.Fenced { // no step can change that
		s.Answered = m.asked
	}
	return s
}

func (m *Machine) state(fenced bool) State {
	// A failed step keeps its state while the steps before it are repeated.
	step := cmp.Or(m.failure.step, m.running, m.wanted())

	switch {
	case m.ended != 0:
		return m.ended
	case !m.applies():
		return Preparing
	case m.facts.Draining:
		return Draining
	case fenced:
		return Fenced
	case step == None:
		return Active
	}
	return step.state()
}

func (m *Machine) reason(state State) error {
	switch {
	case state == Active:
		return nil
	case m.facts.Draining && !state.In(Ended):
		return Draining.Err()
	case m.failure.err == nil || state.In(Ended|Fenced):
		return state.Err()
	}

	if reason := Public(m.failure.err); reason != nil {
		return reason
	}
	return fmt.Errorf("%w, and its log or its database has returned an error: see its log output", state.Err())
}

// Public returns the [Waiting] or [Blocked] in an error, or nil. Any other error may quote a row or an address.
func Public(err error) error {
	if blocked, is := errors.AsType[Blocked](err); is {
		return blocked
	}
	if waiting, is := errors.AsType[Waiting](err); is {
		return waiting
	}
	return nil
}

func (m *Machine) refusal() error {
	if m.running == None && m.withholds(m.wanted()) {
		return Draining.Err()
	}

	// Checks and fills usually succeed at a later attempt.
	_, blocked := errors.AsType[Blocked](m.failure.err)
	if !blocked && m.failure.step.in(Inspect|Check|Commit|Fill|Seal) {
		return nil
	}
	return m.failure.err
}
