package servicediff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// These limit the transactions between the marks of a partition, and the locks between all marks.
const distanceMax, locksMax = 10_000, 200_000

var errApart = errors.New("the services did not reach one position: let both catch up, and give --log if they take traffic")

// snapshot is one state of a service's database.
type snapshot struct {
	db      viewdb.DB
	service string
	name    string // for people
	tx      *sql.Tx
	marks   []driver.Row
}

func (s *snapshot) close() {
	if s.tx != nil {
		_ = s.tx.Rollback() // it has only read
	}
}

// renew replaces a snapshot. It fails unless the tables have exactly the transactions up to their marks.
func (c *comparison) renew(ctx context.Context, s *snapshot) (err error) {
	s.close()
	if s.tx, err = sqltable.BeginUntimedSnapshot(ctx, s.db.Pool, s.db.Dialect); err != nil {
		return err
	}
	s.marks, err = viewfit.Rows(ctx, viewstate.On(sqltable.Standard(s.tx), s.db.Dialect), viewstate.Service(s.service))

	limited, cancel := c.Limit(ctx)
	defer cancel()
	for i, fit := range viewfit.Check(limited, c.Log, s.marks) {
		if fit.Verdict.Unfit() || fit.Verdict == viewfit.Unknown && c.Log != nil {
			return fit.Err
		}
		if s.marks[i].HolesAhead > 0 { // Rows counts all open letters here
			return errors.New("its tables lack transactions that are dead letters: see waltz dead list, and retry or discard them first")
		}
	}
	return err
}

// confirm returns an error if a migration has emptied a table for one of the snapshots.
func (c *comparison) confirm(ctx context.Context) error {
	for _, s := range c.sides {
		if err := schemaguard.Confirm(ctx, sqltable.Standard(s.tx), s.db.Dialect); err != nil {
			return fmt.Errorf("service %s: %w", s.name, err)
		}
	}
	return nil
}

// align takes new snapshots, and finds the locks between them. After errApart, a later attempt may succeed.
func (c *comparison) align(ctx context.Context) error {
	// A snapshot that is ahead stays, so that a service with a steady lag can reach it.
	reached := func(own, other driver.Row) bool { return own.HighWaterMark >= other.HighWaterMark }
	before := c.sides
	for i, s := range before {
		if s.tx == nil || !slices.EqualFunc(s.marks, before[1-i].marks, reached) {
			if err := c.renew(ctx, &c.sides[i]); err != nil {
				return fmt.Errorf("service %s: %w", s.name, err)
			}
		}
	}
	if !slices.EqualFunc(c.sides[0].marks, c.sides[1].marks, func(a, b driver.Row) bool { return a.Partition == b.Partition }) {
		return errors.New("the databases have different partitions: compare two with the same log and the same set of partitions")
	}

	c.changed = map[uint64]bool{}
	c.between = map[waltz.Header]bool{}
	for i, a := range c.sides[0].marks {
		if err := c.addLocks(ctx, a, c.sides[1].marks[i]); err != nil {
			return err
		}
	}
	return nil
}

// addLocks adds the locks between two marks of a partition.
func (c *comparison) addLocks(ctx context.Context, a, b driver.Row) error {
	low := min(a.HighWaterMark, b.HighWaterMark)
	high := max(a.HighWaterMark, b.HighWaterMark)
	switch {
	case a.LogID != b.LogID, low == high && a.Stamp != b.Stamp && min(a.Stamp, b.Stamp) > 0:
		return errors.New("the databases follow different logs or histories: after a restore or a move, start both services first")
	case low == high:
		return nil
	case c.Log == nil, high-low > distanceMax:
		return errApart
	}

	ctx, cancel := c.Limit(ctx)
	defer cancel()
	for tx, err := range c.Log.Read(ctx, a.Partition, low+1, high) {
		if err != nil {
			return err
		}
		if len(c.changed) > locksMax || c.mayLackLocks(&tx) {
			return errApart
		}
		c.between[tx.Header] = true
		for _, hash := range tx.LockHashes() {
			c.changed[hash] = true
		}
	}
	return nil
}

// mayLackLocks reports whether a transaction may change shared rows without their locks, as an import does.
func (c *comparison) mayLackLocks(tx *waltz.Committed) bool {
	signed := func(s snapshot) bool { return tx.Took(waltz.LockName(txn.ServiceLock).Text(s.service)) }
	unmarked := func(t *Table) bool {
		return !t.followed && slices.Contains(t.kinds, tx.Header) && !tx.Took(waltz.LockName(txn.ChangesLock).Text(t.Name))
	}
	return !slices.ContainsFunc(c.sides[:], signed) && slices.ContainsFunc(c.Tables, unmarked)
}
