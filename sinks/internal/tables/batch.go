package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Batch writes the changes of one partition in an applier's SQL transaction, in any kind of database.
type Batch struct {
	Layout
	Deleted func(key []rules.Value) // is called for each row of [Batch.DeleteWhere]; it may be nil

	w      writer
	views  *upkeep.Program // nil without materialized views
	dryRun *watcher        // nil except in [Batch.Try]
}

// InSQLite returns the batch of a transaction.
func (l Layout) InSQLite(tx sqlite.Tx, partition int32) Batch {
	return Batch{Layout: l, w: &sqliteWriter{writerBase{l, sqltable.Standard(tx), partition}}}
}

// InPostgreSQL returns the batch of a transaction.
func (l Layout) InPostgreSQL(tx *postgres.Tx, partition int32) Batch {
	return Batch{Layout: l, w: &postgresWriter{writerBase{l, postgresConn{tx}, partition}, tx.Queue}}
}

// InMySQL returns the batch of a transaction.
func (l Layout) InMySQL(tx *mysql.Tx, partition int32) Batch {
	return Batch{Layout: l, w: &mysqlWriter{writerBase{l, sqltable.Standard(tx), partition}, tx}}
}

// InTransaction returns a batch for mirrors, in a transaction that is not an applier's. It must have locked the marks.
func (l Layout) InTransaction(tx sqltable.Handle) Batch {
	base := writerBase{Layout: l, Conn: sqltable.Standard(tx)}
	switch l.Dialect {
	case sqldialect.PostgreSQL:
		return Batch{Layout: l, w: &postgresWriter{base, base.Exec}}
	case sqldialect.MySQL:
		return Batch{Layout: l, w: mysqlMirrorWriter{&mysqlWriter{writerBase: base}}}
	}
	return Batch{Layout: l, w: &sqliteWriter{base}}
}

// Apply writes changes, also to the materialized views. It may be called again for further ones.
func (b Batch) Apply(ctx context.Context, changes []rules.Change) (err error) {
	if len(changes) == 0 {
		return nil
	}
	b.views, err = b.program(ctx, b.w)
	if err != nil {
		return err
	}
	return b.applyInOrder(ctx, changes)
}

// Load is like Apply, but faster for changes of mirrors that mostly put new rows.
func (b Batch) Load(ctx context.Context, changes []rules.Change) error {
	if w, is := b.w.(*postgresWriter); is {
		b.w = postgresLoader{w}
	}
	return b.Apply(ctx, changes)
}

// Conn returns the transaction, for other statements.
func (b Batch) Conn() sqltable.Conn { return b.w }

// Unlimit lifts PostgreSQL's limits on the time of the transaction and of its statements.
func (b Batch) Unlimit(ctx context.Context) error {
	if b.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	return sqltable.ExecAll(ctx, b.Conn(), sqlviews.Untimed(b.Dialect)...)
}

// applyPiece applies changes that concern one row each.
func (b *Batch) applyPiece(ctx context.Context, changes []rules.Change) error {
	write := func() error {
		parts, err := b.parts(ctx, changes)
		for _, part := range parts {
			if err == nil {
				err = b.applyPart(ctx, part)
			}
		}
		return err
	}
	if b.views == nil {
		return write()
	}
	known, err := b.upsertEffects(ctx, changes)
	if err != nil {
		return err
	}
	changes = b.withoutRepeats(changes, known)
	work := b.viewWork(changes, known)
	if b.dryRun == nil {
		return b.Keeper.Apply(ctx, work, write)
	}
	work.Watch = b.dryRun.read
	work.Broken, err = b.Store().BrokenIn(ctx, work.Conn, b.views.Plan)
	if err != nil {
		return err
	}
	return work.Run(ctx, write)
}

func (b *Batch) applyPart(ctx context.Context, changes []rules.Change) error {
	begin := time.Now()
	all, err := Fold(b.Layout, changes, loaderOf(ctx, b.w))
	if b.Meter != nil {
		b.Meter.Fold.Add(int64(time.Since(begin)))
	}
	if err != nil {
		return err
	}
	for _, f := range slices.Backward(all) { // for foreign keys
		if len(f.Deletes) > 0 {
			if err := b.w.delete(ctx, f.View, f.Deletes); err != nil {
				return b.blame(f.View, changes, err)
			}
		}
	}
	for i := range all {
		ctx := sqltable.ExpectNew(ctx, b.Bulk && b.views == nil, all[i].changes, all[i].rows)
		if err := b.w.write(ctx, &all[i]); err != nil {
			return b.blame(all[i].View, changes, err)
		}
	}
	return nil
}

