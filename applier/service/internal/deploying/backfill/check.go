package backfill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Check returns an error if the program's indexes don't fit the tables. Call it at the start, with
// the deploy metadata that the start is about to store. A start may be repeated.
func (k *Keeper) Check(ctx context.Context, planned *registry.Record) error {
	k.removed = Removed(k.Program, planned)
	for _, ix := range k.indexes {
		ix.untried = !planned.Complete(ix.recorded)
	}
	k.fresh = slices.ContainsFunc(k.indexes, isUntried)
	for _, progress := range planned.Indexes {
		k.leftovers = k.leftovers || progress.Removed
	}
	if len(k.indexes)+len(k.removed) == 0 {
		return nil
	}
	return k.checkRemoved(ctx)
}

// Compare returns an error if a sample shows that the function of an index has changed. Call it at
// the end of the start, when the tables have the program's columns.
//
// If the same build has served before, the tables have changed instead. Compare then calls damaged.
func (k *Keeper) Compare(ctx context.Context, build string, damaged func()) error {
	if len(k.indexes)+len(k.removed) == 0 {
		k.state.setReady()
	}
	if len(k.indexes) == 0 {
		return nil
	}
	return k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) error {
		r, err := k.Metadata.Read(ctx, v)
		if err != nil {
			return err
		}

		err = k.compareAll(ctx, v, r)
		if _, differs := errors.AsType[*model.Stop](err); !differs || !slices.Contains(r.IndexBuilds, build) {
			return err
		}
		k.Logger.Error("an index" + changedByHand)
		damaged()
		return nil
	})
}

// changedByHand ends the message about an index that differs from what an unchanged build computes.
const changedByHand = " does not fit its rows, although this build has served before, so somebody has changed the tables: verify lists the rows"

func isUntried(ix *lookup) bool { return ix.untried }

// CheckBatch returns a *model.Stop if the instance must not write entries. Call it in the SQL
// transaction of each batch.
func (k *Keeper) CheckBatch(ctx context.Context, tx model.View) error {
	if k.state.isReady() || !slices.ContainsFunc(k.indexes, isUntried) {
		return nil
	}
	return k.Metadata.Inspect(ctx, tx, k.checkBuild)
}

// checkBuild returns a *model.Stop if another build has completed an index that this instance has
// waited for. That build may have been deployed to correct this one's function.
func (k *Keeper) checkBuild(r *registry.Record) error {
	for _, ix := range k.indexes {
		by := r.Progress(ix.recorded.Name).SealedBy
		if ix.untried && by != "" && by != k.build() {
			const text = "another build of the service has completed the index %s, perhaps with another function: if this one has the same, start it again"
			return &model.Stop{Text: fmt.Sprintf(text, ix), Outdated: true}
		}
	}
	return nil
}

// checkRemoved returns an error if the program lacks an index on which the serving release relies.
func (k *Keeper) checkRemoved(ctx context.Context) error {
	if len(k.removed) == 0 {
		return nil
	}
	if err := k.Fence.Refresh(ctx); err != nil {
		return err
	}
	refusal := k.Fence.Refusal()
	if refusal == nil {
		return nil
	}
	var all []error
	for _, had := range k.removed {
		all = append(all, Lacks(k.Program, had))
	}
	return errors.Join(append(all, refusal)...)
}

// Removed returns the indexes that the tables have, and a program has not.
func Removed(p *model.Program, r *registry.Record) []registry.Index {
	return slices.DeleteFunc(r.Guarded(), func(had registry.Index) bool {
		return slices.ContainsFunc(p.Indexes(), func(ix *model.Index) bool { return ix.Recorded() == had })
	})
}

// Lacks says why a program can't keep a removed index.
func Lacks(p *model.Program, had registry.Index) error {
	for _, ix := range p.Indexes() {
		if ix.Recorded().Name == had.Name {
			return fmt.Errorf("the index %s has changed: it was %q, and is now %q", had.Name, had.Shape, ix.Shape)
		}
	}
	return fmt.Errorf("the index %s is missing, and this program would leave it incomplete", had.Name)
}

// sampleSize is how many rows are compared at each end of a table, and how many entries.
const sampleSize = 200

// compareAll returns a *model.Stop if a sample shows that a complete index was made by another
// function.
func (k *Keeper) compareAll(ctx context.Context, v model.View, r *registry.Record) error {
	for _, ix := range k.indexes {
		if !r.Complete(ix.recorded) {
			continue
		}
		key, differs, err := ix.compareSample(ctx, v, r)
		if err != nil {
			return err
		}
		if differs {
			return ix.changed(key, registry.Rebuild(k.Version))
		}
	}
	return nil
}

// changed says that the function gives another entry for a row than the database has.
func (ix *lookup) changed(key, rebuild string) *model.Stop {
	const text = "the function of the index %s has changed: it gives another entry for the key %.100q than the database has. " +
		"Other instances and the log have the locks of the old function, so give the index a new name, and raise Options.Fence, which removes the old one. " +
		"If somebody has changed the tables by hand, undo that, or %s"
	return &model.Stop{Text: fmt.Sprintf(text, ix, key, rebuild)}
}

// compareSample looks for a row whose entry differs, in both directions.
func (ix *lookup) compareSample(ctx context.Context, v model.View, r *registry.Record) (key string, differs bool, err error) {
	key, differs, err = ix.compareRows(ctx, v)
	if err == nil && !differs && r.Progress(ix.recorded.Name).Swept {
		key, differs, err = ix.compareEntries(ctx, v)
	}
	return key, differs, err
}

// addTo returns a function that adds the entry of a row to a set.
func (ix *lookup) addTo(entries map[index.Stored]bool) func(key string, row row) {
	return func(key string, row row) {
		if e, _ := ix.Entry(key, row); e.Member() { // a row that fails is no member
			entries[index.Of(&e, key)] = true
		}
	}
}

// compareRows looks for a row without its entry, among the first and the last rows.
func (ix *lookup) compareRows(ctx context.Context, v model.View) (key string, differs bool, _ error) {
	wanted := map[index.Stored]bool{}
	for _, descending := range []bool{false, true} {
		_, _, err := eachRow(ctx, v, ix, sqltable.Page{Descending: descending, Limit: sampleSize}, ix.addTo(wanted))
		if err != nil {
			return "", false, err
		}
	}
	missing, err := missingEntries(ctx, v, wanted)
	if err != nil || len(missing) == 0 {
		return "", false, err
	}
	return slices.Min(missing), true, nil
}

// compareEntries looks for an entry that its row does not give, among those that follow a random hash.
func (ix *lookup) compareEntries(ctx context.Context, v model.View) (key string, differs bool, _ error) {
	entries, err := loadEntries(ctx, v, &index.Stored{Hash: rand.Uint64()}, sampleSize)
	if err == nil && len(entries) < sampleSize {
		entries, err = loadEntries(ctx, v, nil, 2*sampleSize)
	}
	if err != nil {
		return "", false, err
	}
	_, wrong, err := ix.verify(ctx, v, entries)
	if err != nil || len(wrong) == 0 {
		return "", false, err
	}
	return wrong[0].Key, true, nil
}
