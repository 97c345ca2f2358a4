package zk

import (
	"context"
	"path"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/metadata"
)

// watches are the watches of one Store, one for each key that is watched.
//
// Whoever reads a node is told by ZooKeeper of the next change of it, once, over the same
// connection. So a watch is stale after each event, and after each reconnect. The goroutine
// renew then reads its nodes again, and signals the callers afterwards. What they read then is
// at least as new as the state from which on ZooKeeper tells of changes.
type watches struct {
	wake chan struct{} // has a token if a watch is stale

	mu     sync.Mutex
	closed bool
	all    map[string]*watch // by the path of the key's node
	stale  map[*watch]struct{}
}

// watch is the watch of one key.
type watch struct {
	path    string
	callers map[chan struct{}]func() bool // for each channel, what stops waiting for its context
}

func (w *watches) init() {
	w.wake = make(chan struct{}, 1)
	w.all, w.stale = map[string]*watch{}, map[*watch]struct{}{}
}

// Watch implements [metadata.Store]. It does not wait for ZooKeeper.
func (s *Store) Watch(ctx context.Context, key string) (<-chan struct{}, error) {
	err := check(ctx, key)
	if err != nil {
		return nil, wrap("watch", key, err)
	}
	signals, err := s.watches.add(ctx, s.o.node(key))
	return signals, wrap("watch", key, err)
}

func (w *watches) add(ctx context.Context, at string) (<-chan struct{}, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil, metadata.ErrClosed
	}
	one := w.all[at]
	if one == nil {
		one = &watch{path: at, callers: map[chan struct{}]func() bool{}}
		w.all[at] = one
	}
	signals := make(chan struct{}, 1)
	one.callers[signals] = context.AfterFunc(ctx, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.removeLocked(one, signals)
	})
	w.staleLocked(one)
	return signals, nil
}

// removeLocked ends one call of Watch, unless it has ended.
func (w *watches) removeLocked(one *watch, signals chan struct{}) {
	stop, ok := one.callers[signals]
	if !ok {
		return
	}
	delete(one.callers, signals)
	stop()
	close(signals)
	if len(one.callers) == 0 {
		delete(w.all, one.path)
		delete(w.stale, one)
	}
}

func (w *watches) staleLocked(one *watch) {
	w.stale[one] = struct{}{}
	parallel.Wake(w.wake)
}

// changed handles the event that a node has changed. Its parent may be watched, too.
func (w *watches) changed(at string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range []string{at, path.Dir(at)} {
		if one := w.all[at]; one != nil {
			w.staleLocked(one)
		}
	}
}

// lost handles the loss of a connection. ZooKeeper forgets all watches with it.
func (w *watches) lost() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, one := range w.all {
		w.staleLocked(one)
	}
}

// take returns the stale watches. They are not stale any more.
func (w *watches) take() map[*watch]struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	stale := w.stale
	w.stale = map[*watch]struct{}{}
	return stale
}

const (
	renewMax   = 32          // watches that are renewed at the same time
	renewAgain = time.Second // pause after an error
)

// renew renews stale watches until the store is closed.
func (s *Store) renew() {
	defer s.watches.close()
	for {
		select {
		case <-s.watches.wake:
		case <-s.ctx.Done():
			return
		}
		var g errgroup.Group
		g.SetLimit(renewMax)
		for one := range s.watches.take() {
			g.Go(func() error { return s.renewOne(one) })
		}
		if err := g.Wait(); err != nil && s.ctx.Err() == nil {
			s.o.Logger.Warn("can't watch the metadata in ZooKeeper, trying again", "error", err)
			_ = retry.Sleep(s.ctx, renewAgain)
		}
	}
}

// renewOne reads the nodes of a watch and signals its callers.
func (s *Store) renewOne(one *watch) error {
	err := s.touch(one.path)
	w := &s.watches
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil && len(one.callers) > 0 {
		w.staleLocked(one)
	}
	for signals := range one.callers {
		parallel.Wake(signals)
	}
	return wrap("watch", one.path, err)
}

// touch reads a node and those directly below it, so that ZooKeeper tells of their next
// changes. If one of them has just vanished, it tells of that.
func (s *Store) touch(at string) error {
	n, err := s.stat(s.ctx, at)
	if err != nil || n.stat == nil || n.isKey() {
		return err
	}
	names, err := s.children(s.ctx, at)
	if err != nil {
		return err
	}
	return parallel.Each(s.ctx, len(names), renewMax, func(ctx context.Context, i int) error {
		_, err := s.stat(ctx, path.Join(at, names[i]))
		return err
	})
}

// close ends all calls of Watch.
func (w *watches) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, one := range w.all {
		for signals := range one.callers {
			w.removeLocked(one, signals)
		}
	}
}
