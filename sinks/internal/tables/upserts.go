package tables

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// effect is what the upserts of a batch do to a row, as far as materialized views can see.
type effect uint8

const (
	mayChange effect = iota
	creates
	keeps   // the row exists, and the columns that views read keep their values
	repeats // it is the row of a mirror, and all columns keep their values
)

// effects has the effects on the rows of a table, by their keys.
type effects map[string]effect

// backfillMin is the number of changes from which one of them is read, to see whether they leave the views alone.
const backfillMin = 500

// upsertEffects reads the rows that a batch upserts in tables whose rows can have many join
// partners. An upsert often repeats the stored values, and the views would then read all partners
// for nothing. It also reads those of a backfill.
func (b *Batch) upsertEffects(ctx context.Context, changes []rules.Change) (map[*rules.View]effects, error) {
	if len(b.views.Parents) == 0 && len(changes) < backfillMin || b.External { // a trigger may change columns that no rule changes
		return nil, nil
	}
	prepare := sync.OnceValue(func() error { return b.Store().PrepareReads(ctx, b.w) })
	load := func(v *rules.View, keys []Row, found func([]rules.Value, bool) error) error {
		if err := prepare(); err != nil {
			return err
		}
		return loaderOf(ctx, b.w)(v, keys, found)
	}
	all := map[*rules.View]effects{}
	for _, v := range b.Sink.Views {
		// No other partition may write the rows between this read and the batch's own write.
		if b.contended(v) || b.Spread(v) == rules.Split {
			continue
		}
		var err error
		read := columnSet(v, b.views.Reads[b.Table(v)])
		worthwhile := slices.Contains(b.views.Parents, b.Table(v))
		if middle := len(changes) / 2; !worthwhile && len(changes) >= backfillMin && v.Mirror() != nil {
			var sample effects
			sample, err = b.effectsIn(v, read, changes[middle:middle+1], load)
			worthwhile = slices.ContainsFunc(slices.Collect(maps.Values(sample)), func(e effect) bool { return e >= keeps })
		}
		if worthwhile && err == nil {
			all[v], err = b.effectsIn(v, read, changes, load)
		}
		if err != nil {
			return nil, fmt.Errorf("read the rows of table %s that the batch writes: %w", v.Table, err)
		}
	}
	return all, nil
}

// effectsIn returns the effects on one table. read has the columns that views read.
func (b *Batch) effectsIn(v *rules.View, read rules.ColumnSet, changes []rules.Change, load loader) (effects, error) {
	byKey := map[string][]*rules.Change{}
	for i := range changes {
		if c := &changes[i]; c.View == v {
			key := string(appendKey(b.Dialect, nil, v, c.Cells))
			byKey[key] = append(byKey[key], c)
		}
	}
	found := effects{}
	var keys []Row
	for key, all := range byKey {
		if onlyUpserted(all) {
			found[key] = creates
			keys = append(keys, Row{Cells: all[0].Cells})
		}
	}
	if len(keys) == 0 {
		return found, nil
	}
	slices.SortFunc(keys, func(x, y Row) int { return compareKeys(v, x.Cells, y.Cells) })
	err := load(v, keys, func(stored []rules.Value, own bool) error {
		key := string(appendKey(b.Dialect, nil, v, stored))
		if found[key] != creates { // it is not known which of the keys this row has
			clear(found)
			return nil
		}
		altered := func(columns rules.ColumnSet) bool {
			return slices.ContainsFunc(byKey[key], func(c *rules.Change) bool { return alters(c, stored, columns) })
		}
		switch {
		case altered(read):
			found[key] = mayChange
		case !own || v.Mirror() == nil || looseKey(v) || altered(v.Mirror().All()):
			found[key] = keeps
		default:
			found[key] = repeats
		}
		return nil
	})
	return found, err
}

// withoutRepeats returns the changes without those that are known to change nothing.
func (b *Batch) withoutRepeats(changes []rules.Change, known map[*rules.View]effects) []rules.Change {
	var key []byte
	repeated := func(c rules.Change) bool {
		key = appendKey(b.Dialect, key[:0], c.View, c.Cells)
		return known[c.View][string(key)] == repeats
	}
	if len(known) == 0 || !slices.ContainsFunc(changes, repeated) {
		return changes
	}
	return slices.DeleteFunc(slices.Clone(changes), repeated)
}

// onlyUpserted reports whether the changes of a row have an upsert, and otherwise at most updates.
func onlyUpserted(changes []*rules.Change) bool {
	upserted := false
	for _, c := range changes {
		if c.Err != nil || c.Op() == rules.Insert || c.Op() == rules.Delete {
			return false
		}
		upserted = upserted || c.Op() == rules.Upsert
	}
	return upserted
}

// alters reports whether a change may give one of some columns of a stored row another value.
func alters(c *rules.Change, stored []rules.Value, columns rules.ColumnSet) bool {
	for i := range c.View.Columns {
		role := c.View.Columns[i].Role
		if !c.Has.Contains(i) || !columns.Contains(i) || role == rules.RoleOnce {
			continue
		}
		if role == rules.RoleAdd || c.Cells[i] != stored[i] {
			return true
		}
	}
	return false
}

// columnSet returns those of some columns that are not in the key.
func columnSet(v *rules.View, names []string) (set rules.ColumnSet) {
	for _, name := range names {
		if i := v.Column(name); i >= v.Keys {
			set = set.With(i)
		}
	}
	return set
}
