package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// position is a place in the chain of objects.
type position struct {
	State
	objects     int64  // number of objects before it
	sum         string // checksum of the last of them; empty if it is not known
	checkpoints int64  // number of checkpoints that are known to exist
}

// after returns the position after an object that has a state.
func after(o *object) position {
	return position{State: o.State.clone(), objects: o.Number + 1, sum: o.sum}
}

// named returns the position that the head or a checkpoint has.
func named(o *object) position {
	return position{State: o.State.clone(), objects: o.Number, sum: o.Previous, checkpoints: o.Checkpoints}
}

// start returns the position after object 0, without reading that.
func (m *Manifest) start() position { return position{State: m.origin(), objects: 1} }

// restarts reports whether a writer has continued with this object after damage. Its records then
// follow an earlier object than the one before it.
func (o *object) restarts() bool {
	return o.Number > 0 && o.Previous == "" && o.State != nil && o.State.Packs
}

// checkLink returns an error if an object is not the successor of the one before the position.
func (p *position) checkLink(s Store, o *object) error {
	if p.sum != "" && o.Previous != p.sum && !o.restarts() {
		return damage(s, o.name, "does not follow %s: one of them is from another backup", objectName(o.Number-1))
	}
	return nil
}

// advance moves over the next object. If that does not fit, the position stays.
func (p *position) advance(s Store, o *object) error {
	if err := p.checkLink(s, o); err != nil {
		return err
	}
	if o.restarts() && o.State.ClusterKey == p.ClusterKey {
		*p = position{o.State.clone(), o.Number + 1, o.sum, p.checkpoints}
		return nil
	}
	next := p.clone()
	if o.State != nil {
		next.Holes = o.State.Holes
	}
	for _, f := range o.frames {
		if err := next.add(f); err != nil {
			return damage(s, o.name, "has %v", err)
		}
	}
	if o.State != nil {
		if err := next.adopt(o.State); err != nil {
			return damage(s, o.name, "%v", err)
		}
	}
	for i := range next.Ends {
		next.Ends[i].Complete = max(next.Ends[i].Complete, o.Complete)
	}
	if next.Point != nil && next.Point.Time != o.Complete { // an older release has continued
		next.Point = nil
	}
	if err := next.loadPoint(&o.index); err != nil {
		return damage(s, o.name, "%v", err)
	}
	*p = position{next, p.objects + 1, o.sum, p.checkpoints}
	return nil
}

// adopt replaces a state that was computed from records with a stored one, if they agree.
func (s *State) adopt(stored *State) error {
	if stored.ClusterKey != s.ClusterKey || stored.Partitions != s.Partitions {
		return errors.New("is of another log")
	}
	for p, e := range stored.Ends {
		s.passHole(txn.Partition(p), e.Last)
		if e.Last != s.Ends[p].Last || e.Stamp != s.Ends[p].Stamp {
			return fmt.Errorf("says that partition %d ends at transaction %d with stamp %d, but it ends at %d with stamp %d", p, e.Last, e.Stamp, s.Ends[p].Last, s.Ends[p].Stamp)
		}
	}
	*s = stored.clone()
	return nil
}

// first returns the position after object 0.
func first(ctx context.Context, s Store) (position, error) {
	o, err := get(ctx, s, objectName(0))
	if err != nil {
		return position{}, err
	}
	return after(o), nil
}

// chainEnd is the end of a backup.
type chainEnd struct {
	position
	base *checkpoint // the latest one, or nil
}

// findEnd returns the end of the chain: what the head says, and the objects after it.
func findEnd(ctx context.Context, s Store) (chainEnd, error) {
	head, err := getHead(ctx, s)
	if err != nil {
		return chainEnd{}, err
	}
	return findEndFrom(ctx, s, named(head))
}

// findEndFrom returns the end of the chain after a position. With a [*DamageError], it returns how
// far it has come.
//
// It looks for checkpoints last. The position may be from a slow writer's head, and the objects
// after it may be deleted at any time. But then a checkpoint is past them.
func findEndFrom(ctx context.Context, s Store, p position) (chainEnd, error) {
	for {
		stopped := p.advanceToEnd(ctx, s)
		if stopped != nil && asDamage(stopped) == nil {
			return chainEnd{}, stopped
		}
		base, count, err := lastCheckpoint(ctx, s, p.checkpoints)
		if err != nil {
			return chainEnd{}, err
		}
		if base == nil || base.objects <= p.objects {
			p.checkpoints = count
			return chainEnd{p, base}, stopped
		}
		p = base.position
		p.State = base.clone()
	}
}