// Most changes concern one row, so a batch can fold them in any order of rows. Two do not: a
// truncate, and a change that takes values from another row. They divide a batch into pieces.

// truncatePage is the number of rows that a truncate deletes at a time.
const truncatePage = 5000

// applyInOrder writes the pieces one after the other.
func (b *Batch) applyInOrder(ctx context.Context, changes []rules.Change) error {
	from, cloned := 0, false
	for i := range changes {
		c := &changes[i]
		if c.Op() != rules.Truncate && c.From == nil {
			continue
		}
		if c.Err != nil {
			return c.Err
		}
		if err := b.flush(ctx, changes[from:i]); err != nil {
			return err
		}
		if c.Op() == rules.Truncate {
			if err := b.truncate(ctx, c, "", func(int) error { return nil }); err != nil {
				return err
			}
			from = i + 1
			continue
		}
		old, err := b.row(ctx, c.View, c.From)
		if err != nil {
			return err
		}
		if !cloned { // the caller may apply its changes again
			changes, cloned = slices.Clone(changes), true
		}
		changes[i] = c.Completed(old)
		from = i
	}
	return b.flush(ctx, changes[from:])
}

func (b *Batch) flush(ctx context.Context, changes []rules.Change) error {
	changes, err := b.withoutSuperseded(ctx, changes)
	if err != nil || len(changes) == 0 {
		return err
	}
	if b.dryRun == nil {
		return b.applyPiece(ctx, changes)
	}
	if err := b.dryRun.readTables(ctx, b.Layout, b.w, changes, false); err != nil {
		return err
	}
	if err := b.applyPiece(ctx, changes); err != nil {
		return err
	}
	return b.dryRun.readTables(ctx, b.Layout, b.w, changes, true)
}

// watched reports whether views or a dry run must see each row that a truncate deletes.
func (b *Batch) watched(v *rules.View) bool {
	if b.views == nil {
		return b.dryRun != nil
	}
	_, read := b.views.Reads[b.Table(v)]
	return read || b.External || b.dryRun != nil
}

// row returns the row with a key, or nil.
func (b *Batch) row(ctx context.Context, v *rules.View, key []rules.Value) (row []rules.Value, err error) {
	err = loaderOf(ctx, b.w)(v, []Row{{Cells: key}}, func(cells []rules.Value, _ bool) error {
		row = slices.Clone(cells)
		return nil
	})
	return row, err
}

var errTruncateOrder = errors.New("a truncate has no order with the changes in other partitions: use a log with one partition, or let the source send a delete for each row")

// DeleteWhere deletes the rows of a mirror that meet a condition. It calls progress now and then.
func (b Batch) DeleteWhere(ctx context.Context, m *rules.Mirror, where string, progress func(deleted int) error) (err error) {
	b.views, err = b.program(ctx, b.w)
	if err != nil {
		return err
	}
	c := m.Truncate()
	return b.truncate(ctx, &c, where, progress)
}

// truncate deletes the rows of a table that meet a condition, or all for "", in bounded memory.
func (b *Batch) truncate(ctx context.Context, c *rules.Change, where string, progress func(deleted int) error) error {
	v := c.View
	if b.Spread(v) != rules.Shared {
		return failure(c, rules.CodeData, "", errTruncateOrder)
	}
	if !b.watched(v) && where == "" {
		if err := b.w.Exec(ctx, "DELETE FROM "+b.Dialect.Quote(b.Table(v))); err != nil {
			return b.blame(v, []rules.Change{*c}, err)
		}
		return nil
	}
	keys := b.described(v)
	keys.Columns = keys.Columns[:v.Keys]
	page := sqltable.Page{Limit: truncatePage, Where: where}
	for deleted := 0; ; deleted += page.Limit {
		if err := progress(deleted); err != nil {
			return err
		}
		var deletes []rules.Change
		err := keys.LoadPage(ctx, b.w, page, func(key []rules.Value) error {
			deletes = append(deletes, c.Deletion(key))
			if b.Deleted != nil {
				b.Deleted(key)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("read the keys of table %s for a truncate: %w", v.Table, err)
		}
		if err := b.flush(ctx, deletes); err != nil || len(deletes) < page.Limit {
			return err
		}
		page.After = deletes[len(deletes)-1].Cells[:v.Keys]
	}
}
