package primary

import (
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// sharing has the watchers with [Options.Shared] as its keys.
var sharing sync.Map

// share tells the other watchers of the address which server it leads to. Those that are elsewhere probe at once.
func (w *Watcher) share(found Server, at time.Time) {
	for key := range sharing.Range {
		other := key.(*Watcher)
		switch {
		case other == w || other.options.Address != w.options.Address:
		case other.observe(found, at):
			parallel.Wake(other.wake)
		default:
			other.confirmed.Store(&at)
		}
	}
}

// untilDue returns how long another watcher's probe still counts. The margin lets that watcher stay ahead.
func (w *Watcher) untilDue() time.Duration {
	at := w.confirmed.Load()
	if at == nil {
		return 0
	}
	return time.Until(at.Add(w.options.Period + w.options.Period/16))
}
