// Package freshness tells how old a state of a partition is, without asking the log. It remembers
// where the log has ended at some recent times.
package freshness

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// A note records where a partition ended at some time. A partition keeps up to notesMax notes. All but the newest
// are at least spacing apart.
const (
	notesMax = 64
	spacing  = time.Second
)

// Partition has the notes about one partition. The zero value has none, and all methods may be
// called concurrently.
type Partition struct {
	end atomic.Int64 // the ID of the last note

	mu    sync.Mutex
	notes []note // neither their IDs nor their times decrease
}

type note struct {
	end waltz.ID
	at  time.Time
}

// Note records that no transaction after end was committed before a time.
func (p *Partition) Note(end waltz.ID, at time.Time) {
	if int64(end) < p.end.Load() && end != waltz.None {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.notes)
	switch {
	case n > 0 && (end < p.notes[n-1].end || !at.After(p.notes[n-1].at)):
		return
	case n > 1 && p.notes[n-1].at.Sub(p.notes[n-2].at) < spacing:
		p.notes = p.notes[:n-1]
	case n == notesMax:
		p.notes = slices.Delete(p.notes, 0, 1)
	}
	p.notes = append(p.notes, note{end, at})
	p.end.Store(int64(end))
}

// AsOf returns a time before which nothing was committed that a state lacks. mark is its last
// transaction. The time is zero if the notes don't tell.
func (p *Partition) AsOf(mark waltz.ID) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range slices.Backward(p.notes) {
		if n.end <= mark {
			return n.at
		}
	}
	return time.Time{}
}
