// Package servicestats has the statistics of a service. Package service has aliases of these types. They are defined
// here so that package metrics can read them, and a program with contexts still links no service.
package servicestats

import (
	"time"

	"github.com/waltz-log/waltz/applier/memory"
)

// Instance counts what an instance has done since Open. Code is service.Code.
type Instance[Code comparable] struct {
	Decisions map[Code]uint64
	Retries   uint64 // executions after the first one, because another transaction has come between
	Rested    uint64 // transactions that were sent on top of others in flight
	// Within has the number of decisions that took at most each of some times. Took is the time of all together.
	Within map[time.Duration]uint64
	Took   time.Duration
	Memory []memory.Stats // for each partition; nil with MemoryMax: -1
	// Reactions has one for each reaction. Their decisions don't count as Decisions.
	Reactions []Reaction
	Reports   []Report // in the order of their declarations
	// Losses counts how often the log has lost transactions that the instance had seen. Rested, Memory,
	// Reactions and Reports count from the last such time.
	Losses uint64
	// Forwarded counts the Decisions that another instance has committed: see Options.ForwardRequests.
	Forwarded uint64
	// Requests counts the decisions and reads that the protection against overload covers. Refused counts those that it
	// has refused. Abandoned counts those whose callers left or whose time ran out, after at least 100 ms.
	// Lost counts those for which the load was the reason: see admission.Place.Lost.
	Requests  uint64
	Refused   uint64
	Abandoned uint64
	Lost      uint64
}

// Reaction describes a reaction in one instance.
type Reaction struct {
	Name     string
	Outcomes int64 // tasks that this instance has brought to an outcome
	Failures int64 // attempts that have failed
	Running  int
	SetAside int           // tasks that wait for an operator, in the whole log; it is counted every few seconds
	Late     time.Duration // how long the oldest open task has been due, in the partitions that this instance runs
	Held     bool          // this instance runs no tasks, because of Options.HoldReactions, the fence, a restore or a pause
	// Hung is the number of calls that have not returned, although their context has ended. They
	// count as Running. At ReactionOptions.Concurrency, the reaction stops in this instance.
	Hung int
	// AwaitsRelease says that the log was restored, and that no task runs before waltz resume.
	AwaitsRelease bool
}

// Report says how a report is doing, as an instance has last seen it.
type Report struct {
	Name string
	// Filling means that the report is new or changed, and can't be read yet.
	Filling bool
	// Broken is the reason why it can't be read, or why its fill has failed. It has no values of rows.
	Broken string
	// Since is when it broke, if that is known.
	Since time.Time
	// Took is how long its statements have taken in the batches of this instance.
	Took time.Duration
}
