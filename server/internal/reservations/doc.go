// Package reservations orders the contenders for the locks of one partition, so that none starves.
//
// A contender asks for a reservation of some locks. While it is granted, the attempts of other
// contenders are held if they would make a transaction with these locks conflict. Attempts without
// a contender are never held.
//
// Nothing here is needed for safety. To the sequencer, a held attempt is one that the network has
// delayed, and it checks the locks of every attempt.
//
// The rules:
//
//   - An attempt continues as soon as no granted reservation excludes it, before any request.
//   - A request is granted when it overlaps no granted reservation, and no earlier request.
//   - An attempt is overdue if a reservation that excludes it was granted after its arrival. Until it
//     has continued, nothing more is granted.
//
// So an attempt waits for at most two reservations in a row, however many are requested.
// A contender whose attempt is held loses its own reservations. So no two wait for each other.
//
// The package has no clock and no goroutine. The caller limits the number of reservations, and
// how long each is granted.
package reservations
