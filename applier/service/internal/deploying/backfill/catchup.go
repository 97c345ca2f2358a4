package backfill

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// A step of catching up reads this many transactions and keys for an index. It reads more while the
// tables move faster than the fill.
const (
	stepWorkMin = 4096
	stepWorkMax = 1 << 17
)

// logWait is how long a step waits for the log, and batches for the step.
const logWait = 2 * time.Second

// seal completes the program's indexes, and removes those that it lacks. It fails if a row that has
// changed since the search is a duplicate.
func (k *Keeper) seal(ctx context.Context) error {
	unique := k.unchecked()
	if !k.fresh && len(k.removed)+len(unique) == 0 {
		return nil
	}
	err := k.catchUp(ctx, k.indexes, unique, func(ctx context.Context, tx model.View, r *registry.Record) error {
		for _, had := range k.removed {
			if slices.Contains(r.Guarded(), had) {
				r.Unseal(had)
				r.SetProgress(had.Name, registry.Progress{Removed: true})
			}
		}
		for _, ix := range k.indexes {
			if !r.Complete(ix.recorded) {
				r.Seal(ix.recorded)
				r.SetProgress(ix.recorded.Name, registry.Progress{SealedBy: k.build()})
			}
		}
		// A refusal here undoes the seal, so the serving release continues.
		if err := k.checkBuild(r); err != nil {
			return err
		}
		return k.compareAll(ctx, tx, r)
	})
	if err != nil {
		return err
	}
	for _, ix := range k.indexes {
		if ix.adopted {
			k.Logger.Info("an index is complete, and instances without it stop", "index", ix.String())
		}
	}
	for _, had := range k.removed {
		k.Logger.Info("an index is removed, and instances with it stop", "index", had.Name)
	}
	return nil
}

// catchUp writes the entries of the rows that have changed since the fills began. It calls reached, if not nil,
// within the step that gets all of them to the marks. It fails at a new duplicate in one of unique.
func (k *Keeper) catchUp(ctx context.Context, indexes, unique []*lookup, reached func(context.Context, model.View, *registry.Record) error) error {
	progress := k.newProgress()
	var before int64
	for limit := stepWorkMin; ; {
		if err := k.mayWork(); err != nil {
			return err
		}
		var behind int64
		err := k.edit(ctx, func(ctx context.Context, tx model.View, r *registry.Record) error {
			behind = 0
			for _, ix := range indexes {
				n, err := k.catchUpStep(ctx, tx, r, ix, limit, slices.Contains(unique, ix))
				if err != nil {
					return err
				}
				behind += n
			}
			if behind == 0 && reached != nil {
				return reached(ctx, tx, r)
			}
			return nil
		})
		if err != nil || behind == 0 {
			return err
		}
		if before > 0 && behind >= before {
			limit = min(2*limit, stepWorkMax)
		}
		before = behind
		progress.log("the fill of an index is catching up", "transactions_behind", behind)
	}
}

// catchUpStep takes one fill towards the marks, and returns how many transactions it still lacks.
func (k *Keeper) catchUpStep(ctx context.Context, tx model.View, r *registry.Record, ix *lookup, limit int, unique bool) (behind int64, _ error) {
	f, err := k.fillOf(ctx, tx, r, ix)
	if f == nil && unique {
		f = ix.searched
	}
	if err != nil || f == nil {
		return 0, err
	}
	if !f.Scanned {
		k.Logger.Info("a fill begins again, because a failover or an instance of an earlier release has erased its progress", "index", ix.String())
		return 0, errLater
	}
	marks, err := k.marks(ctx, tx)
	if err != nil {
		return 0, err
	}
	changed := changedRows{Keeper: k, table: ix.Table, keys: map[string]bool{}, room: limit}
	reading, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	for p, mark := range marks {
		if f.From[p], err = changed.addRange(reading, waltz.Partition(p), f.From[p], mark); err != nil {
			return 0, fmt.Errorf("read partition %d for the index %s: %w", p, ix, err)
		}
		behind += int64(mark - f.From[p])
	}
	if behind == 0 {
		if err := changed.addLetters(reading, f.Letters); err != nil {
			return 0, fmt.Errorf("read the dead letters for the index %s: %w", ix, err)
		}
		f.Letters = nil
	}
	var entries []index.Stored
	if err := eachRowOf(ctx, tx, ix, slices.Sorted(maps.Keys(changed.keys)), k.collect(ix, &entries)); err != nil {
		return 0, err
	}
	if err := index.Table(tx.Dialect).Put(ctx, tx.Conn(), cellsOf(entries)); err != nil {
		return 0, err
	}
	if unique {
		duplicate, err := ix.hasDuplicate(ctx, tx, entries)
		if err != nil {
			return 0, err
		}
		if duplicate { // the next attempt names it
			return 0, errLater
		}
	}
	return behind, k.noteLetters(ctx, tx, f)
}

