package backup

import (
	"context"
	"errors"
	"math"
)

// Report is what [Verify] has found.
type Report struct {
	// Intact describes the part of the backup before the first damage: all of it, if there is none.
	// Without object 0, it has no partitions.
	Intact  State
	Objects int64          // number of objects that were looked for
	Damage  []*DamageError // in the order of the objects, and the head last
}

// Verify reads a whole backup, and checks every object and record. It goes on after damage, and reports
// all of it. Its error can be [ErrNoBackup] or [ErrNewerFormat], or that of the store. progress may be
// nil. Its total is 0 if the head is damaged.
func Verify(ctx context.Context, s Store, progress func(objects, total int64)) (Report, error) {
	v := verifier{store: s}
	if err := v.run(ctx, progress); err != nil {
		return Report{}, err
	}
	return Report{Intact: v.intact.State, Objects: v.objects, Damage: v.damage}, nil
}

// gapMax is how many missing objects in a row end a backup that has no head.
const gapMax = 64

type verifier struct {
	store   Store
	objects int64
	damage  []*DamageError
	intact  position // before the first damage
	at      position
	chained bool // at is the position before the next object
}

func (v *verifier) run(ctx context.Context, progress func(objects, total int64)) error {
	head, err := get(ctx, v.store, headName) // first, since a writer adds only after what it says
	if isMissing(err) {
		err = withoutHead(ctx, v.store, err)
	}
	headDamage, headless := errors.AsType[*DamageError](err)
	if err != nil && !headless {
		return err
	}
	var total int64
	if !headless {
		total = head.Number
	}
	var gap []error // missing objects, which are damage only if another one follows
	for o, err := range objects(ctx, v.store, 0, math.MaxInt64) {
		if isMissing(err) && v.objects >= max(total, 1) {
			if gap = append(gap, err); !headless || len(gap) == gapMax {
				break
			}
			continue
		}
		for ; len(gap) > 0; gap = gap[1:] {
			_ = v.next(nil, gap[0]) // it returns no damage
		}
		if err := v.next(o, err); err != nil {
			return err
		}
		if v.objects == total && v.chained {
			end := Reader{position{*head.State, total, head.Previous}, v.store}
			headDamage = end.checkEnd(&v.at)
		}
		if len(v.damage) == 0 {
			v.intact = v.at
		}
		if progress != nil {
			progress(v.objects, total)
		}
	}
	if headDamage != nil {
		v.damage = append(v.damage, headDamage)
	}
	return nil
}

// next takes the next object, or the error of its read. After damage, objects are checked by themselves,
// until one has a state from which the chain can go on.
func (v *verifier) next(o *object, err error) error {
	v.objects++
	switch {
	case err != nil:
	case v.chained:
		err = v.at.advance(v.store, o)
	case o.State != nil:
		v.at, v.chained = after(o), true
	}
	if d, ok := errors.AsType[*DamageError](err); ok {
		v.damage, v.chained = append(v.damage, d), false
		return nil
	}
	return err
}
