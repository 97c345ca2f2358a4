package captured

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

// The values of the column seeded, once a version is seeded.
const (
	stageApplying = 1                     // batches write all mirrors
	stageStanding = 2                     // batches skip the kept mirrors
	stageBehind   = viewstate.StageBehind // and have skipped a change
)

// stageIs returns the condition that a version is seeded, and that its kept mirrors stand still or don't.
func stageIs(standing bool) string {
	if standing {
		return fmt.Sprint("seeded >= ", stageStanding)
	}
	return fmt.Sprint("seeded = ", stageApplying)
}

// keep makes the inherited mirrors use the tables of the parent that have the same columns. A table with a further
// column is not kept, because the values of that column must leave the target.
func (v *version) keep(parent *version) {
	for i := range v.Mirrors {
		m := &v.Mirrors[i]
		if old := parent.mirrorOf(m.Table); m.Inherited && old.Name == m.Name && slices.Equal(old.Columns, m.Columns) {
			m.KeptFrom = cmp.Or(old.KeptFrom, parent.Version)
			v.StepsFrom = cmp.Or(parent.StepsFrom, parent.Version)
			v.Format = formatKept
		}
	}
}

// reasonRefusedRows is the reason for a version that keeps nothing. Its views never meet a mixed state, and its
// applier reports a record that can't be applied.
const reasonRefusedRows = "the kept tables can't be brought up to date"

// refusesRows reports whether the values of rows are the cause of an error.
func (s *Store) refusesRows(err error) bool {
	_, wrong := errors.AsType[dataError](err)
	fault, known := sqldb.Fault(s.dialect, err)
	return wrong || known && fault.Class == driver.ClassData
}

// kept returns what the version keeps of earlier ones.
func (d *definition) kept() viewstate.Kept {
	k := viewstate.Kept{Steps: d.StepsFrom, Tables: map[string]int{}}
	for _, m := range d.Mirrors {
		if m.KeptFrom != 0 {
			k.Tables[m.Name] = m.KeptFrom
		}
	}
	return k
}

// appliedAt returns the ID above which the mirror needs the log, when its version is at a position.
func (m *mirror) appliedAt(p *position) waltz.ID {
	if p.Standing && m.KeptFrom != 0 {
		return m.After
	}
	return max(m.After, p.Record)
}

// appliedAt returns the ID above which the version needs the log at a position.
func (d *definition) appliedAt(p *position) waltz.ID {
	id := p.Record
	for i := range d.Mirrors {
		id = min(id, d.Mirrors[i].appliedAt(p))
	}
	return id
}

// postpone leaves a change of a kept mirror to the publication.
func (b *batch) postpone(ctx context.Context, c *capture.Change) error {
	if b.postponed || c.Op == capture.Copied {
		return nil
	}
	b.postponed = true
	return b.store.setStage(ctx, b.tx.Conn(), b.version.Version, stageBehind)
}

func (s *Store) setStage(ctx context.Context, c sqltable.Conn, version, stage int) error {
	_, err := s.exec(ctx, c, "UPDATE "+s.positions+" SET seeded = ? WHERE version = ?", stage, version)
	return err
}

// withCatchUp applies the changes that the kept mirrors lack, and calls publish in the same transaction.
func (f *follower) withCatchUp(ctx context.Context, publish func(sqltable.Conn) error) error {
	broken := upkeep.Broken{}
	for {
		err := f.store.registry.Transaction(ctx, func(tx *sql.Tx) error {
			if err := f.catchUp(ctx, tx, broken); err != nil {
				return err
			}
			return f.awaitReaders(ctx, sqltable.Standard(tx), publish)
		})
		if !broken.Add(err) {
			return err
		}
	}
}

// patiencePolls is how long a finished catch-up waits for readers. Meanwhile no other sink can change its views.
const patiencePolls = 120

// awaitReaders calls publish until no reader is in its way, for at most some time.
func (f *follower) awaitReaders(ctx context.Context, tx sqltable.Conn, publish func(sqltable.Conn) error) error {
	end := time.Now().Add(patiencePolls * f.poll)
	if err := tx.Exec(ctx, "SAVEPOINT caught_up"); err != nil {
		return err
	}
	for {
		err := publish(tx)
		if !errors.Is(err, sqlviews.ErrInUse) || time.Now().After(end) {
			return err
		}
		if err := tx.Exec(ctx, "ROLLBACK TO SAVEPOINT caught_up"); err != nil {
			return err
		}
		if err := retry.Sleep(ctx, readersPolls*f.poll); err != nil {
			return err
		}
	}
}

// catchUp brings the kept mirrors to the position of the version. It takes the locks of a batch.
func (f *follower) catchUp(ctx context.Context, tx *sql.Tx, broken upkeep.Broken) error {
	s, v, c := f.store, f.version, sqltable.Standard(tx)
	if err := viewstate.On(c, s.dialect).LockMarks(ctx, viewstate.View{Name: s.sink, Version: v.Version}); err != nil {
		return err
	}
	if _, err := s.exec(ctx, c, "UPDATE "+s.positions+" SET ended = ended WHERE version = ?", v.Version); err != nil {
		return err
	}
	all, err := s.readPositions(ctx, c)
	p := xslices.Find(all, func(p position) bool { return p.ID == v.ID })
	if err != nil || p.Ended || !p.Standing || !v.exactAt(&p) {
		return cmp.Or(err, errChanged)
	}
	if reason, err := changedFunction(ctx, c, f.bound.Functions); reason != "" { // the follower ends the version
		return cmp.Or(err, errChanged)
	}
	if err := s.setStage(ctx, c, v.Version, stageApplying); err != nil || !p.Behind {
		return err
	}
	l := f.bound.Layout
	l.Keeper = new(upkeep.Keeper) // after a rollback, no batch may store the failures that were found here
	b := &batch{writer: new(*f.writer), tx: l.InTransaction(tx)}
	b.standing = false
	b.mirrors = maps.Clone(b.mirrors)
	maps.DeleteFunc(b.mirrors, func(_ int64, m *decoder) bool { return m.KeptFrom == 0 })
	if err := l.Store().Mark(ctx, c, broken); err != nil {
		return err
	}
	restore, err := l.Store().KeepSettings(ctx, c)
	if err != nil {
		return err
	}
	if err := b.replay(ctx, v.appliedAt(&p)+1, p.Record); err != nil {
		return err
	}
	return restore()
}

// replay applies the commits in a range of the log.
func (b *batch) replay(ctx context.Context, first, last waltz.ID) error {
	defer b.progress("")
	p := parserOf(b.reader.Name)
	var changes capture.Decoder
	for c, err := range b.reader.Log.Read(ctx, capture.Partition, first, last) {
		if err != nil {
			return fmt.Errorf("read the changes of the kept tables: %w", err)
		}
		if err := b.working(ctx, fmt.Sprintf("%d records of the log are left", last-first)); err != nil {
			return err
		}
		first++
		if c.Header != p.commit {
			continue
		}
		r, err := p.parse(c)
		if err == nil {
			err = b.commit(ctx, &r, &changes)
		}
		if err != nil {
			return err
		}
	}
	if first <= last {
		return fmt.Errorf("the log lacks transaction %d", first)
	}
	return b.flush(ctx)
}