// lettersMax is how many dead letters a fill can keep track of.
const lettersMax = 1000

// noteLetters adds the open dead letters to those of a fill. Nothing in the log says when they are
// applied.
func (k *Keeper) noteLetters(ctx context.Context, tx model.View, f *registry.Fill) error {
	open := 0
	err := viewstate.On(tx.Conn(), tx.Dialect).EachLetter(ctx, viewstate.Service(k.Service), func(l viewstate.Letter) {
		if l.Discarded {
			return
		}
		open++
		if open > lettersMax || slices.Contains(f.Letters[l.Partition], l.ID) {
			return
		}
		if f.Letters == nil {
			f.Letters = map[waltz.Partition][]waltz.ID{}
		}
		f.Letters[l.Partition] = append(f.Letters[l.Partition], l.ID)
	})
	if err == nil && open > lettersMax {
		err = lifecycle.Blocked{Reason: fmt.Errorf("an index can't be filled while the tables lack more than %d transactions, and they lack %d: retry or discard the dead letters", lettersMax, open)}
	}
	return err
}

// changedRows collects the keys that transactions name in one table.
type changedRows struct {
	*Keeper
	table *model.Table
	keys  map[string]bool
	room  int // for further transactions and keys
}

// addRange adds the transactions after one and up to another, as far as there is room. It returns
// the last one that it has read.
func (c *changedRows) addRange(ctx context.Context, p waltz.Partition, after, last waltz.ID) (waltz.ID, error) {
	if after >= last || c.room <= 0 {
		return min(after, last), nil
	}
	headers := c.Program.Writers(c.table)
	for b, err := range logscan.Batches(ctx, c.Log, waltz.SubscribeOptions{Partition: p, From: after + 1, Headers: headers}, last, 0) {
		if err != nil {
			return after, err
		}
		for _, t := range b.Transactions {
			if t.ID > last || c.room <= 0 {
				return min(t.ID-1, last), nil
			}
			if err := c.add(t); err != nil {
				return after, err
			}
		}
		after = min(b.HighWaterMark, last)
		if c.room <= 0 {
			break
		}
	}
	return after, nil
}

func (c *changedRows) addLetters(ctx context.Context, letters map[waltz.Partition][]waltz.ID) error {
	for p, ids := range letters {
		all, err := c.Log.Fetch(ctx, p, slices.Sorted(slices.Values(ids)))
		if err != nil {
			return err
		}
		for _, t := range all {
			if err := c.add(t); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *changedRows) changedBy(k *model.Kind) bool {
	return k != nil && slices.Contains(k.Subjects, &c.table.Subject)
}

func (c *changedRows) add(committed waltz.Committed) error {
	c.room--
	if !c.changedBy(c.Program.ByHeader[committed.Header]) {
		return nil
	}
	t, err := c.Understand(committed)
	if err != nil {
		return err
	}
	for i := range t.Writes {
		if w := &t.Writes[i]; w.Of == &c.table.Subject && !c.keys[w.Key] {
			c.keys[w.Key] = true
			c.room--
		}
	}
	return nil
}
