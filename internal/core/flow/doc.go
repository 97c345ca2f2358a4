// Package flow decides what each replica of an open session gets next. It has no clock, no
// goroutine, no lock and no network. Its caller tells it what happened, and does what it
// says. The server and the simulator both run it.
//
// A [Flow] holds the groups that were appended and are not committed, and one [Progress]
// for each replica that takes appends:
//
//	current → behind   too many bytes are unanswered, or the replica has no room
//	behind  → current  the replica was sent everything
//	any     → gone     the caller has removed it
//
// A current replica gets each new group directly. One that is behind does not, so it never
// slows down the others. The caller asks [Flow.Next] what to do for it, again and again,
// until it is current. Most of what it lacks is not held in memory but read from the other
// replicas, one message at a time. The last groups are still in the queue.
//
// A replica that has no room for a message has changed nothing. So it gets the same message
// again, for as long as it takes. A replica that refuses a message for another reason has
// failed, and so has one that leaves everything unanswered. The caller must then remove it.
//
// The package bounds memory, too: what is sent and not answered, what was read for a
// replica, and what is kept of the committed groups (I9). The caller bounds [Flow.Bytes].
package flow
