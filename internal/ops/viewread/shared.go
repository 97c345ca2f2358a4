package viewread

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/ops/viewread/keyset"
)

// flights lets equal reads share a transaction. A caller never joins one that has begun, because that may
// lack what the caller has seen before. It waits for the next, together with all who come meanwhile.
type flights struct {
	ctx     context.Context
	running sync.WaitGroup

	mu   sync.Mutex
	next map[string]*flight // has a key, perhaps with nil, while a goroutine works for it
}

type flight struct {
	callers int // who are still waiting; guarded by the mutex of flights
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{}
	result  *result
	err     error
}

// do returns the result of a call of read that begins after do was called. pace is the least time between
// the beginnings of two calls for a key.
func (f *flights) do(ctx context.Context, key string, pace time.Duration, read func(context.Context) (*result, error)) (*result, error) {
	f.mu.Lock()
	if f.ctx.Err() != nil {
		f.mu.Unlock()
		return nil, ErrClosed
	}
	own, working := f.next[key]
	if own == nil {
		own = &flight{done: make(chan struct{})}
		own.ctx, own.cancel = context.WithCancel(f.ctx)
		f.next[key] = own
	}
	own.callers++
	if !working {
		f.running.Go(func() { f.work(key, pace, read) })
	}
	f.mu.Unlock()
	select {
	case <-own.done:
		return own.result, own.err
	case <-ctx.Done():
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if own.callers--; own.callers == 0 {
		own.cancel()
		if f.next[key] == own {
			f.next[key] = nil
		}
	}
	return nil, context.Cause(ctx)
}

// work runs the flights of a key, one after the other.
func (f *flights) work(key string, pace time.Duration, read func(context.Context) (*result, error)) {
	for {
		f.mu.Lock()
		own := f.next[key]
		if own == nil {
			delete(f.next, key)
			f.mu.Unlock()
			return
		}
		f.next[key] = nil
		f.mu.Unlock()
		rested := time.After(pace)
		own.result, own.err = read(own.ctx)
		own.cancel()
		close(own.done)
		select {
		case <-rested:
		case <-f.ctx.Done():
		}
	}
}

// wait waits for all flights. The context must have ended.
func (f *flights) wait() {
	f.mu.Lock() // a call of do has either seen that, or has started its goroutine
	running := len(f.next) > 0
	f.mu.Unlock()
	if running {
		f.running.Wait()
	}
}

// The limits of [recent]. The time is for changes that move no mark, such as a correction by hand.
const (
	recentFor      = time.Second
	recentBytesMax = 16 << 20
)

// recent has the rows of the last reads. When it is full or old, it begins again.
type recent struct {
	mu    sync.Mutex
	pages map[recentKey]rows
	bytes int
	since time.Time
}

// rows are a page without its status.
type rows struct {
	keyset.Page
	columns []Column
}

// at returns the rows as a page.
func (r rows) at(s Status) *Page {
	page := &Page{Status: s, Columns: r.columns, Rows: r.Rows, Cursor: r.Cursor}
	if page.Rows == nil {
		page.Rows = []json.RawMessage{}
	}
	return page
}

type recentKey struct {
	query string
	revision
}

func (r *recent) get(key recentKey) (rows, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	page, found := r.pages[key]
	return page, found && time.Since(r.since) < recentFor
}

func (r *recent) put(key recentKey, page rows) {
	const overhead = 256
	size := overhead + len(key.query) + len(page.Cursor)
	for _, row := range page.Rows {
		size += cap(row) + 24
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes+size > recentBytesMax || time.Since(r.since) >= recentFor {
		r.pages, r.bytes, r.since = map[recentKey]rows{}, 0, time.Now()
	}
	if size <= recentBytesMax {
		r.pages[key] = page
		r.bytes += size
	}
}
