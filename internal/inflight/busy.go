package inflight

import (
	"errors"
	"maps"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// ErrBusy is returned once by [Ticket.Wait], if a new decision has met a busy row: one for which the decisions of
// its route have lately waited long. The decision has appended nothing, and holds nothing. So it can wait for
// admission to [Ticket.BusyRow] at no cost to others. Then it calls Wait again, and executes only in its turn.
var ErrBusy = errors.New("many decisions wait for the same row")

const (
	// A row becomes busy if a decision gets its turn after busyAfter, and busyLineMin others still wait.
	busyAfter   = 250 * time.Millisecond
	busyLineMin = 3
	// busyFor is how long a row stays busy after the last such wait.
	busyFor = 2 * time.Second
)

// busyKey has the route, so that a quick reader of a row does not queue behind its slow writers.
type busyKey struct {
	lock  lineID
	route string
}

// diversion is what a decision knows about busy rows.
type diversion struct {
	route   string // "" if it ignores them
	arrived time.Time
	busyRow *waltz.LockID // nil unless it has met one
	told    bool          // Wait has returned ErrBusy
}

// WatchBusyRows allows [ErrBusy], for a decision of a route whose request has arrived at some time.
func (t *Ticket) WatchBusyRows(route string, arrived time.Time) {
	t.diversion = diversion{route: route, arrived: arrived}
}

// BusyRow returns the lock that has caused ErrBusy.
func (t *Ticket) BusyRow() waltz.LockID { return *t.busyRow }

// noteTurnLocked is called when the decision gets a turn for which it has waited.
func (t *Ticket) noteTurnLocked(l *line) {
	crowded := len(l.waiting) >= busyLineMin || t.busyRow != nil
	if t.route == "" || !crowded || time.Since(t.arrived) < busyAfter {
		return
	}

	now := time.Now()
	maps.DeleteFunc(t.p.busy, func(_ busyKey, until time.Time) bool { return now.After(until) })
	t.p.busy[busyKey{l.lock, t.route}] = now.Add(busyFor)
}

// meetsBusyLocked reports whether a read ends the first execution, because its row is busy.
func (t *Ticket) meetsBusyLocked(r *read) bool {
	until, busy := t.p.busy[busyKey{r.id, t.route}]
	if !busy || t.step > 1 || time.Now().After(until) {
		return false
	}

	t.busyRow = new(r.lock)
	if r.list {
		t.wantLists()
	}
	return true
}
