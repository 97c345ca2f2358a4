package captured

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

const (
	auditPolls = 16              // between two checks of a mirror
	auditMax   = 5 * time.Second // for one check
)

// auditor notices that somebody else has removed rows from a mirror. It reads a sample of keys in one snapshot
// with the version's position. If a key is gone at a later position, the log must have deleted it in between.
// That holds at any lag, and whichever instance has applied the batches.
type auditor struct {
	*writer
	layout tables.Layout
	mirror *decoder

	sample tables.Sample
	at     waltz.ID // the position of the sample
}

// audit checks the mirrors regularly, and marks the damaged ones, until ctx ends.
func (f *follower) audit(ctx context.Context) {
	var all []*auditor
	for _, m := range f.writer.mirrors {
		all = append(all, &auditor{writer: f.writer, layout: f.bound.Layout, mirror: m})
	}
	for {
		all = slices.DeleteFunc(all, func(a *auditor) bool {
			// A table that PostgreSQL rewrites looks empty to an older snapshot, so it takes two checks.
			if suspect := a.lostRows(ctx); !suspect || !a.lostRows(ctx) {
				return false
			}
			f.Logger.Error("somebody else has removed rows from a mirror: run waltz sink verify, and then waltz sink rebuild", "table", a.mirror.Name)
			return f.Monitor.BetweenBatches(ctx, func() error { return a.markDamaged(ctx) }) == nil
		})
		if retry.Sleep(ctx, auditPolls*f.poll) != nil {
			return
		}
	}
}

// lostRows reports whether it has proof of a loss. Otherwise it renews the sample, if it can. The runner
// reports the errors of the target and the log.
func (a *auditor) lostRows(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, auditMax)
	defer cancel()
	tx, err := sqltable.BeginSnapshot(ctx, a.store.registry.DB, a.store.dialect)
	if err != nil {
		return false
	}
	defer func() { _ = tx.Rollback() }() // it has only read
	all, err := a.store.readPositions(ctx, sqltable.Standard(tx))
	p := xslices.Find(all, func(p position) bool { return p.ID == a.version.ID })
	if err != nil || !a.version.exactAt(&p) || p.Ended || p.Standing {
		return false
	}
	next, gone, err := a.layout.Resample(ctx, sqltable.Standard(tx), a.mirror.changes.View, a.sample)
	if err == nil && len(gone) > 0 {
		err = schemaguard.Confirm(ctx, sqltable.Standard(tx), a.store.dialect)
	}
	if err != nil || tx.Rollback() != nil {
		return false
	}
	wentBack := p.Record < a.at // by a failover
	if len(gone) > 0 && !wentBack && !a.mayHaveDeleted(ctx, gone, p.Record) {
		return true
	}
	a.sample = next
	a.at = p.Record
	return false
}

// mayHaveDeleted reports whether the log from the sample up to last deletes all rows of gone, or can't be read.
func (a *auditor) mayHaveDeleted(ctx context.Context, gone tables.Sample, last waltz.ID) bool {
	if last == a.at {
		return false
	}
	var rows cells
	explain := func(c *capture.Change) error {
		switch {
		case c.Table != a.mirror.Table:
		case c.Op == capture.Truncate, c.Op == capture.Clear:
			clear(gone)
		case c.Op == capture.Delete:
			change, _, err := a.mirror.decode(c, &rows)
			if err != nil {
				return err
			}
			gone.Remove(&change)
		}
		if len(gone) == 0 {
			return errDone
		}
		return nil
	}
	header := a.reader.Name.Header(capture.KindCommit)
	read := a.at
	for r, err := range a.reader.Log.Read(ctx, capture.Partition, a.at+1, last) {
		if err != nil {
			return true
		}
		read++
		if r.Header != header {
			continue
		}
		commit, err := capture.ParseCommit(&r)
		if err != nil || a.reader.Changes(ctx, r.ID, &commit, new(capture.Decoder), explain) != nil {
			return true
		}
	}
	return read < last
}

// markDamaged stores the finding with the version, so that it lasts as long as the rows do.
func (a *auditor) markDamaged(ctx context.Context) error {
	s := a.store
	v, err := s.load(ctx, &a.version.position)
	if err != nil {
		return err
	}
	v.Damaged = xslices.AppendNew(v.Damaged, a.mirror.Name)
	_, err = s.exec(ctx, s.pool(), "UPDATE "+s.versions+" SET definition = ? WHERE version = ? AND "+string(s.reached(&v.position)), encode(v.definition), v.Version)
	return err
}
