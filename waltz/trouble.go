package waltz

import (
	"time"

	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// refusalChange says that a partition began to refuse appends, or refuses them for a new
// reason. If the reason is Accepted, the partition accepts appends again.
type refusalChange struct {
	partition Partition
	outcome   monitor.Outcome
}

// noteRefusalLocked records that a partition refuses appends at the moment. If that or the
// reason is new, it appends a change to changes.
func (c *Client) noteRefusalLocked(p Partition, o monitor.Outcome, changes []refusalChange) []refusalChange {
	if c.refusing[p] == o.Reason {
		return changes
	}
	if c.refusing[p] == monitor.Accepted {
		c.router.hurry()
	}
	c.refusing[p] = o.Reason
	return append(changes, refusalChange{p, o})
}

// noteCommitLocked records that a partition has committed an append. If the partition
// refused appends before, it appends a change to changes.
func (c *Client) noteCommitLocked(p Partition, changes []refusalChange) []refusalChange {
	if len(c.refusing) == 0 || c.refusing[p] == monitor.Accepted {
		return changes
	}
	delete(c.refusing, p)
	return append(changes, refusalChange{p, monitor.Outcome{}})
}

// report logs a change, and calls the hook Refused if the partition refuses appends. No
// lock may be held.
func (c *Client) report(change refusalChange) {
	_, err := outcome(change.partition, change.outcome)
	if err == nil {
		c.log.Info("partition accepts appends again", "partition", change.partition)
		return
	}
	c.log.Warn("partition refuses appends for now, they wait", "partition", change.partition, "error", err)
	if hook := c.opts.Hooks.Refused; hook != nil {
		hook(change.partition, err)
	}
}

// outageEvery is how often an error is logged that stays. Otherwise each retry would log a
// line.
const outageEvery = time.Minute

// outage decides which failures of one goroutine are logged.
type outage struct{ logged time.Time }

// shouldLog reports whether to log a failure: the first one, and then one in each
// outageEvery. passed says that something has succeeded since the last failure.
func (o *outage) shouldLog(passed bool) bool {
	if !passed && !o.logged.IsZero() && time.Since(o.logged) < outageEvery {
		return false
	}
	o.logged = time.Now()
	return true
}
