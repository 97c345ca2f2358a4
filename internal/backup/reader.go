package backup

import (
	"cmp"
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Reader reads a backup as it was when it was opened. Its methods may be called concurrently, except
// for [Reader.OpenEarlier].
type Reader struct {
	chainEnd
	// Damage says why a partition ends early. Only [OpenIntact] sets it.
	Damage map[txn.Partition]*DamageError

	store    Store
	salvaged bool   // the state is what OpenIntact has found, and not that after the last object
	skipping bool   // see Skipping
	uncut    *State // if it is salvaged: what the backup is known to have had

	earlier        *Reader
	earlierAddress string
}

// Open opens a backup. It reads only its end. Errors can be [ErrNoBackup], [ErrNewerFormat] and a
// [*DamageError].
func Open(ctx context.Context, s Store) (*Reader, error) {
	end, err := findEnd(ctx, s)
	if err != nil {
		return nil, err
	}
	return &Reader{chainEnd: end, store: s}, nil
}

// ReadOptions say which records [Reader.Read] returns. The zero value means all.
type ReadOptions struct {
	// From has the first wanted ID of each partition. nil means [Manifest.First], and so do lower IDs.
	From []txn.ID
	// To has the last wanted ID of each partition. nil means its end.
	To []txn.ID
	// Until, if it is not 0, ends each partition before its first record with a later time. Records
	// before From are not looked at.
	Until txn.Timestamp
}

// Read passes verified records to take, as they are in the log. Each partition's come in order and
// without gaps, apart from holes. The partitions take turns. take is called for one frame at a time, but not always by
// the same goroutine. It may keep a frame, which holds its whole object in memory.
//
// Read looks at few objects before the first wanted record. With To or Until, damage after the last
// one does not count. Without packs, it stops at the first [*DamageError]. With packs, damage counts
// only if a wanted record is neither in a sound pack nor in a sound object. The error can also be
// [ErrNeedsEarlier].
func (r *Reader) Read(ctx context.Context, o ReadOptions, take func(record.Frame, record.Span) error) error {
	if o.From != nil && len(o.From) != r.Partitions {
		return fmt.Errorf("read a backup of %d partitions from %d IDs", r.Partitions, len(o.From))
	}
	if o.To != nil && len(o.To) != r.Partitions {
		return fmt.Errorf("read a backup of %d partitions up to %d IDs", r.Partitions, len(o.To))
	}
	return r.read(ctx, newSelection(&r.State, o, take))
}

// read takes records from the earlier backup, the packs up to the last checkpoint, and the chain.
// Where the chain has a gap, it looks for later packs.
func (r *Reader) read(ctx context.Context, s *selection) error {
	if err := r.readEarlier(ctx, s); err != nil {
		return err
	}
	if !r.Packs {
		return r.readChain(ctx, s)
	}
	if err := r.readPacks(ctx, s, r.checkpointed); err != nil {
		return err
	}
	for {
		err := r.readChain(ctx, s)
		if asDamage(err) == nil {
			return err
		}
		before := s.frames
		if err := r.readPacks(ctx, s, lastPacked); err != nil {
			return err
		}
		if s.frames == before {
			return err
		}
	}
}

// readChain takes records from small objects.
func (r *Reader) readChain(ctx context.Context, s *selection) error {
	tolerant := r.Packs || r.salvaged || r.skipping
	stopsEarly := tolerant || s.partial
	if s.open == 0 && tolerant {
		return nil
	}
	start, err := r.seek(ctx, s.wantsNoneOf)
	if err != nil {
		return err
	}
	pass := newChainPass(r, s, start)
	if err := pass.blockBelow(&start.State); err != nil {
		return err
	}
	for o, err := range objects(ctx, r.store, start.objects, r.objects) {
		if s.open == len(pass.blocked) && stopsEarly {
			break
		}
		if err == nil {
			err = pass.take(o)
		} else if d := asDamage(err); d != nil && tolerant && !pass.passedUntil() {
			pass.lose(d)
			continue
		}
		if asDamage(err) != nil && pass.passedUntil() {
			return nil // all that was acknowledged until then is before the damage
		}
		if err != nil {
			return err
		}
	}
	return pass.end()
}

// chainPass is one pass of a read over the chain.
type chainPass struct {
	walker
	r       *Reader
	s       *selection
	lost    *DamageError // the first object of the last run that could not be read
	inGap   bool
	blocked map[txn.Partition]bool // the chain lacks the next wanted record
	failure *DamageError           // why the first of them is blocked
}

func newChainPass(r *Reader, s *selection, start position) *chainPass {
	return &chainPass{walker: walker{r.store, start, true}, r: r, s: s, blocked: map[txn.Partition]bool{}}
}

// passedUntil reports whether the pass has seen all that was acknowledged up to the time Until. A
// time after that of the backup's end is from a clock that was ahead.
func (c *chainPass) passedUntil() bool {
	complete := c.at.Complete()
	return c.s.until != 0 && c.lost == nil && c.failure == nil && complete > c.s.until && complete <= c.r.Complete()
}

func (c *chainPass) lose(d *DamageError) {
	if !c.inGap {
		c.lost = d
	}
	c.inGap = true
	c.skip()
}

func (c *chainPass) take(o *object) error {
	c.inGap = false
	if err := c.next(o); err != nil {
		return err
	}
	if o.Number+1 == c.r.objects && !c.r.salvaged {
		if d := c.checkEnd(&c.r.position); d != nil {
			return d
		}
	}
	for _, f := range o.frames {
		var err error
		switch p := f.Partition; {
		case c.s.ended[p] || c.blocked[p]:
		case f.First > c.s.next[p]:
			err = c.block(p)
		default:
			err = c.s.offer(f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// block notes that the chain lacks the next record of a partition. Only a salvage continues then.
func (c *chainPass) block(p txn.Partition) error {
	d := cmp.Or(c.s.damage[p], c.lost)
	if d == nil {
		d = damage(c.store, objectsDir, "lacks transaction %d of partition %d", c.s.next[p], p)
	}
	c.blocked[p] = true
	c.failure = cmp.Or(c.failure, d)
	if !c.s.salvage {
		return d
	}
	c.s.damage[p] = d
	return nil
}

// blockBelow blocks the partitions whose next wanted record is not after a state.
func (c *chainPass) blockBelow(s *State) error {
	for i, e := range s.Ends {
		if p := txn.Partition(i); c.s.wants(p, e.Last) && !c.blocked[p] {
			if err := c.block(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// end returns damage if records are still wanted.
func (c *chainPass) end() error {
	if err := c.blockBelow(&c.r.State); err != nil {
		return err
	}
	if c.failure != nil {
		return c.failure
	}
	return nil
}

// seek returns a late position whose state is early enough, or else the first one from which the
// chain can be read. It is a binary search among the objects that are sure to have a state.
func (r *Reader) seek(ctx context.Context, early func(*State) bool) (position, error) {
	p, err := r.floor(ctx, early)
	if err != nil {
		return p, err
	}
	for low, high := (p.objects+stateEvery-1)/stateEvery, (r.objects-1)/stateEvery; low <= high; {
		middle := (low + high) / 2
		o, err := get(ctx, r.store, objectName(middle*stateEvery))
		if err != nil && asDamage(err) == nil {
			return p, err
		}
		// If a damaged object is needed, Read comes to it.
		if err == nil && o.State.ClusterKey == r.ClusterKey && o.State.Partitions == r.Partitions && early(o.State) {
			p, low = after(o), middle+1
		} else {
			high = middle - 1
		}
	}
	return p, nil
}

// floor returns the position from which seek searches.
func (r *Reader) floor(ctx context.Context, early func(*State) bool) (position, error) {
	switch {
	case r.base != nil && early(&r.base.State):
		return r.base.position, nil
	case r.Packs:
		pruned, err := getPruned(ctx, r.store)
		if pruned != nil && pruned.ClusterKey == r.ClusterKey && pruned.Partitions == r.Partitions {
			return pruned.position, nil
		}
		return r.start(), err
	case r.salvaged || r.skipping:
		return r.start(), nil
	}
	return first(ctx, r.store)
}

// before reports whether every partition ends before its ID.
func (s *State) before(ids []txn.ID) bool {
	for p, e := range s.Ends {
		if e.Last >= ids[p] {
			return false
		}
	}
	return true
}
