package memory

import (
	"context"
	"sort"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/digest"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// letters are the transactions that the tables lack, because they could not be applied.
type letters struct {
	epoch      int64          // of the tables; a letter goes only when it changes
	next       waltz.ID       // new letters have this ID or a higher one
	open       int            // number of letters
	unreadable int            // of those, how many may change anything
	entities   map[entity]int // how many letters change each entity
	locks      map[uint64]int // how many have taken each lock, by its hash
	digests    []digestUpTo   // one for each letter, in ascending order
}

// digestUpTo is the digest of a letter and all before it.
type digestUpTo struct {
	id     waltz.ID
	digest int64
}

// digestAt returns the digest of the letters up to a mark.
func (l *letters) digestAt(mark waltz.ID) int64 {
	n := sort.Search(len(l.digests), func(i int) bool { return l.digests[i].id > mark })
	if n == 0 {
		return 0
	}
	return l.digests[n-1].digest
}

// add counts a letter that is above all others.
func (l *letters) add(id waltz.ID) {
	l.digests = append(l.digests, digestUpTo{id, l.digestAt(id) + digest.Of(id)})
	l.next = id + 1
	l.open++
}

// lettersSeen is what an applier's status says about letters. Every change of the letters changes it.
type lettersSeen struct {
	epoch   int64
	open    int
	skipped int64
}

// lettersPage is how many letters are read at once, with their data.
const lettersPage = 100

// of returns how many letters change an entity, or may change it.
func (l *letters) of(e entity) int { return l.entities[e] + l.unreadable }

// cover reports whether these are all letters of a state of the tables. There may be later ones, too.
func (l *letters) cover(at txcontext.State) bool {
	if l.epoch != at.Epoch || l.open < at.Open {
		return false
	}
	return l.digestAt(at.Mark) == at.Digest || !digest.Known(at.Open, at.Digest)
}

// unreadable returns the number of letters that may change anything.
func (p *partition[S]) unreadable() int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.letters.unreadable
}

// noteStart records which partitions have no dead letters at the start. Otherwise the first load would
// read the letters, and forget all values that the view has learned from the log until then.
// A hole counts at once, because it may have the idempotency key of a decision that loads nothing.
func (v *View[S]) noteStart() {
	for _, s := range v.tables.Status() {
		if p := v.byNumber[s.Partition]; s.Open == 0 {
			p.adopt(&letters{epoch: s.Epoch, entities: map[entity]int{}, locks: map[uint64]int{}})
		} else {
			p.adopt(&letters{epoch: -1, unreadable: s.Holes}) // until the letters are read
		}
	}
}

// watchLetters looks whether dead letters have come or gone, until ctx ends.
func (v *View[S]) watchLetters(ctx context.Context) {
	seen := make([]lettersSeen, len(v.byNumber))
	every := time.NewTicker(lettersEvery)
	defer every.Stop()
	job := retry.Job{Name: "read the dead letters", Logger: v.o.Logger, Pauses: retry.Backoff{Min: lettersEvery, Max: time.Second}}
	defer job.Reset()
	for {
		select {
		case <-ctx.Done():
			return
		case <-every.C:
		}
		var failed error
		for _, s := range v.tables.Status() {
			p, was, now := v.byNumber[s.Partition], &seen[s.Partition], lettersSeen{s.Epoch, s.Open, s.Skipped}
			p.trim(s.HighWaterMark)
			if now == *was {
				continue
			}
			if now.skipped != was.skipped || now.open < was.open { // the latter also if the tables have stepped back
				p.mistrustLetters(ctx)
			}
			if err := p.readLetters(ctx, txcontext.State{Mark: waltz.None, Epoch: s.Epoch, Open: s.Open}); err != nil {
				failed = err
				continue
			}
			*was = now
		}
		if failed != nil {
			_ = job.Wait(ctx, failed)
		} else {
			job.Reset()
		}
	}
}

