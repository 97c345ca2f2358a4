package assign

import "github.com/waltz-log/waltz/metadata"

// TicksPerSecond is how often [Contact.Tick] is called. A process that was stopped or got no CPU
// must not make up for the ticks that it has missed: it could not hear answers in that time either.
const TicksPerSecond = 10

// Times, in ticks.
const (
	// A storage is late long before it is silent. If it fails for all servers, all have reported
	// that it is late when the first one reports that it is silent. So nothing moves.
	storageLate   = 10
	storageSilent = 25
	serverSilent  = 15
	// backTicks is the same for the end of a failure: the first server that reaches the storage
	// again waits for the others.
	backTicks = 15
	// The probation doubles with each failure. After forgiveTicks without one, it starts again.
	probationFirst = 3 * TicksPerSecond
	probationMax   = 30 * TicksPerSecond
	forgiveTicks   = 120 * TicksPerSecond
)

// Contact is what one server knows about a storage or another server, which it asks several times
// a second. Use [StorageContact] or [ServerContact] to make one.
//
//	         answer          no answer          no answer
//	unknown ───────► sound ◄───────────► late ────────────► silent
//	                   ▲      answer                          │ answer
//	                   └───────── probation ◄────── back ◄────┘
//
// Every state leads to silent if there is no answer for long enough.
type Contact struct {
	late, silent int // the limits for quiet
	state        contactState
	quiet        int  // ticks since the last answer
	since        int  // ticks since the state began
	probation    int  // length of the last probation; 0 if it is forgiven
	restarts     bool // the process has ended since the last answer
}

type contactState uint8

const (
	unknown contactState = iota
	sound
	silent
	back
	probation
)

// StorageContact returns the contact to a storage that has not been asked yet.
func StorageContact() Contact { return Contact{late: storageLate, silent: storageSilent} }

// ServerContact returns the contact to a server that has not been asked yet. A server is never late.
func ServerContact() Contact { return Contact{late: serverSilent, silent: serverSilent} }

func (c *Contact) enter(s contactState) { c.state, c.since = s, 0 }

// Tick lets time pass.
func (c *Contact) Tick() {
	c.quiet++
	c.since++
	switch {
	case c.state == silent:
	case c.quiet >= c.silent:
		c.enter(silent)
	case c.state == back && c.since >= backTicks:
		c.state = probation
	case c.state == sound && c.since >= forgiveTicks:
		c.probation = 0
	}
}

// Answered says that an answer has come.
func (c *Contact) Answered() {
	switch {
	case c.state == unknown, c.restarts, c.state == probation && c.since >= c.probation:
		c.enter(sound)
	case c.state == silent:
		c.probation = min(max(2*c.probation, probationFirst), probationMax)
		c.enter(back)
	}
	c.quiet, c.restarts = 0, false
}

// Ended says that a server's process has ended. The next answer comes from a new process,
// which needs no probation.
func (c *Contact) Ended() { c.restarts = true }

// Reach returns the state for the report.
func (c *Contact) Reach() metadata.Reach {
	switch {
	case c.state == silent:
		return metadata.ReachSilent
	case c.state == back, c.quiet >= c.late, c.state == unknown && c.late < c.silent:
		return metadata.ReachUnsure
	case c.state == probation:
		return metadata.ReachProbation
	}
	return metadata.ReachSound
}
