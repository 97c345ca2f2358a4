package memory

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// request asks the tables for a value.
type request struct {
	entity  entity
	done    chan struct{} // closed when the rest is set
	value   any
	changed waltz.ID // nothing has changed the value after this transaction
	open    int      // number of dead letters that change the entity; if there are any, value is not set
	err     error
}

// loads are the requests of a partition. While some are being read, others gather. So the more there is
// to read, the larger are the batches.
type loads struct {
	mu      sync.Mutex
	waiting []*request
	shared  map[entity]*request // requests that others may join
	readers int                 // number of goroutines that read
	bulk    int                 // of those, how many were started for an entity that is read in bulk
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
	// readTimeout limits the time for reading a batch, which belongs to no single caller.
	readTimeout = 10 * time.Second
)

// request asks for an entity that is not in memory. Contexts that want the same entity share a request.
func (p *partition[S]) request(e entity) *request {
	l := &p.loads
	l.mu.Lock()
	defer l.mu.Unlock()
	if q := l.shared[e]; q != nil {
		return q
	}
	q := &request{entity: e, done: make(chan struct{})}
	if l.ended {
		q.fail(ErrEnded)
		return q
	}
	if e.of().kept {
		if l.shared == nil {
			l.shared = map[entity]*request{}
		}
		l.shared[e] = q
	}
	l.waiting = append(l.waiting, q)
	if l.readers < readersMax && (!e.of().bulk || l.bulk == 0 || len(l.waiting) > readMax) {
		l.readers++
		if e.of().bulk {
			l.bulk++
		}
		l.wait.Go(func() { p.readAll(e.of().bulk) })
	}
	return q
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

// together reports whether two entities may be read in one snapshot.
func together(a, b entity) bool { return a.of() == b.of() || a.of().bulk && b.of().bulk }

// next returns requests for different entities that are read together. If there are none, the
// reader must end.
func (l *loads) next(bulk bool, done []*request) (batch []*request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if done != nil {
		delete(l.reading, done[0])
	}
	var kept []*request
	taken := map[entity]bool{} // each of two contexts needs a value of its own, unless they share a request
	for _, q := range l.waiting {
		if len(batch) < readMax && !taken[q.entity] && (len(batch) == 0 || together(batch[0].entity, q.entity)) {
			batch, taken[q.entity] = append(batch, q), true
		} else {
			kept = append(kept, q)
		}
	}
	l.waiting = kept
	if len(batch) == 0 {
		l.readers--
		if bulk {
			l.bulk--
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

func (p *partition[S]) readAll(bulk bool) {
	for batch := p.loads.next(bulk, nil); len(batch) > 0; batch = p.loads.next(bulk, batch) {
		ctx, cancel := context.WithTimeout(p.v.life, readTimeout)
		p.answer(ctx, batch)
		cancel()
	}
}

// answer reads entities until it has answered all requests. If there is an error, it reads
// each entity alone, so that one that can't be read does no harm to others.
func (p *partition[S]) answer(ctx context.Context, left []*request) {
	var err error
	for len(left) > 0 && err == nil {
		left, err = p.readOnce(ctx, left)
	}
	if len(left) == 1 {
		if p.v.life.Err() != nil {
			err = ErrEnded
		}
		p.loads.close(left)
		left[0].fail(err)
		return
	}
	for i := range left {
		p.answer(ctx, left[i:i+1])
	}
}

// readOnce reads entities and brings their values up to the present position. It returns those that the
// tables must be read for again.
func (p *partition[S]) readOnce(ctx context.Context, batch []*request) ([]*request, error) {
	all := make([]entity, len(batch))
	for i, q := range batch {
		all[i] = q.entity
	}
	values, at, err := p.fromTables(ctx, all)
	if _, own := errors.AsType[loadError](err); own {
		if until := p.lastChange(all); until > at.Mark { // the error is one of an old state
			return batch, p.v.tables.WaitFor(ctx, p.number, until)
		}
	}
	if err != nil {
		return batch, err
	}
	p.stats.loaded.Add(int64(len(batch)))
	left, until := p.install(batch, values, at)
	if len(left) > 0 {
		err = p.v.tables.WaitFor(ctx, p.number, until)
	}
	return left, err
}

// loadError is an error of the application's function that reads values.
type loadError struct{ error }

func (e loadError) Unwrap() error { return e.error }

// lastChange returns the last transaction that may have changed one of some entities.
func (p *partition[S]) lastChange(all []entity) waltz.ID {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.recent.floor
	for _, e := range all {
		if c := p.recent.lastOf(e); c != nil {
			last = max(last, c.at)
		}
	}
	return last
}

// ofTables returns the state of the tables, with the transaction that has a business key.
func (p *partition[S]) ofTables(ctx context.Context, key string) (at txcontext.State, err error) {
	err = p.v.tables.Snapshot(ctx, p.number, key, func(_ context.Context, _ S, state txcontext.State) error {
		at = state
		return nil
	})
	return at, err
}

// fromTables reads values from the tables, and waits until the view has come to their mark. It can be
// behind if another instance has written them.
func (p *partition[S]) fromTables(ctx context.Context, all []entity) (values map[entity]any, at txcontext.State, err error) {
	err = p.v.tables.Snapshot(digest.Want(ctx), p.number, "", func(ctx context.Context, s S, state txcontext.State) error {
		at = state
		ctx = context.WithValue(ctx, markKey{}, at.Mark)
		if values, err = try(func() (map[entity]any, error) { return readKinds(ctx, s, all) }); err != nil {
			return loadError{err}
		}
		return nil
	})
	if err != nil {
		return nil, at, err
	}
	p.shown(at.Mark)
	if err := p.readLetters(ctx, at); err != nil {
		return nil, at, err
	}
	return values, at, p.waitFor(ctx, at.Mark)
}

// readKinds reads entities, one kind after the other.
func readKinds[S any](ctx context.Context, s S, all []entity) (map[entity]any, error) {
	byKind := map[*kind][]entity{}
	for _, e := range all {
		byKind[e.of()] = append(byKind[e.of()], e)
	}
	values := make(map[entity]any, len(all))
	for k, some := range byKind {
		found, err := k.read.(reader[S])(ctx, s, some)
		if err != nil {
			return nil, err
		}
		maps.Copy(values, found)
	}
	return values, nil
}

// install answers requests with values from a state of the tables. It returns the requests whose values
// can't be brought up to date, and the transaction that the tables must have first.
func (p *partition[S]) install(batch []*request, values map[entity]any, at txcontext.State) (left []*request, until waltz.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at.Mark < p.recent.floor || !p.letters.cover(at) {
		return batch, p.recent.floor
	}
	p.loads.close(batch)
	for _, q := range batch {
		if q.open = p.letters.of(q.entity); q.open > 0 {
			close(q.done)
			continue
		}
		value, changed, ok := p.recent.since(at.Mark, q.entity, values[q.entity])
		if !ok {
			left, until = append(left, q), max(until, changed)
			continue
		}
		q.value, q.changed = value, changed
		if q.entity.of().kept {
			p.values.put(q.entity, value, changed)
		}
		close(q.done)
	}
	return left, until
}
