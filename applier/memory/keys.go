package memory

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// keyKind lets idempotency keys wait in the same queue as entities, so that both share a round trip.
var keyKind = &kind{name: "idempotency key", bulk: true, kept: true, key: func(e entity) any { return e.text }}

// answer is what the tables have said about a key. It stays true, whatever happens to them.
type answer struct {
	done waltz.ID // the transaction with the key, or waltz.None if there is none up to mark
	mark waltz.ID
}

// answers caches recent lookups, so that a context that is executed again does not ask again.
type answers struct{ newer, older map[string]answer }

// answersMax limits the entries of each of the two maps. A key has at most 255 bytes.
const answersMax = 2048

func (a *answers) get(key string) (answer, bool) {
	found, has := a.newer[key]
	if !has {
		found, has = a.older[key]
	}
	return found, has
}

func (a *answers) put(key string, found answer, limit int) {
	if len(a.newer) >= limit {
		a.newer, a.older = a.older, a.newer
		clear(a.newer)
	}
	if a.newer == nil {
		a.newer = map[string]answer{}
	}
	a.newer[key] = found
}

// remembers returns the transaction with a key, if the memory can tell. It also returns the floor of the window.
func (p *partition[S]) remembers(key string) (id, floor waltz.ID, known bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	floor = p.recent.floor
	if id, used := p.recent.used[key]; used {
		return id, floor, true
	}
	if a, has := p.answers.get(key); has && a.settles(floor) {
		return a.done, floor, true
	}
	return waltz.None, floor, p.filtering && !p.filter.used(key)
}

// settles reports whether the answer is enough for a key that the window does not have. The tables
// must have known everything below the window.
func (a answer) settles(floor waltz.ID) bool { return a.done != waltz.None || a.mark >= floor }

// done returns a position, and the transaction with a key. That is waltz.None if there is none up to the position.
func (p *partition[S]) done(ctx context.Context, key string) (at, id waltz.ID, _ error) {
	for {
		at = p.at() // read first, so that the answer covers this position
		id, floor, known := p.remembers(key)
		if known {
			return at, id, nil
		}
		a, err := p.lookUp(ctx, key)
		if err != nil {
			return at, waltz.None, err
		}
		now := p.at() // busy entities have changed meanwhile
		if id, _, known := p.remembers(key); known {
			return now, id, nil
		}
		if a.settles(floor) {
			return at, a.done, nil
		}
		if err := p.v.tables.WaitFor(ctx, p.number, floor); err != nil {
			return at, waltz.None, err
		}
	}
}

// lookUp asks the tables for a key.
func (p *partition[S]) lookUp(ctx context.Context, key string) (answer, error) {
	if p.v.batchesKeys() {
		q, err := p.await(ctx, p.request(entity{kind: keyKind, text: key}, deciding), deciding)
		if err != nil {
			return answer{}, err
		}
		return q.answer, nil
	}
	p.stats.queries.Add(1)
	at, err := p.ofTables(ctx, key)
	a := answer{at.Done, at.Mark}
	if err == nil {
		p.noteAnswers([]*request{{entity: entity{text: key}, answer: a}})
	}
	return a, err
}

// answerKeys answers requests for keys with what the tables had at a mark.
func (p *partition[S]) answerKeys(all []*request, found map[string]waltz.ID, mark waltz.ID) {
	if len(all) == 0 {
		return
	}
	for _, q := range all {
		q.answer = answer{waltz.None, mark}
		if id, has := found[q.entity.text]; has {
			q.answer.done = id
		}
	}
	p.noteAnswers(all)
	p.loads.close(all)
	for _, q := range all {
		close(q.done)
	}
}

func (p *partition[S]) noteAnswers(all []*request) {
	p.stats.lookups.Add(int64(len(all)))
	if slices.ContainsFunc(all, isWork) {
		p.requested.Store(true)
	}
	parallel.Wake(p.lookedUp)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range all {
		p.answers.put(q.entity.text, q.answer, min(p.v.o.BehindMax, answersMax))
	}
}

// isWork reports whether a key belongs to a request or a task. Even an idle service looks up keys of its own records.
func isWork(q *request) bool {
	name, reserved := strings.CutPrefix(q.entity.text, "waltz.")
	return !reserved || strings.HasPrefix(name, "request:") || strings.HasPrefix(name, "done:")
}

// askKeys asks for the keys that the memory does not know, unless it knows one to be used.
func (p *partition[S]) askKeys(keys []string) (asked []*request, used bool) {
	var unknown []string
	for _, key := range keys {
		id, _, known := p.remembers(key)
		if id != waltz.None {
			return nil, true
		}
		if !known && p.v.batchesKeys() {
			unknown = append(unknown, key)
		}
	}
	for _, key := range unknown {
		asked = append(asked, p.request(entity{kind: keyKind, text: key}, deciding))
	}
	return asked, false
}

// ErrKeyUsed means that a transaction has one of the keys of [View.SnapshotUnused].
var ErrKeyUsed = errors.New("the idempotency key was used")

// SnapshotUnused is like [View.Snapshot], for a context that expects several idempotency keys to be new. It looks
// them up together, and returns [ErrKeyUsed] if one is not. Snapshot then tells more, mostly without another lookup.
//
// With early, it may call read before it knows, so that the keys share a round trip with the first values. If one was used,
// whatever read has done does not count, not even a panic.
func (v *View[S]) SnapshotUnused(ctx context.Context, p waltz.Partition, keys []string, early bool, read func(context.Context, *Reads[S], txcontext.State) error) error {
	return v.execute(ctx, p, deciding, func(r *Reads[S]) (err error) {
		asked, used := r.p.askKeys(keys) // after the position, so the answers are complete up to it
		switch {
		case used:
			return ErrKeyUsed
		case len(asked) > 0 && early:
			defer func() {
				if _, failed := r.p.unused(ctx, keys, asked); failed != nil {
					_ = recover()
					r.moved = false
					err = failed
				}
			}()
		case len(asked) > 0 || !v.batchesKeys():
			at, err := r.p.unused(ctx, keys, asked)
			if err != nil {
				return err
			}
			r.advance(at)
		}
		return read(ctx, r, r.state(waltz.None))
	})
}

// unused waits for some requests, and returns a position up to which no transaction has any of the keys.
func (p *partition[S]) unused(ctx context.Context, keys []string, asked []*request) (waltz.ID, error) {
	for _, q := range asked {
		if _, err := p.await(ctx, q, deciding); err != nil {
			return waltz.None, err
		}
	}
	at := p.at()
	for _, key := range keys {
		_, id, err := p.done(ctx, key)
		if err != nil {
			return at, err
		}
		if id != waltz.None {
			return at, ErrKeyUsed
		}
	}
	return at, nil
}
