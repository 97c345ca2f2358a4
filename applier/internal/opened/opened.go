// Package opened knows which views this process has opened. A program that opens two views means to have both, so
// neither is the former name of the other.
//
// The set belongs to the process, because the views of one program need share no client and no options. A view stays
// in the set after it is closed, because a program may open its views one after the other.
package opened

import (
	"sync"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// View identifies a version of a view of one log.
type View struct {
	viewstate.View
	LogID string
}

// views has an *event for each View that was opened or asked for.
var views sync.Map

type event struct {
	once sync.Once
	done chan struct{}
}

func (v View) event() *event {
	e, _ := views.LoadOrStore(v, &event{done: make(chan struct{})})
	return e.(*event)
}

// Add notes that this process has opened a view.
func Add(v View) {
	e := v.event()
	e.once.Do(func() { close(e.done) })
}

// Done returns a channel that is closed once this process has opened a view.
func Done(v View) <-chan struct{} { return v.event().done }
