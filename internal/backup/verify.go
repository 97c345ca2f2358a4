package backup

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// Report is what [Verify] has found.
type Report struct {
	// Intact describes what can be restored: each partition up to its first lost record. It has no
	// partitions if nothing says which log the backup is of.
	Intact  State
	Objects int64 // number of small objects that were looked for
	Packs   int64 // number of packs that were read
	// Needs is the earlier backup that has the beginning of the log, or nil. It was not verified.
	Needs  *metadata.EarlierArchive
	Damage []*DamageError // packs by partition, then small objects in order, and the head last
}

// Verify reads all that a restore needs, and checks every record: the packs, and the small objects
// after the last checkpoint. It continues after damage, and reports all of it. A lost small object
// whose records are in packs is not damage.
//
// Its error can be [ErrNoBackup] or [ErrNewerFormat], or that of the store. progress may be nil. It
// counts packs and small objects, and its total grows as they are found.
func Verify(ctx context.Context, s Store, progress func(objects, total int64)) (Report, error) {
	return VerifyEach(ctx, s, progress, nil)
}

// VerifyEach is like [Verify], and passes the sound records to visit, unless that is nil. visit is called
// concurrently, may get a record twice, and must not keep the frame.
func VerifyEach(ctx context.Context, s Store, progress func(objects, total int64), visit func(context.Context, record.Frame)) (Report, error) {
	v := &verifier{walker: walker{store: archive.Tolerant(s)}, progress: progress, visit: visit}
	r, err := v.run(ctx)
	if err != nil {
		return Report{}, err
	}
	report := Report{Intact: r.State, Objects: v.objects, Packs: v.packs, Needs: r.Needs(), Damage: v.damage}
	if len(v.damage) == 0 {
		report.Intact.Bytes += v.filledBytes
	}
	return report, nil
}

// OpenIntact reads a whole backup, and opens each partition up to its first lost record. It needs no
// head. It also returns the first damage, or nil if there is none.
func OpenIntact(ctx context.Context, s Store) (*Reader, *DamageError, error) {
	v := &verifier{walker: walker{store: s}}
	switch r, err := v.run(ctx); {
	case err != nil:
		return nil, nil, err
	case len(v.damage) == 0:
		return r, nil, nil
	case r.Partitions == 0:
		return nil, nil, errors.New(v.damage[0].Error() + ", and no other object says which log the backup is of")
	default:
		return r, v.damage[0], nil
	}
}

// gapMax is how many missing objects in a row end a backup that has no head.
const gapMax = 64

type verifier struct {
	walker
	progress func(objects, total int64)
	visit    func(context.Context, record.Frame)
	head     *position // nil if it is damaged
	base     *checkpoint
	from     int64    // the first small object that is checked
	intact   position // before the first damage in the chain
	broken   bool     // the chain has damage
	foreign  bool     // some of it is an object that does not belong there

	mu          sync.Mutex // while the packs are checked
	objects     int64
	packs       int64
	filledBytes int64 // of the packs before the chain
	damage      []*DamageError
}

// run returns a reader of what is intact.
func (v *verifier) run(ctx context.Context) (*Reader, error) {
	headDamage, err := v.open(ctx)
	if err != nil {
		return nil, err
	}
	if err := v.checkPacks(ctx); err != nil {
		return nil, err
	}
	packDamage := len(v.damage)
	mismatch, err := v.checkChain(ctx)
	if err != nil {
		return nil, err
	}
	r := &Reader{chainEnd: chainEnd{v.intact, v.base}, store: v.store}
	if v.broken && !v.foreign && mismatch == nil {
		switch covered, err := v.openCovered(ctx); {
		case err != nil:
			return nil, err
		case covered != nil:
			r = covered
			v.damage = v.damage[:packDamage]
		}
	}
	lossy := len(v.damage) > 0
	if mismatch != nil {
		headDamage = mismatch
	}
	if headDamage != nil {
		v.damage = append(v.damage, headDamage)
	}
	if lossy {
		return v.salvage(ctx, mismatch != nil)
	}
	return r, nil
}

// open reads the head, and finds the position from which small objects are needed.
func (v *verifier) open(ctx context.Context) (headDamage *DamageError, err error) {
	head, err := getHead(ctx, v.store) // first, since a writer adds only after what it says
	if headDamage = asDamage(err); err != nil && headDamage == nil {
		return nil, err
	}
	var known int64
	if headDamage == nil {
		v.head = new(named(head))
		known = head.Checkpoints
	}
	if v.base, known, err = lastCheckpoint(ctx, v.store, known); err != nil {
		return nil, err
	}
	switch {
	case v.base != nil:
		v.at = v.base.position
	case v.head != nil && v.head.Packs:
		v.at = v.head.start()
	}
	v.at.checkpoints = known
	v.chained = v.at.objects > 0
	v.from = v.at.objects
	v.intact = v.at
	return headDamage, nil
}

