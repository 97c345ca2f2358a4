package local

import (
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// watch is one call of Watch. Its channel has room for one signal. That is enough: a
// caller that has not received the last signal yet will read the new state anyway.
type watch struct {
	session *Store
	key     string
	signal  chan struct{}
	stop    func() bool // stops waiting for the end of the caller's context
}

func (t *tree) watch(ctx context.Context, s *Store, key string) (<-chan struct{}, error) {
	if err := begin(ctx, key); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.usableLocked(s); err != nil {
		return nil, err
	}
	w := &watch{session: s, key: key, signal: make(chan struct{}, 1)}
	t.mu.watches[w] = struct{}{}
	w.stop = context.AfterFunc(ctx, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.endWatchLocked(w)
	})
	return w.signal, nil
}

func (t *tree) endWatchLocked(w *watch) {
	if _, ok := t.mu.watches[w]; !ok {
		return
	}
	delete(t.mu.watches, w)
	w.stop()
	close(w.signal)
}

// notifyLocked signals the watches of a key and of its parents.
func (t *tree) notifyLocked(key string) {
	for w := range t.mu.watches {
		if w.key == key || strings.HasPrefix(key, w.key+"/") {
			parallel.Wake(w.signal)
		}
	}
}

// close ends a session and its watches, and removes the keys that it has announced. For the root session, it also
// ends all other sessions and unlocks the folder.
func (t *tree) close(s *Store) error {
	t.turn <- struct{}{} // wait until nobody is writing
	defer func() { <-t.turn }()
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.mu.sessions[s]; !ok {
		return nil
	}
	t.endSessionLocked(s)
	if !s.root {
		return nil
	}
	for other := range maps.Clone(t.mu.sessions) {
		t.endSessionLocked(other)
	}
	t.mu.closed = true
	if t.lock == nil {
		return nil
	}
	return errors.Join(t.lock.Close())
}

func (t *tree) endSessionLocked(s *Store) {
	delete(t.mu.sessions, s)
	next := maps.Clone(t.mu.entries)
	for key, e := range t.mu.entries {
		if e.announced != nil && e.announced.owner == s {
			delete(next, key)
			close(e.announced.lost)
			t.notifyLocked(key)
		}
	}
	t.mu.entries = next
	for w := range maps.Clone(t.mu.watches) {
		if w.session == s {
			t.endWatchLocked(w)
		}
	}
}
