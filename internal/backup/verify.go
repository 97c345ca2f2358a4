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
	// The head is read first: a writer only adds objects after what it says.
	head, err := get(ctx, s, headName)
	if isMissing(err) {
		err = withoutHead(ctx, s, err)
	}
	headDamage, damaged := errors.AsType[*DamageError](err)
	if err != nil && !damaged {
		return Report{}, err
	}
	var total int64
	if !damaged {
		total = head.Number
	}
	for o, err := range objects(ctx, s, 0, math.MaxInt64) {
		if isMissing(err) && v.Objects >= max(total, 1) {
			break
		}
		if err := v.next(o, err); err != nil {
			return Report{}, err
		}
		if v.Objects == total && v.chained {
			end := Reader{position{*head.State, total, head.Previous}, s}
			headDamage = end.checkEnd(&v.at)
			if len(v.Damage) == 0 {
				v.Intact = v.at.State
			}
		}
		if progress != nil {
			progress(v.Objects, total)
		}
	}
	if headDamage != nil {
		v.Damage = append(v.Damage, headDamage)
	}
	return v.Report, nil
}

type verifier struct {
	Report
	store   Store
	at      position
	chained bool // at is the position before the next object
}

// next takes the next object, or the error of its read. After damage, objects are checked by themselves,
// until one has a state from which the chain can go on.
func (v *verifier) next(o *object, err error) error {
	v.Objects++
	switch {
	case err != nil:
	case v.chained:
		err = v.at.advance(v.store, o)
	case o.State != nil:
		v.at, v.chained = after(o), true
	}
	if d, ok := errors.AsType[*DamageError](err); ok {
		v.Damage, v.chained = append(v.Damage, d), false
		return nil
	}
	if len(v.Damage) == 0 {
		v.Intact = v.at.State
	}
	return err
}
