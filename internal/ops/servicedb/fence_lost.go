package servicedb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/copies"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// ReplaceLost stores substitutes for the records of the fence and of the horizon that the log has lost for good, and
// that have no copy. number is the Options.Fence of the serving release. Call it instead of [Fence.Read].
//
// Afterwards it repeats the current terms in a new record. So instances that still know the lost records
// agree with those that read the substitutes, even if number is wrong.
func (f *Fence) ReplaceLost(ctx context.Context, number int) error {
	v, err := f.furthest()
	if err != nil {
		return err
	}
	err = viewdb.With(v.Place.Address, func(db viewdb.DB) error {
		for _, m := range v.Marks {
			if err := f.replaceIn(ctx, db.State(), &v, m.Partition, number); err != nil {
				return fmt.Errorf("replace the lost records of partition %d: %w", m.Partition, err)
			}
		}
		return nil
	})
	if err == nil {
		err = f.Read(ctx)
	}
	for _, p := range f.Partitions {
		for had := len(p.History.Entries); err == nil && had > 0 && len(p.History.Entries) == had; {
			err = f.tryMove(ctx, p, *p.History.Current())
		}
	}
	return err
}

func (f *Fence) replaceIn(ctx context.Context, state viewstate.Store, v *Version, p waltz.Partition, number int) error {
	ctx, cancel := f.Limit(ctx)
	defer cancel()
	all, err := f.substitutes(ctx, state, v, p, number)
	if err != nil {
		return err
	}
	for _, c := range all {
		_, err := copies.In(state, v.Service, f.Log).Read(ctx, p, []waltz.ID{c.ID})
		if errors.Is(err, waltz.ErrTrimmed) {
			err = state.AddCopy(ctx, v.Service, p, c.String())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// substitutes returns one for each record. Those of the fence require every index that the tables keep. Those
// of the horizon are dated now, and keep every generation that the tables have, so no key expires early.
func (f *Fence) substitutes(ctx context.Context, state viewstate.Store, v *Version, p waltz.Partition, number int) (all []copies.Copy, _ error) {
	history := &fence.History{Service: v.Service}
	metadata, err1 := state.Metadata(ctx, v.Service)
	used, err2 := release.ReadUsage(metadata)
	fences, err3 := history.Further(ctx, state, p)
	horizons, err4 := horizon.Indexed(ctx, state, v.Service, p)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	if number < 0 || number > used.Fence {
		return nil, usage.Errorf("--replace-lost %d: the releases of version %d have had an Options.Fence from 0 to %d", number, v.Version, used.Fence)
	}
	features := used.Indexes
	now := time.Now().UTC()
	numbers := slices.Sorted(maps.Keys(horizons))
	for _, n := range numbers {
		r := horizon.Record{Service: v.Service, Number: n, First: numbers[0], At: now, FirstAt: now, Log: f.Log.LogID()}
		all = append(all, copies.Copy{Log: r.Log, ID: horizons[n], Header: horizon.Header, Key: horizon.Key(v.Service, n), Data: r.Data()})
		features = append(features, horizon.Feature)
	}
	slices.Sort(features)
	terms := fence.Terms{Number: number, Version: v.Version, Features: slices.Compact(features)}
	for _, id := range fences {
		tx := history.Next(terms, id)
		all = append(all, copies.Copy{Log: f.Log.LogID(), ID: id, Header: tx.Header, Key: tx.Key, Data: tx.Data})
		history.Entries = append(history.Entries, fence.Entry{ID: id})
	}
	return all, nil
}
