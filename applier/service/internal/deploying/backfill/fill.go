package backfill

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/applying/index"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/base/pace"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// A step of the scan has as many rows as take about stepTime. Batches wait that long.
const (
	stepTime    = 50 * time.Millisecond
	stepRowsMin = 128
	stepRowsMax = 8192
)

// fill scans the table of an index that is not complete, and catches up once.
func (k *Keeper) fill(ctx context.Context, ix *lookup) error {
	r, err := k.record(ctx)
	if err != nil || r.Complete(ix.recorded) {
		return err
	}
	k.fresh = true
	if !ix.adopted {
		if err := k.adopt(ctx, ix); err != nil {
			return err
		}
	}
	if err := k.scan(ctx, ix); err != nil {
		return err
	}
	return k.catchUp(ctx, []*lookup{ix}, nil, nil)
}

// adopt resumes the fill of this build. That of another build may have used another function, so it
// begins again.
func (k *Keeper) adopt(ctx context.Context, ix *lookup) error {
	if err := k.mayWork(); err != nil {
		return err
	}
	var rows int64
	err := k.edit(ctx, func(_ context.Context, _ model.View, r *registry.Record) error {
		if f := r.Progress(ix.recorded.Name).Fill; f != nil && f.Build != k.buildOf(ix) {
			r.SetProgress(ix.recorded.Name, registry.Progress{})
		} else if f != nil {
			rows = f.Rows
		}
		return nil
	})
	if err != nil {
		return err
	}
	ix.adopted = true
	k.Logger.Info("filling an index, while other instances continue", "index", ix.String(), "rows_done", rows)
	return nil
}

func (k *Keeper) buildOf(ix *lookup) string { return k.build() + " " + ix.recorded.Feature }

// fillOf returns the fill of an index within a step, and begins one if there is none. It returns nil
// if the index is complete.
func (k *Keeper) fillOf(ctx context.Context, tx model.View, r *registry.Record, ix *lookup) (*registry.Fill, error) {
	if r.Complete(ix.recorded) {
		return nil, nil
	}
	if f := r.Progress(ix.recorded.Name).Fill; f != nil {
		if f.Build != k.buildOf(ix) {
			return nil, lifecycle.Blocked{Reason: fmt.Errorf("another build of the service fills the index %s: if that no longer runs, start this instance again", ix)}
		}
		return f, nil
	}
	marks, err := k.marks(ctx, tx)
	if err != nil {
		return nil, err
	}
	f := &registry.Fill{Build: k.buildOf(ix), From: marks}
	r.SetProgress(ix.recorded.Name, registry.Progress{Fill: f})
	return f, k.noteLetters(ctx, tx, f)
}

// scan writes the entries of all rows. Batches get at least half of the time.
func (k *Keeper) scan(ctx context.Context, ix *lookup) error {
	progress := k.newProgress()
	size := pace.Pace{Target: stepTime, Min: stepRowsMin, Max: stepRowsMax}
	for {
		if err := k.mayWork(); err != nil {
			return err
		}
		var f *registry.Fill
		var began time.Time
		err := k.edit(ctx, func(ctx context.Context, tx model.View, r *registry.Record) (err error) {
			began = time.Now()
			if f, err = k.fillOf(ctx, tx, r, ix); err != nil || f == nil || f.Scanned {
				return err
			}
			return k.scanStep(ctx, tx, ix, f, size.Rows())
		})
		if err != nil || f == nil || f.Scanned {
			return err
		}
		took := time.Since(began)
		k.state.work(fmt.Errorf("the index %s is being filled: %d rows are done", ix, f.Rows))
		progress.log("still filling an index", "index", ix.String(), "rows_done", f.Rows)
		size.Took(took)
		if err := retry.Sleep(ctx, took); err != nil {
			return err
		}
	}
}

func (k *Keeper) scanStep(ctx context.Context, tx model.View, ix *lookup, f *registry.Fill, limit int) error {
	page := sqltable.Page{Limit: limit}
	if f.Rows > 0 {
		page.After = ix.Table.Rows.Cells(nil, string(f.After), rowtype.Missing)
	}
	var entries []index.Stored
	n, last, err := eachRow(ctx, tx, ix, page, k.collect(ix, &entries))
	if err != nil {
		return err
	}
	f.Rows += int64(n)
	f.After = []byte(last)
	f.Scanned = n < limit
	return index.Table(tx.Dialect).Put(ctx, tx.Conn(), cellsOf(entries))
}

// failuresMax is how many rows are named for which the function of an index fails.
const failuresMax = 100

// nameFailures reads the tables of the new indexes that had no fill, as in a new version. Batches
// don't name the rows for which a function fails.
func (k *Keeper) nameFailures(ctx context.Context) error {
	for _, ix := range k.indexes {
		if ix.adopted || ix.named || k.Fence.Has(ix.recorded.Feature) {
			continue
		}
		k.state.work(fmt.Errorf("the index %s is being checked", ix))
		if err := k.tryRows(ctx, ix); err != nil {
			return err
		}
		ix.named = true
	}
	return nil
}

func (k *Keeper) tryRows(ctx context.Context, ix *lookup) error {
	progress := k.newProgress()
	page := sqltable.Page{Limit: walkPage}
	for done := 0; ix.failures < failuresMax; done += page.Limit {
		var n int
		var last string
		err := k.Tables.AnySnapshot(ctx, func(ctx context.Context, v model.View) (err error) {
			n, last, err = eachRow(ctx, v, ix, page, k.collect(ix, new([]index.Stored)))
			return err
		})
		if err != nil || n < page.Limit {
			return err
		}
		page.After = ix.Table.Rows.Cells(nil, last, rowtype.Missing)
		progress.log("still checking the rows of an index", "index", ix.String(), "rows_done", done+n)
	}
	return nil
}

// collect returns a function that appends the entry of a row, if it has one.
func (k *Keeper) collect(ix *lookup, to *[]index.Stored) func(string, row) {
	return func(key string, row row) {
		e, err := ix.Entry(key, row)
		if e.Member() {
			*to = append(*to, index.Of(&e, key))
		}
		if err != nil && ix.failures < failuresMax {
			ix.failures++
			const text = "the index %s lacks rows, because its function fails for them: change or delete the rows that the instance has logged, or correct the function"
			k.Logger.Raise("index "+ix.String(), fmt.Sprintf(text, ix))
			k.Logger.Error("a row is not in an index, because the function fails for it", "index", ix.String(), "key", key, "error", err)
		}
	}
}
