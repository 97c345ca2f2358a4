package viewread

import (
	"context"
	"maps"
	"runtime"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

const (
	// gatherMax is how long a batch waits for the one before it. With a distant database, several run at once.
	gatherMax = time.Millisecond
	// lookupsMax is the number of different lookups in a batch. Each has at most the bytes of a page.
	lookupsMax = 32
)

// lookups lets reads by key of one relation share a transaction, which begins after all of them have arrived.
type lookups struct {
	mu    sync.Mutex
	last  *batch            // nil if it has ended
	byKey map[string]*batch // equal reads are admitted as one, so they may have only one batch
}

// batch is the lookups of one transaction. Its first caller runs it.
type batch struct {
	wanted  map[string]*keyset.Lookup // by query; it and begun are guarded by the mutex of lookups
	begun   bool
	done    chan struct{}
	results map[string]*result
}

// do returns what read has found for a key, or nil.
func (l *lookups) do(ctx context.Context, key string, lookup *keyset.Lookup, read func(map[string]*keyset.Lookup) map[string]*result) *result {
	l.mu.Lock()
	if early := l.byKey[key]; early != nil && early.begun {
		l.mu.Unlock()
		early.wait(ctx, key)
		if ctx.Err() != nil {
			return nil
		}
		l.mu.Lock()
	}
	before := l.last
	own, first := l.joinLocked(key, lookup)
	l.mu.Unlock()
	if !first {
		return own.wait(ctx, key)
	}
	defer l.end(own)
	if before != nil {
		select {
		case <-before.done:
		case <-time.After(gatherMax):
		}
	}
	runtime.Gosched() // requests that are waiting for a CPU can still join
	l.mu.Lock()
	own.begun = true
	l.mu.Unlock()
	own.results = read(own.wanted)
	return own.results[key]
}

func (l *lookups) joinLocked(key string, lookup *keyset.Lookup) (_ *batch, first bool) {
	if b := l.byKey[key]; b != nil {
		return b, false
	}
	if l.byKey == nil {
		l.byKey = map[string]*batch{}
	}
	first = l.last == nil || l.last.begun || len(l.last.wanted) >= lookupsMax
	if first {
		l.last = &batch{wanted: map[string]*keyset.Lookup{}, done: make(chan struct{})}
	}
	l.last.wanted[key] = lookup
	l.byKey[key] = l.last
	return l.last, first
}

func (l *lookups) end(b *batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range b.wanted {
		delete(l.byKey, key)
	}
	if l.last == b {
		l.last = nil
	}
	close(b.done)
}

func (b *batch) wait(ctx context.Context, key string) *result {
	select {
	case <-b.done:
		return b.results[key]
	case <-ctx.Done():
		return nil
	}
}

// lookUp reads a row by its key in a batch. It returns nil for other requests, and if the view has changed or
// anything fails. Then the caller reads alone, so no caller gets the error of another.
func (r *Reader) lookUp(ctx context.Context, view, key string, request keyset.Request) *result {
	c := r.catalog.Load()
	if c == nil || c.entries[view] == nil || r.db.dialect == sqldialect.MySQL { // there, each lookup would add a round trip for all
		return nil
	}
	e := c.entries[view]
	lookup := e.remembered().Lookup(request)
	if lookup == nil {
		return nil
	}
	return e.lookups.do(ctx, key, lookup, func(wanted map[string]*keyset.Lookup) (found map[string]*result) {
		limited, cancel := context.WithTimeout(ctx, r.options.Timeout)
		defer cancel()
		defer context.AfterFunc(r.ctx, cancel)()
		_ = r.db.attempt(limited, func(ctx context.Context, s snapshot, h *head) (err error) {
			if h.catalog == c && h.status(e).State != Broken {
				found, err = r.readBatch(ctx, s, h, e, wanted)
			}
			return err
		})
		return found
	})
}

func (r *Reader) readBatch(ctx context.Context, s snapshot, h *head, e *entry, wanted map[string]*keyset.Lookup) (map[string]*result, error) {
	checks, err := s.unreplaced(ctx, e)
	if err != nil {
		return nil, err
	}
	if err := keyset.LookUp(ctx, s.tx, maps.Values(wanted), checks); err != nil {
		return nil, err
	}
	results := map[string]*result{}
	for key, lookup := range wanted {
		at := recentKey{key, h.revision(e)}
		found, known := r.recent.get(at) // equal pages share their memory
		if !known {
			page, err := lookup.Page()
			if err != nil {
				continue
			}
			found = rows{page, lookup.Columns()}
			r.recent.put(at, found)
		}
		results[key] = &result{page: found.at(h.status(e)), head: h, entry: e, merged: found.Merged}
	}
	return results, nil
}
