// Package sequencer decides which transactions of a partition are committed, in which
// order, and what clients are told.
//
// An attempt is a transaction as a client sent it. The sequencer checks its request ID
// (I4) and its locks (I5), gives it the next transaction ID, and writes it into a frame.
// The caller sends the frames to the storages, and says what they have committed. Then the
// sequencer answers. The package has no clock, goroutine, file or network. The server runs
// it, and so does the simulator.
//
//	Take ──► Unsent ──► (storages) ──► Commit ──► Owner.Publish, Owner.Answer
//
// # In flight
//
// Several frames are in flight at once, and the checks treat them as committed. But the
// store session can end, and the next one may go on without them. So an answer waits for
// the transactions that it rests on (I8):
//
//   - a transaction that is sent again waits for its first sending
//   - a conflict waits for the transaction that took the lock, since the client's view may
//     never show that transaction otherwise
//   - *stale* waits for everything in flight, since transactions in flight may have raised
//     the floor
//
// # Chains
//
// A lock of an attempt may name a request ([txn.After]). It passes if that request is the last
// one that took the lock. If the request is not in the window, it may still come, so the attempt
// is only too early. If the client knows that the request is committed, it was forgotten, and
// the attempt is stale.
//
// The request must also be of the current session. A server of an older protocol refuses all such
// attempts. Without this rule, its successor could commit a late copy of a refused attempt (I8).
//
// # Between sessions
//
// When a session ends, what is in flight stays unanswered. When the next one has opened,
// the end of its log shows what was committed. The rest is answered as unknown: another
// server may have committed it, and more after it. The client sends it again, and the log
// is searched for it if need be.
//
// The lock table and the request window are derived from the end of the log. They are
// filled again for each session, unless the log goes on where they end.
package sequencer