// checkPacks reads all packs.
func (v *verifier) checkPacks(ctx context.Context) error {
	if !v.at.Packs {
		return nil
	}
	a := archive.New(v.store, v.at.ClusterKey)
	first := (&chainEnd{v.at, v.base}).ownFirst()
	chainFirst := v.at.chainFirst()
	holes := v.at.Holes
	if v.head != nil {
		holes = holes.With(v.head.Holes...)
	}
	err := eachPartition(ctx, v.at.Partitions, packReadsMax, func(ctx context.Context, p txn.Partition) error {
		for k, err := range packsOf(ctx, a, holes, p, first[p], v.at.Ends[p].Last) {
			if err == nil {
				err = fromArchive(a.Scan(ctx, k, func(f record.Frame) { v.show(ctx, f) }), k.Last)
			}
			if err != nil && asDamage(err) == nil {
				return err
			}
			v.countPack(k, k.First < chainFirst[p], asDamage(err))
		}
		return nil
	})
	slices.SortStableFunc(v.damage, func(a, b *DamageError) int { return int(a.Range.Partition - b.Range.Partition) })
	return err
}

func (v *verifier) show(ctx context.Context, f record.Frame) {
	if v.visit != nil {
		v.visit(ctx, f)
	}
}

func (v *verifier) countPack(k archive.Pack, filled bool, d *DamageError) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if d != nil {
		v.damage = append(v.damage, d)
	}
	if filled {
		v.filledBytes += k.Bytes
	}
	if k.Bytes > 0 {
		v.packs++
	}
	v.report()
}

// known returns the number of objects that the head knows.
func (v *verifier) known() int64 {
	if v.head == nil {
		return 0
	}
	return v.head.objects
}

func (v *verifier) report() {
	if v.progress != nil {
		v.progress(v.packs+v.objects, v.packs+max(0, v.known()-v.from))
	}
}

// checkChain reads the small objects. It returns the head's damage if that does not fit them.
func (v *verifier) checkChain(ctx context.Context) (mismatch *DamageError, err error) {
	gapEnds := gapMax
	if v.head != nil {
		gapEnds = 2
	}
	var gap []error // missing objects, which are damage only if another one follows
	for o, err := range objects(ctx, v.store, v.from, math.MaxInt64) {
		if isMissing(err) && v.from+v.objects >= max(v.known(), 1) {
			if gap = append(gap, err); len(gap) == gapEnds {
				break
			}
			continue
		}
		for ; len(gap) > 0; gap = gap[1:] {
			// A writer may have made it since.
			late, err := get(ctx, v.store, objectName(v.from+v.objects))
			if err := v.check(ctx, late, err); err != nil {
				return nil, err
			}
		}
		if err := v.check(ctx, o, err); err != nil {
			return nil, err
		}
		if v.from+v.objects == v.known() {
			mismatch = v.checkEnd(v.head)
		}
		if !v.broken {
			checkpoints := v.intact.checkpoints
			v.intact = v.at
			v.intact.checkpoints = checkpoints
		}
		v.report()
	}
	if v.objects == 0 && v.from == v.known() { // an idle backup has its latest recovery point only there
		mismatch = v.checkEnd(v.head)
		v.intact = v.at
	}
	return mismatch, nil
}

// check takes the next object, or the error of its read. It returns errors other than damage.
func (v *verifier) check(ctx context.Context, o *object, err error) error {
	v.objects++
	if err != nil {
		v.skip()
	} else if err = v.next(o); err != nil {
		v.foreign = true
	} else {
		for _, f := range o.frames {
			v.show(ctx, f.bytes)
		}
	}
	if d := asDamage(err); d != nil {
		v.damage = append(v.damage, d)
		v.broken = true
		return nil
	}
	return err
}

// openCovered opens the backup if packs have all records of its lost objects. Otherwise it returns nil.
func (v *verifier) openCovered(ctx context.Context) (*Reader, error) {
	r, err := Open(ctx, v.store)
	if err == nil && !r.Packs {
		return nil, nil
	}
	if err == nil {
		from := r.chainFirst()
		if r.base != nil {
			from = Next(r.base.Last())
		}
		err = r.Read(ctx, ReadOptions{From: from}, func(f record.Frame, _ record.Span) error {
			v.show(ctx, f)
			return nil
		})
	}
	if asDamage(err) != nil {
		return nil, nil //nolint:nilerr // the report has the damage already
	}
	return r, err
}
