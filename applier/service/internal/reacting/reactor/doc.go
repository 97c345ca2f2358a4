// Package reactor runs the reactions of a service. The log is its queue, and has all its state.
//
// A lane is one reaction to one partition. It reads the causes in their order. The reaction's delay
// is the same for all, so that is also the order in which they are due. A lane has only the next ones
// in memory, its window. So an open timer is nothing but its cause in the log. Package timeline says
// how old a cause is, even if a clock is wrong.
//
// Each cause is a task:
//
//	          due            attempt             outcome
//	in the log ──► waiting ─────────► running ───────────► done
//	                 ▲  ▲   back-off    │ │
//	                 │  └───────────────┘ │ last attempt
//	                 └─── dead letter ◄───┘
//	         operator's request
//
// An outcome has an idempotency key that follows from the cause, so it commits once, whoever runs the task and however often. That alone
// makes outcomes exact. Package internal/servicestate/reaction has the keys.
//
// # Timers in columns, schedules and fan-outs
//
// These tasks have no transaction of the application as their cause. So a record says that one is
// due, and that record is the cause. Its idempotency key follows from what is due, so it commits
// once. From there on, the task is like any other.
//
// A finder looks for due timers or instants. It needs no lease: every instance runs it, and the
// keys remove the duplicates. What it reads from the tables is only a hint, which the task's
// decision checks. A fan-out is an attempt that records a page of rows, then the next page as a
// task of its own, and then its outcome. So its cursor is in the log.
//
// # Subjects
//
// The lanes of a reaction share its slots, and a subject gets only some of them. A due task whose subject
// has its share moves to that subject's queue, and the lane continues with the next cause. A long queue keeps only
// its beginning in memory, and a range of the log for the rest. So the window always has room for other subjects.
// A subject whose last call has timed out gets only one slot.
//
// An owner that stops does not keep the lane for a subject's slow call. Its last claim names the calls that
// it still runs, and later owners leave those tasks alone until the calls must have ended. It renews that
// reservation while they run, so that the tasks of a killed process don't wait for their whole timeout.
//
// # Subscriptions
//
// The lane of a subscription runs one attempt at a time, for its oldest tasks. They get no outcomes: the next claim
// is their checkpoint, and comes before the next batch. No task is dead-lettered, so a failure blocks the lane.
//
// The claims list the kinds. A release adds its own before it decides, and an owner learns of that claim before
// any later event. An instance that lacks a listed kind gives the lane up, so no checkpoint passes such an event.
//
// # Who runs a lane
//
// Calls to the outside can't be taken back, so only one instance should run a lane, its owner. Instances may have different
// databases, as two versions have during a deploy. So the lease is in the log, as a chain of claims. Each claim has the
// next number in its key, and that makes it a compare-and-set.
//
// An owner that keeps up need not say anything, so an idle log stays idle. A standby takes over only if, for a whole lease, a task
// has been due and not settled, and no claim has come. The owner claims again when half of that has passed, and starts
// nothing until it has succeeded. If all its claims take that long, it starts attempts between them.
// A standby measures both times with its monotonic clock. An instance that stops in order, or is
// paused, gives up its lanes. While an operator has paused a lane, nobody claims it: see [reaction.Switch].
//
// An owner can claim without its tables, so its claims say when those lag or don't answer. It keeps working, since
// no other instance may do better. A standby takes over if its own tables are prompt at two such claims, which
// rules out a shared database that has just recovered. That counts as no crash.
//
// An instance with a set of partitions can't see an outcome in another set. So it may take a lane
// from a healthy owner, and then meet a task that it can't run. It gives the lane up for a lease,
// and an instance that has both partitions takes it at once. Only a task that still seems open
// afterwards is dead-lettered. That one is done already, or no instance could run it.
//
// A reaction that has moved to another service keeps its lanes: see [reaction.Adoptions]. Instances of both
// services compete for the same lease, and commit outcomes under the same keys. Each obeys its own service's fence.
//
// # Where a lane begins
//
// The first claim has the position at which the reaction was introduced. Each later one says up to where all causes are settled.
// An instance begins there, and asks its view which of the later ones have a key. It takes over only when its view has caught up.
// So a rebuilt database repeats nothing and loses nothing.
//
// An instance appends nothing until it serves, and its decisions wait for the first claims. So a release
// that never serves leaves no trace, and a release that is killed before its claims has decided nothing.
//
// A restore cuts each partition at another point, so an outcome may be lost although a claim counts it. On a restored log, follow-ups
// therefore go over all their causes once more, but for those whose keys have expired. Package expiry
// says why no task runs twice without its key.
//
// Providers remember what a restore has lost. So all lanes wait in a restored log
// until an operator's record releases them. [reaction.Hold] has the rule.
//
// # A task that ends the process
//
// Attempts are counted in memory, since a record for each would double the log. Only takeovers are
// counted in the claims. If two owners have died while the same task was the oldest open one, the
// next owner holds a trial: it runs the oldest tasks one at a time, and a claim names each while it
// runs. Only one lane of an instance holds a trial at a time. A task that was named when an owner died
// gets a strike. Other lanes may have been running, so from then on it runs with no other attempt in
// the process. After enough strikes it is dead-lettered.
//
// A platform kills an instance that stops too slowly. So an owner that stops while attempts run first
// claims that its end is no crash: see [reaction.Excused].
//
// # What operators see
//
// From its first failure on, a task has its error in the service's database, until it has an outcome.
// Earlier releases look there only for dead-lettered tasks, so they don't notice.
//
// # Stable keys
//
// A claim switches a lane to stable keys, and all later claims repeat where that was. Every instance
// learns of that claim before it sees a later cause. So all compute the same key for a task, whatever
// their options are. [reaction.Stable] says how earlier releases are kept out.
//
// An outcome has no room for its task's identity: its key must stay as it is, and its data is the
// application's. But its key names its cause. So [Attempt.Identity] reads the chain from the log.
package reactor
