package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/waltz"
)

// set is a set of transactions. A log has fewer than 64.
type set uint64

func only(id waltz.ID) set { return 1 << id }
func upTo(id waltz.ID) set { return 1<<(id+1) - 1 }

func (s set) has(id waltz.ID) bool { return s&only(id) != 0 }

func (s set) ids() (all []waltz.ID) {
	for id := waltz.ID(0); s>>id != 0; id++ {
		if s.has(id) {
			all = append(all, id)
		}
	}
	return all
}

func (s set) String() string { return fmt.Sprint(s.ids()) }

// state is all that a database has after one commit.
type state struct {
	mark       waltz.ID
	epoch      int64
	owner      string
	leaseUntil time.Time

	applied   set // the application's tables
	twice     set // applied more than once
	early     set // applied before an earlier transaction of their account
	refused   set // by a constraint, which an operator can drop
	keys      set
	letters   []driver.Letter // the open ones
	discarded set
}

func (s *state) open() (open set) {
	for i := range s.letters {
		open |= only(s.letters[i].ID)
	}
	return open
}

func (s *state) digest(through waltz.ID) (sum int64) {
	for _, id := range (s.open() & upTo(through)).ids() {
		sum += digest.Of(id)
	}
	return sum
}

func (s *state) row(ref driver.Ref) driver.Row {
	row := driver.Row{Ref: ref, HighWaterMark: s.mark, Epoch: s.epoch, Owner: s.owner, Open: len(s.letters), FirstOpen: waltz.None, Digest: s.digest(s.mark)}
	for _, l := range slices.Backward(s.letters) {
		row.FirstOpen = l.ID
		if l.State == driver.LetterHeld {
			row.Held++
		}
	}
	return row
}

// condition is what a server does with calls.
type condition string

const (
	writable condition = "writable"
	readOnly condition = "read-only"
	silent   condition = "silent"
	dead     condition = "dead"
	replaced condition = "replaced behind a pooler" // its clients see no error between transactions
)

// server keeps every committed state, so that a standby can have any of them.
type server struct {
	number    int
	condition condition
	history   []*state
}

func (s *server) now() *state { return s.history[len(s.history)-1] }

// begin returns a copy of the state, for a transaction to change.
func (s *server) begin() *state {
	next := *s.now()
	next.letters = slices.Clone(next.letters)
	return &next
}
