package memory

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// pinned has the values of some entities in one snapshot of the tables. An execution at the mark of that
// snapshot can use them, however often the entities have changed since. They never go into the memory.
type pinned struct {
	at     txcontext.State
	values map[entity]any // nil if the execution has no snapshot
}

// move ends an execution, because an entity has changed. busy says that another load would not help.
func (r *Reads[S]) move(e entity, busy bool) error {
	if r.wanted == nil {
		r.wanted = map[entity]bool{}
	}
	r.wanted[e] = true
	for asked := range r.asked {
		r.wanted[asked] = true
	}

	r.moved = true
	r.busy = r.busy || busy
	return errMoved
}

// again returns the execution after one that has moved. It begins at the present position, unless an
// entity is busy. Then it begins at a snapshot of the tables that is not older than r.
func (r *Reads[S]) again(ctx context.Context) (*Reads[S], error) {
	next := &Reads[S]{p: r.p, at: r.p.at(), use: r.use, wanted: r.wanted, busy: r.busy}
	if !r.busy {
		return next, nil
	}

	snapshot, err := r.p.pin(ctx, slices.Collect(maps.Keys(r.wanted)), r.at)
	if _, own := errors.AsType[loadError](err); own { // the execution may not need the entity that has failed
		return &Reads[S]{p: r.p, at: r.p.at(), use: r.use}, nil
	}
	if err != nil {
		return nil, err
	}
	next.at = snapshot.at.Mark
	next.pinned = snapshot
	return next, nil
}

// pin reads entities from one snapshot that has transaction id. It runs in the caller's goroutine, so
// the loads of other entities don't wait for it.
func (p *partition[S]) pin(caller context.Context, all []entity, id waltz.ID) (pinned, error) {
	// A load function must not get the values in the caller's context.
	wanted, abandon := context.WithCancel(p.v.life)
	defer abandon()
	defer context.AfterFunc(caller, abandon)()

	var timeout error
	for {
		ctx, cancel := context.WithTimeout(wanted, readTimeout)
		s, err := p.pinOnce(ctx, all, id)
		_, own := errors.AsType[loadError](err) // the caller continues without a snapshot then
		timedOut := err != nil && !own && p.hasTimedOut(ctx)
		cancel()

		switch {
		case caller.Err() != nil:
			return pinned{}, endOf(caller, timeout)
		case p.v.life.Err() != nil:
			return pinned{}, ErrEnded
		case timedOut:
			p.warnOfTimeout()
			timeout = err
		case errors.Is(err, txcontext.ErrSchemaChanged):
			continue
		case err != nil:
			return pinned{}, err
		case s.at.Mark >= id && p.follows(s.at): // after a failover, the tables may have stepped back
			return s, nil
		}
	}
}

func (p *partition[S]) pinOnce(ctx context.Context, all []entity, id waltz.ID) (pinned, error) {
	if err := p.v.tables.WaitFor(ctx, p.number, id); err != nil {
		return pinned{}, err
	}

	p.stats.queries.Add(1)
	values, at, err := p.fromTables(ctx, nil, all)
	if err != nil {
		return pinned{}, err
	}
	p.stats.loaded.Add(int64(len(all)))
	return pinned{at, values}, p.catchUp(ctx, at)
}

// follows reports whether a state of the tables surely belongs to the history that the view follows.
func (p *partition[S]) follows(at txcontext.State) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return at.Mark >= p.recent.floor || at.Stamp == waltz.Stamp(p.stamp.Load())
}

// pinnedValue returns the value of an entity in the execution's snapshot, unless a dead letter may have spoiled it.
func (r *Reads[S]) pinnedValue(e entity) (any, bool) {
	value, has := r.pinned.values[e]
	if !has {
		return nil, false
	}
	if e.kind.bytes != nil { // see get
		delete(r.pinned.values, e)
	}

	r.p.mu.RLock()
	defer r.p.mu.RUnlock()
	return value, r.p.letters.of(e) == 0 && r.p.letters.cover(r.pinned.at)
}

// advance moves an execution that has not read anything to a later position, unless it has a snapshot.
func (r *Reads[S]) advance(at waltz.ID) {
	if r.pinned.values == nil {
		r.at = at
	}
}
