package memory

import (
	"context"
	"errors"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz"
)

// request asks the tables for a value, or for an idempotency key.
type request struct {
	entity  entity
	bulk    bool          // it may be read together with other kinds
	needed  bool          // a context has asked; guarded by loads.mu while others may join
	done    chan struct{} // closed when the rest is set
	value   any
	changed waltz.ID // nothing has changed the value after this transaction
	open    int      // number of dead letters that change the entity; if there are any, value is not set
	answer  answer   // for a key
	err     error

	// enough is the view's position when the loader first had to wait for the tables. Everybody has asked
	// before that, so tables with this mark are not read again. Until then, it is the highest ID.
	enough   waltz.ID
	outdated bool // the value from the tables can't be brought up to date, so it is not set
	timedOut bool // err is only due to readTimeout
}

// loads are the requests of a partition. While some are being read, others gather. So the more there is
// to read, the larger are the batches.
type loads struct {
	mu      sync.Mutex
	waiting []*request
	shared  map[entity]*request // requests that others may join
	bulk    int                 // number of loaders that read entities in bulk, and keys
	readers int                 // number of other loaders
	gathers bool                // keys and entities can share a snapshot
	wait    sync.WaitGroup      // for them
	ended   bool

	mark    waltz.ID              // the tables have had this one
	reading map[*request]waltz.ID // for the first request of each batch that is being read, the mark when it began
}

// oldest records a mark of the tables, and returns the lowest one that a read under way may see.
func (l *loads) oldest(mark waltz.ID) waltz.ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mark = mark
	for _, began := range l.reading {
		mark = min(mark, began)
	}
	return mark
}

// Limits of loads, for each partition.
const (
	readersMax = 8
	readMax    = 256 // entities that are read at once
)

var errCrowded = errors.New("too many values are being loaded")

// request asks for an entity that is not in memory. Contexts that want the same entity share a request.
// One for a bulk read stays in the queue until somebody waits, so that the context can add others.
func (p *partition[S]) request(e entity, why use) *request { return p.enqueue(e, why, e.of().bulk) }

func (p *partition[S]) enqueue(e entity, why use, bulk bool) *request {
	l := &p.loads
	l.mu.Lock()
	defer l.mu.Unlock()
	if q := l.shared[e]; q != nil {
		q.needed = q.needed || why == deciding
		return q
	}
	q := &request{entity: e, bulk: bulk, needed: why == deciding, enough: math.MaxInt64, done: make(chan struct{})}
	if l.ended {
		q.fail(ErrEnded)
		return q
	}
	if why == passing && len(l.waiting) >= readMax { // no number of waiting callers limits such requests
		q.fail(errCrowded)
		return q
	}
	if e.of().kept {
		if l.shared == nil {
			l.shared = map[entity]*request{}
		}
		l.shared[e] = q
	}
	l.waiting = append(l.waiting, q)
	if !bulk && l.readers < readersMax {
		l.readers++
		l.wait.Go(func() { p.readAll(&loader{}) })
	}
	return q
}

// loader is a goroutine that reads one batch after the other.
type loader struct{ bulk bool }

func inBulk(q *request) bool { return q.bulk }

// startBulk starts a loader for bulk reads, unless those that run will take all that wait.
func (p *partition[S]) startBulk() {
	l := &p.loads
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bulk < readersMax && len(l.waiting) > l.bulk*readMax && slices.ContainsFunc(l.waiting, inBulk) {
		l.bulk++
		l.wait.Go(func() { p.readAll(&loader{bulk: true}) })
	}
}

// stepAside lets another loader take the place of one that is about to wait.
func (l *loads) stepAside(who *loader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if who.bulk && l.readers < readersMax {
		who.bulk = false
		l.bulk--
		l.readers++
	}
}

// await waits for the answer to a request, and returns the request that has it. If the batch runs out of time, await
// asks again, because only the caller's context says how long the caller can wait.
func (p *partition[S]) await(ctx context.Context, q *request, why use) (*request, error) {
	var timeout error
	for {
		if !parallel.Closed(q.done) {
			p.startBulk()
		}
		select {
		case <-q.done:
		case <-ctx.Done():
			return nil, endOf(ctx, timeout)
		}
		if !q.timedOut {
			return q, q.err
		}

		// Its table may be locked, so it must not hold up the bulk reads of other kinds again.
		timeout = q.err
		q = p.enqueue(q.entity, why, false)
	}
}

func (q *request) fail(err error) {
	q.err = err
	close(q.done)
}

// end fails all requests, also later ones.
func (l *loads) end() {
	l.mu.Lock()
	l.ended = true
	for _, q := range l.waiting {
		q.fail(ErrEnded)
	}
	l.waiting = nil
	l.mu.Unlock()
	l.wait.Wait()
}

// together reports whether two requests may be read in one snapshot.
func (l *loads) together(a, b *request) bool {
	hasKey := a.entity.kind == keyKind || b.entity.kind == keyKind
	return a.entity.kind == b.entity.kind || a.bulk && b.bulk && (l.gathers || !hasKey)
}

// next returns requests for different entities that are read together. If there are none, the
// loader must end.
func (l *loads) next(who *loader, done []*request) (batch []*request) {
	if who.bulk {
		runtime.Gosched() // one answer wakes many contexts, and those that come too late wait for two round trips
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if done != nil {
		delete(l.reading, done[0])
	}
	var kept []*request
	taken := map[entity]bool{} // each of two contexts needs a value of its own, unless they share a request
	for _, q := range l.waiting {
		fits := len(batch) == 0 || len(batch) < readMax && l.together(batch[0], q)
		if fits && inBulk(q) == who.bulk && !taken[q.entity] {
			batch, taken[q.entity] = append(batch, q), true
		} else {
			kept = append(kept, q)
		}
	}
	l.waiting = kept
	if len(batch) == 0 {
		if who.bulk {
			l.bulk--
		} else {
			l.readers--
		}
		return nil
	}
	l.reading[batch[0]] = l.mark
	return batch
}

// close ends the sharing of requests. Who joined before has a position that is not above the present
// one, so the value that is right now is right for it, or it begins again.
func (l *loads) close(batch []*request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range batch {
		if l.shared[q.entity] == q {
			delete(l.shared, q.entity)
		}
	}
}
