package viewread

import (
	"context"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// How often the watcher asks the database.
const (
	pulseEvery = 20 * time.Millisecond
	// hurryEvery applies for hurryFor after somebody has begun to wait for a position, which usually comes at once.
	hurryEvery = 4 * time.Millisecond
	hurryFor   = 100 * time.Millisecond
	// lookEvery is for what changes without the marks: the clock, and the repair of a view. It also follows an error.
	lookEvery = 500 * time.Millisecond
)

// sight is what the watcher has seen. Both head and err are nil before its first look.
type sight struct {
	head  *head
	err   error
	later chan struct{} // is closed when there is a later sight
}

// watcher polls the database while it has members.
type watcher struct {
	db    *database
	nudge chan struct{} // ends a pause

	mu      sync.Mutex
	members int
	last    *sight
	hurry   time.Time     // until when
	polled  chan struct{} // is closed at the end of the next poll that begins; nil if nobody waits for it
}

func newWatcher(db *database) *watcher {
	return &watcher{db: db, nudge: make(chan struct{}, 1), last: &sight{later: make(chan struct{})}}
}

// join adds a member. Call leave once.
func (w *watcher) join(hurry bool) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.members++
	if w.members == 1 || hurry && time.Now().After(w.hurry) {
		parallel.Wake(w.nudge)
	}
	if hurry {
		w.hurry = time.Now().Add(hurryFor)
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.members--; w.members == 0 { // the next member must not get an old sight
			w.publishLocked(nil, nil)
		}
	}
}

// current returns the last sight, and the number of members.
func (w *watcher) current() (*sight, int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last, w.members
}

// fresh returns a sight that is no older than the call. It costs the database nothing while there are other members.
func (w *watcher) fresh(ctx, reader context.Context) (*sight, error) {
	defer w.join(false)()
	w.mu.Lock()
	if w.polled == nil {
		w.polled = make(chan struct{})
	}
	polled := w.polled
	w.mu.Unlock()
	select {
	case <-polled:
		seen, _ := w.current()
		return seen, nil
	case <-reader.Done():
		return nil, ErrClosed
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// beginPoll returns a function that wakes everyone who is waiting for a fresh sight now.
func (w *watcher) beginPoll() (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	polled := w.polled
	w.polled = nil
	return func() {
		if polled != nil {
			close(polled)
		}
	}
}

func (w *watcher) publishLocked(h *head, err error) {
	close(w.last.later)
	w.last = &sight{head: h, err: err, later: make(chan struct{})}
}

// run polls until ctx ends. Without members, it only waits.
func (w *watcher) run(ctx context.Context) {
	var pulse string
	var looked time.Time
	for ctx.Err() == nil {
		seen, members := w.current()
		var pause <-chan time.Time
		if members > 0 {
			end := w.beginPoll()
			before := pulse
			pulse = w.pulse(ctx, seen)
			if pulse == "" || pulse != before || time.Since(looked) >= lookEvery {
				looked = time.Now()
				w.look(ctx)
			}
			end()
			pause = time.After(w.pause())
		}
		select {
		case <-pause:
		case <-w.nudge:
		case <-ctx.Done():
		}
	}
}

// pulse returns the pulse, or "" if only a look can tell what is new.
func (w *watcher) pulse(ctx context.Context, seen *sight) string {
	if seen.head == nil {
		return ""
	}
	pulse, err := w.db.pulse(ctx)
	if err != nil {
		return ""
	}
	return pulse
}

func (w *watcher) look(ctx context.Context) {
	var found *head
	err := w.db.read(ctx, func(_ context.Context, _ snapshot, h *head) error {
		found = h
		return nil
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.members > 0 && ctx.Err() == nil {
		w.publishLocked(found, err)
	}
}

func (w *watcher) pause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.last.err != nil:
		return lookEvery
	case time.Now().Before(w.hurry):
		return hurryEvery
	}
	return pulseEvery
}
