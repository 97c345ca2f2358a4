// Package timeline tells how long ago the causes of one partition were committed, although the
// log's clock or the instance's may be wrong. It has no clock, lock or I/O: the caller passes in
// the time and the transactions, and appends the records that it asks for.
//
// Every age is a lower bound while only one clock is wrong. So no timer fires early.
//
// # Steady time
//
// Ages are measured in steady time. That runs with the monotonic clock, which nobody sets. It also
// follows a forward jump that both wall clocks have made, as after a suspend or in a test. The log's
// clock is read from the timestamps of new transactions. On an idle log, a jump of the instance's
// clock needs a probe: a record that is appended only to get a timestamp.
//
// A cause that arrives while the instance runs counts from its arrival. Spans remember that for any
// number of causes. If both clocks agreed at its arrival, its timestamp is right, and it is also as
// old as the slower clock says.
//
// # Across a restart
//
// Without further knowledge, an earlier cause is as old as the slower clock says. That would be
// wrong for a timestamp from a wrong clock. So an instance that sees the clocks disagree writes its
// spans into the log, with the time. If the clocks have agreed since its start, it knows the right
// one. The next instance adds the time from there to the slower clock, or to its own if the log's stands
// still. If the writer did not know the time, the next one takes the smaller of the two clocks'
// differences while they disagree by as much as before, and otherwise counts from the later time.
//
// Probes have no spans, because the instance that sends one does not know the ages yet.
//
// # Why not in the server
//
// The times of a partition never decrease, since searches depend on that. So after a jump into the
// future, the log's clock stands still until the real time has caught up. The server can't refuse
// the jump either, because it can't tell it from a correction.
package timeline