// checkLetters reads the letters again if the tables have others. No decision would notice that a
// failover has taken a letter away, because the entities that it blocks are not read.
func (p *partition[S]) checkLetters(ctx context.Context) {
	p.mu.RLock()
	open := p.letters.open
	p.mu.RUnlock()
	if open == 0 {
		return
	}
	if at, err := p.ofTables(digest.Want(ctx), ""); err == nil {
		_ = p.readLetters(ctx, at) // the next check tries again
	}
}

// mistrustLetters makes the next readLetters read all letters, and then all values again.
func (p *partition[S]) mistrustLetters(ctx context.Context) {
	if p.lettersTurn.Acquire(ctx, 1) != nil {
		return
	}
	defer p.lettersTurn.Release(1)
	p.dropEpoch()
}

// dropEpoch is mistrustLetters for a caller that holds p.lettersTurn.
func (p *partition[S]) dropEpoch() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.letters.epoch = -1
}

// readLetters reads the letters, unless those in memory cover a state of the tables already.
func (p *partition[S]) readLetters(ctx context.Context, at txcontext.State) error {
	if p.knowsLetters(at) {
		return nil
	}
	if err := p.lettersTurn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.lettersTurn.Release(1)
	if p.knowsLetters(at) { // somebody else has just read them
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		before, err := p.ofTables(digest.Want(ctx), "")
		if err != nil {
			return err
		}
		now := letters{epoch: before.Epoch, entities: map[entity]int{}, locks: map[uint64]int{}}
		onlyNew := p.knowsLetters(txcontext.State{Mark: waltz.None, Epoch: now.epoch})
		if onlyNew {
			now.next = p.letters.next // only this function changes it
		}
		if err := p.listLetters(ctx, &now); err != nil {
			return err
		}
		after, err := p.ofTables(ctx, "")
		if err != nil {
			return err
		}
		if after.Epoch != now.epoch { // a letter may have gone while they were read
			continue
		}
		p.adopt(&now)
		if !onlyNew || p.knowsLetters(before) {
			return nil
		}
		p.dropEpoch() // the tables have lost commits, and have reached the same epoch with other letters
	}
}

func (p *partition[S]) knowsLetters(at txcontext.State) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.letters.cover(at)
}

// listLetters adds the letters from now.next on.
func (p *partition[S]) listLetters(ctx context.Context, now *letters) error {
	for more := true; more; {
		page, err := p.v.tables.Letters(ctx, p.number, applier.LetterQuery{From: now.next, Limit: lettersPage, Data: true})
		if err != nil {
			return err
		}
		var ids []waltz.ID
		for i := range page {
			now.add(page[i].ID)
			if page[i].Code == driver.CodeHole {
				now.unreadable++
				continue
			}
			ids = append(ids, page[i].ID)
			changes, err := p.changes(&page[i].Committed)
			if err != nil {
				now.unreadable++
			}
			for _, c := range changes {
				now.entities[c.entity]++
			}
		}
		if err := p.listLocks(ctx, ids, now); err != nil {
			return err
		}
		more = len(page) == lettersPage
	}
	return nil
}

// listLocks adds the locks that some letters have taken.
func (p *partition[S]) listLocks(ctx context.Context, ids []waltz.ID, now *letters) error {
	if p.v.o.Locks == nil || len(ids) == 0 {
		return nil
	}
	hashes, err := p.v.o.Locks(ctx, p.number, ids)
	for _, hash := range hashes {
		now.locks[hash]++
	}
	return err
}

// adopt adds letters. The values in memory may count them, and also some that have come and gone unseen.
// That does no harm as long as the letters are there. If one has gone, these are all, and the tables
// must tell the values.
func (p *partition[S]) adopt(now *letters) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.epoch != p.letters.epoch {
		p.forget()
		p.letters = *now
		return
	}
	for _, l := range now.digests {
		p.letters.add(l.id)
	}
	p.letters.unreadable += now.unreadable
	for e, n := range now.entities {
		p.letters.entities[e] += n
	}
	for hash, n := range now.locks {
		p.letters.locks[hash] += n
	}
}