// advanceToEnd moves over all objects that exist.
func (p *position) advanceToEnd(ctx context.Context, s Store) error {
	for {
		o, err := get(ctx, s, objectName(p.objects))
		if isMissing(err) {
			// The head is some objects behind, so it does not show that this one was lost.
			if _, err := get(ctx, s, objectName(p.objects+1)); isMissing(err) {
				return nil
			} else if err != nil && asDamage(err) == nil {
				return err
			}
			o, err = get(ctx, s, objectName(p.objects)) // a writer may have made both meanwhile
		}
		if err == nil {
			err = p.advance(s, o)
		}
		if err != nil {
			return err
		}
	}
}

// getHead reads the head. For an empty store, the error is ErrNoBackup.
func getHead(ctx context.Context, s Store) (*object, error) {
	head, err := get(ctx, s, headName)
	if isMissing(err) {
		if empty, _ := isEmpty(ctx, s); empty {
			return nil, fmt.Errorf("%w in %s", ErrNoBackup, s)
		}
	}
	return head, err
}

// isEmpty reports whether a store lacks the first objects of a backup.
func isEmpty(ctx context.Context, s Store) (bool, error) {
	for _, name := range []string{objectName(0), objectName(1), checkpointName(0)} {
		switch _, err := get(ctx, s, name); {
		case isMissing(err):
		case asDamage(err) != nil:
			return false, nil //nolint:nilerr // a damaged object is there
		default:
			return false, err
		}
	}
	return true, nil
}

// walker follows the chain, also past damage. After damage, it checks objects by themselves and
// against their neighbors, until one has a state from which the chain can continue.
type walker struct {
	store   Store
	at      position // without chained, only its checksum is up to date
	chained bool
}

// skip passes an object that could not be read.
func (w *walker) skip() {
	w.chained = false
	w.at.sum = ""
}

// next passes an object. It returns a [*DamageError] if that does not belong there.
func (w *walker) next(o *object) error {
	err := w.pass(o)
	if err != nil {
		w.skip()
	}
	return err
}

func (w *walker) pass(o *object) error {
	if w.chained {
		return w.at.advance(w.store, o)
	}
	if err := w.at.checkLink(w.store, o); err != nil {
		return err
	}
	if known := w.at.Partitions; known > 0 {
		foreign := func(f frame) bool { return f.Partition < 0 || int(f.Partition) >= known || f.LeftOut > 0 }
		otherLog := o.State != nil && (o.State.ClusterKey != w.at.ClusterKey || o.State.Partitions != known)
		if otherLog || slices.ContainsFunc(o.frames, foreign) {
			return damage(w.store, o.name, "is of another log")
		}
	}
	w.at.sum = o.sum
	if o.State != nil {
		w.at = after(o)
		w.chained = true
	}
	return nil
}

// checkEnd compares the position after all objects with what the head has said.
func (w *walker) checkEnd(end *position) *DamageError {
	if w.at.sum != "" && end.sum != "" && w.at.sum != end.sum {
		return damage(w.store, headName, "does not follow %s: one of them is from another backup", objectName(end.objects-1))
	}
	if !w.chained || end.sum == "" {
		return nil
	}
	if err := w.at.adopt(&end.State); err != nil {
		return damage(w.store, headName, "%v", err)
	}
	return nil
}

// listObjects returns the numbers of the objects after one, in order and a page at a time.
func listObjects(ctx context.Context, s Store, n int64) iter.Seq2[[]int64, error] {
	return func(yield func([]int64, error) bool) {
		for names, err := range objectstore.Pages(ctx, s, objectsDir, objectName(n), objectstore.PageNames) {
			if err != nil {
				yield(nil, fmt.Errorf("list %s in %s: %w", objectsDir, s, err))
				return
			}
			var page []int64
			for _, name := range names {
				if n, ok := objectNumber(name); ok {
					page = append(page, n)
				}
			}
			if len(page) > 0 && !yield(page, nil) {
				return
			}
		}
	}
}

// How many objects are read at the same time: a few large ones, or many small ones.
const (
	aheadLarge = 3
	aheadSmall = 16
	smallBytes = 1 << 20
)

// objects returns the objects from one number up to another, which is left out. It reads ahead, and
// goes on after an error.
func objects(ctx context.Context, s Store, from, to int64) iter.Seq2[*object, error] {
	type result struct {
		o   *object
		err error
	}
	return func(yield func(*object, error) bool) {
		var reads sync.WaitGroup
		defer reads.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var queue []chan result
		for ahead := aheadLarge; from < to || len(queue) > 0; queue = queue[1:] {
			for ; from < to && len(queue) < ahead; from++ {
				done, name := make(chan result, 1), objectName(from)
				queue = append(queue, done)
				reads.Go(func() {
					o, err := get(ctx, s, name)
					done <- result{o, err}
				})
			}
			r := <-queue[0]
			if ahead = min(ahead+1, aheadSmall); r.err != nil || len(r.o.raw) > smallBytes {
				ahead = aheadLarge
			}
			if !yield(r.o, r.err) {
				return
			}
		}
	}
}
