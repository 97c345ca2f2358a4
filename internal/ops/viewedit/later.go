package viewedit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// laterMax limits the length of [Voiding.Later].
const laterMax = 20

// Later is a transaction that may depend on a [Voiding].
type Later struct {
	waltz.Committed
	Kind string // its name, or else its header
}

// findLater sets Later for some transactions of one partition, which must be in ascending order. It leaves out the
// later ones that are void, or are about to be.
func findLater(ctx context.Context, log *waltz.Client, all []*Voiding, records void.Set) error {
	byLock, err := indexByLock(ctx, log, all)
	if err != nil || len(byLock) == 0 {
		return err
	}
	p := all[0].Partition
	end, err := log.HighWaterMark(ctx, p)
	if err != nil {
		return err
	}
	retention, err := log.Retention(ctx)
	if err != nil {
		return err
	}
	names := concern.KindNames(ctx, log)

	for _, part := range retention.Holes.Outside(hole.Of(p, all[0].ID+1, end)) {
		for c, err := range log.Read(ctx, p, part.First, part.Last) {
			if err != nil {
				return err
			}
			if records.Has(&c) || slices.ContainsFunc(all, func(v *Voiding) bool { return v.ID == c.ID }) {
				continue
			}

			var sharing []*Voiding
			for _, lock := range c.LockHashes() {
				for _, v := range byLock[lock] {
					sharing = xslices.AppendNew(sharing, v)
				}
			}
			for _, v := range sharing {
				v.addLater(&c, names)
			}
		}
	}
	return nil
}

// indexByLock returns the transactions that have taken each of the application's locks.
func indexByLock(ctx context.Context, log *waltz.Client, all []*Voiding) (map[uint64][]*Voiding, error) {
	var services []string
	catalog, err := contract.Load(ctx, log)
	if err == nil {
		services = xslices.Map(catalog.Services, func(s *contract.Service) string { return s.Name })
	} else if !errors.Is(err, errors.ErrUnsupported) { // without the names, the list is only longer
		return nil, err
	}

	byLock := map[uint64][]*Voiding{}
	for _, v := range all {
		for _, lock := range concern.Locks(&v.Committed, services) {
			byLock[lock] = append(byLock[lock], v)
		}
	}
	return byLock, nil
}

func (v *Voiding) addLater(c *waltz.Committed, names map[waltz.Header]string) {
	if c.ID < v.ID {
		return
	}
	v.LaterCount++
	if len(v.Later) < laterMax {
		v.Later = append(v.Later, Later{c.Clone(), cmp.Or(names[c.Header], fmt.Sprint(c.Header))})
	}
}
