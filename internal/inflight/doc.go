// Package inflight knows what the transactions of one instance will change, from the moment they are sent until
// the instance sees them in the log. With that, its decisions on the same row don't fight.
//
// If the new value of a row is known, the next decision reads it, and its transaction rests on the one in
// flight. So one flush commits many transactions on one row. If the value is not known, decisions wait for their
// turn, the oldest one first.
//
// If a line stays long, new decisions wait outside, and then execute only in their turn (busy.go).
//
// Nothing here is needed for safety. The log checks each lock, against the high-water mark or against the
// transaction that was rested on. So this package may forget a transaction, or lose its patience, and the price
// is a conflict. There is one exception: a decision that has read a value in flight and appends nothing is
// checked by nobody. It must call [Ticket.Doubt], and is then made again on what is committed.
//
// Other instances are kept out with the log's reservations:
//
//   - Instances alternate on rows that they keep losing on. The waiting decisions of one instance
//     share a reservation (rounds.go). An instance that loses on every new row of a table begins
//     with a reservation (streak.go).
//   - A decision that has lost several times gets a reservation of its own, at last one of the
//     whole partition (escalate.go). That bounds the number of its executions.
//
// A decision never waits for a reservation while it has a turn or another reservation.
//
// A chain that never ends would starve clients that make no reservations. The log says when another
// client has lost a conflict. The instance then leaves these rows alone for a moment, and twice as
// long if that was not enough.
package inflight
