// Package lifecycle is the state machine of a service's instance. It has no clock, lock or I/O: events go in, and
// the next [Step] and a [Status] come out. Package owner drives it.
//
//	opening ─┬─► catching up ─► filling ─► checking ─► taking over ─► active ◄─► fenced
//	         │       ▲
//	         └─► preparing                 from any state: draining, lost, stopped
//
// The checks pass before the first step that stops the serving release. A draining instance begins no such step, but
// until it stops, it continues a takeover that has begun. The next instance of its release does the rest.
//
// The log is the authority: package internal/servicestate/fence says why no transaction of a fenced instance can
// commit. The state only spares attempts, and moves requests and reactions to other instances.
package lifecycle

// State is a stage in the life of an instance. States can be combined with | into a set.
type State int

// The states.
const (
	Opening   State = 1 << iota
	Preparing       // it applies nothing yet, because that would stop the serving release
	CatchingUp
	Filling
	Checking
	TakingOver
	Active
	Fenced
	Draining // it still decides, but is not ready
	Lost     // the log has lost transactions that it may have seen, so another instance replaces it
	Stopped

	Applying = CatchingUp | Filling | Checking | TakingOver | Active | Fenced | Draining
	Running  = Preparing | Applying
	Ended    = Lost | Stopped
)

// In reports whether a set has the state.
func (s State) In(set State) bool { return s&set != 0 }

var descriptions = map[State]string{
	Opening:    "opening its tables, or its program has not called Run or Serve yet",
	Preparing:  "preparing its takeover",
	CatchingUp: "catching up with the log",
	Filling:    "filling its indexes",
	Checking:   "checking its release",
	TakingOver: "taking over",
	Active:     "active",
	Fenced:     "fenced",
	Draining:   "shutting down",
	Lost:       "starting again, because the log has lost transactions",
	Stopped:    "stopped",
}

// String continues the words "the instance is".
func (s State) String() string { return descriptions[s] }

// Err says that an instance is in this state.
func (s State) Err() error { return Waiting("the instance is " + s.String()) }

// Waiting is the error of a step that needs more time. It may be shown to anybody.
type Waiting string

func (w Waiting) Error() string { return string(w) }

// Blocked is the error of a step that can't succeed before a person acts. It may be shown to anybody.
type Blocked struct{ Reason error }

func (b Blocked) Error() string { return b.Reason.Error() }
func (b Blocked) Unwrap() error { return b.Reason }

// Status is what the rest of an instance knows of the machine.
type Status struct {
	State   State
	Reason  error // why the instance is not ready, or nil; it may be shown to anybody
	Failing bool  // a step has failed, and has not succeeded since

	Decides bool  // the start is complete, so only the fence can refuse a decision; it stays true
	Fenced  bool  // the fence is known to refuse decisions, so they need not wait for the start
	Refusal error // if not nil, decisions should fail with it instead of waiting for the start
	Reacts  bool  // reactions may run
	Midway  bool  // it may have stopped the serving release, and has not become active

	Answered uint64 // the status is current for the questions up to this number: see [Machine.Ask]
}
