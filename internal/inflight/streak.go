package inflight

import (
	"slices"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// streak notices that the instance loses on one row of a table after the other.
//
// Rounds share a row evenly, but learning that it is contended takes at least a round trip. Meanwhile
// a rival that is nearer to the partition's owner has the row to itself. If each row is busy only for
// a moment, that rival gets nearly everything. So during a streak, the table's next rows count as
// contended from their first read. Partition.mu guards the fields.
type streak struct {
	table   waltz.LockName
	rows    int  // that have become contended since a decision has won on the table without a reservation
	guesses int  // how many more rows count as contended without a conflict
	guessed bool // since the last round began
}

const (
	streakMin = 2
	// guessesMax limits the rows that may wait for a round without need. The next row tests the streak.
	guessesMax = 32
)

// lost records that conflicts have made a row of a table contended.
func (s *streak) lost(table waltz.LockName) {
	if table != s.table {
		*s = streak{table: table}
	}
	s.rows++
	if s.rows >= streakMin {
		s.guesses = guessesMax
	}
}

// won records a transaction that has committed without a reservation.
func (s *streak) won(changes []Change) {
	if s.rows > 0 && slices.ContainsFunc(changes, func(c Change) bool { return c.Read && c.Lock.Name == s.table }) {
		*s = streak{}
	}
}

// guess reports whether a further row of a table counts as contended.
func (s *streak) guess(table waltz.LockName) bool {
	if s.guesses == 0 || table != s.table {
		return false
	}
	s.guesses--
	s.guessed = true
	return true
}

// extension keeps a round open for callers that come back. That makes up for what the rival has committed
// while the first reservation of a guessed row was on its way.
type extension struct {
	keeper *Ticket // a founder that never sends; nil if the round is not extended
	owed   int64   // the keeper leaves after this many further transactions
}

// extensionMax is in round trips. It ends an extension if the callers don't come back.
const extensionMax = 3

// extendLocked keeps the next round open until it has sent a number of transactions.
func (p *Partition) extendLocked(owed int64) {
	keeper := &Ticket{p: p}
	keeper.foundLocked()
	keeper.round.extension = extension{keeper: keeper, owed: owed}

	time.AfterFunc(extensionMax*p.latency, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		keeper.leaveRoundLocked()
	})
}

// repayLocked counts a transaction that a member has sent.
func (e *extension) repayLocked() {
	e.owed--
	if e.owed == 0 {
		e.keeper.leaveRoundLocked()
	}
}
