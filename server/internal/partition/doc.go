// Package partition runs one partition that this server owns. Package sequencer decides
// which transactions are committed. This package brings it the attempts of the clients,
// hands its frames to the store session, and says what was committed. Then it publishes the
// frames to the feed and answers the clients.
//
// An attempt is a transaction as a client sent it. It has no ID yet.
//
// One goroutine, the owner, does all the work. Other goroutines put groups of attempts
// into its inbox, which has a limited size. The owner takes everything that arrived while
// it handled the last groups, so there is no timer. It waits only if the session's queue
// is full.
//
//	opening ──► open ──► lost ──► opening …
//	   │          │        │
//	   └──────────┴────────┴──► closed
//
//	open ⇄ stalled
//
// In each state:
//
//   - opening: The partition opens a store session. Then it lets the
//     sequencer remember the end of the log. New attempts are refused, since the
//     partition is not open. If damage keeps a session from being opened, attempts, reads
//     and feeds are refused as corrupt. Even then the partition tries again from time to
//     time.
//   - open: Attempts are sequenced. Several frames are in flight at once, and the checks
//     treat them as committed. An answer that depends on a transaction in flight waits
//     for it.
//   - stalled: The session goes on, but full disks keep a majority of storages from
//     taking appends. Reads, feeds and high-water marks go on. New attempts are refused
//     at once. Those in flight are answered as unavailable after StallMax. They are not
//     lost: the session commits them when there is room, and the partition is open again.
//     But a partition that is not open can't open while disks are full, since the
//     session's claim and promises need room. Then reads are refused, too, and the
//     refusal says why.
//   - lost: The session has ended. What was in flight is kept until the next session has
//     chosen the log. The rebuilt request window then shows what was committed. The rest
//     is refused as unavailable. Clients send it again and get the true answer (I4, I8).
//   - closed: The partition never opens again. Attempts without an answer are refused as
//     unavailable. Clients send them again to the next owner.
//
// An attempt with a contender may wait for a reservation before it reaches the sequencer. See
// package reservations. Reservations end with the session.
//
// The log is the authority. What the sequencer remembers is derived from it. If the next
// session's log ends where this owner left it, nothing is read again.
package partition
