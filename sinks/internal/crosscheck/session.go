// Package crosscheck compares the mirrors and views of a captured sink with their source, while both are written.
//
// A [Session] has a snapshot of each database, at one position of the source:
//
//  1. It waits for the source's open transactions, because step 3 would wait for them while the sink stands still.
//  2. It holds the sink, through the target.
//  3. It creates a temporary replication slot. Only that gives a snapshot with its exact position in the WAL.
//  4. It imports the snapshot, and drops the slot. If the process dies, the source drops it.
//  5. It lets the sink continue to that position, takes a snapshot of the target, and releases the sink.
//
// Rows are compared as texts. Each side is first reduced to a checksum, which needs no memory. Only if the
// checksums differ, the rows are read again and sorted, in a temporary file if necessary. The package converts
// the values of mirrors without the code of their writers, so it does not repeat their mistakes.
package crosscheck

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/captured"
)

const (
	postgres  = sqldialect.PostgreSQL
	pollEvery = 100 * time.Millisecond
)

// Options are the options of [Begin].
type Options struct {
	Source   *pgsource.Source
	Database capture.Database // the settings with which the source runs the SELECTs
	Mirrors  []Mirror

	Store   *captured.Store
	Dialect sqldialect.Dialect // of the target
	// ReadTarget begins a transaction of the target that reads from one snapshot.
	ReadTarget func(context.Context) (*sql.Tx, error)

	// Progress is called now and then with a line that says how far the work is.
	Progress func(line string)
	// Patience is how long to wait for open transactions, and for a capturer. Default: 30 s.
	Patience time.Duration
	// BytesMax is the size of the rows that are sorted in memory. Default: 32 MiB.
	BytesMax int
}

// Session has snapshots of source and target. One goroutine may use it.
type Session struct {
	Position capture.LSN // of both snapshots
	Version  int         // of the sink, that readers see in the snapshot
	Target   *sql.Tx

	o      Options
	pool   *sql.DB // of the source
	source *sql.Tx

	stopYielding func()
	yielded      atomic.Bool // the source's snapshot was ended for a migration
}

// Begin takes the snapshots. They last until ctx ends, or until [Session.Close]. If the error is
// [captured.ErrHoldLost], another attempt may succeed.
func Begin(ctx context.Context, o Options) (*Session, error) {
	o.Patience = cmp.Or(o.Patience, 30*time.Second)
	o.BytesMax = cmp.Or(o.BytesMax, 32<<20)
	pool, err := o.Source.Pool(ctx)
	if err != nil {
		return nil, err
	}
	s := &Session{o: o, pool: pool, stopYielding: func() {}}
	if err := s.begin(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close ends the snapshots. They have only read, so a failure loses nothing.
func (s *Session) Close() {
	s.stopYielding()
	for _, tx := range []*sql.Tx{s.source, s.Target} {
		if tx != nil {
			_ = tx.Rollback()
		}
	}
	_ = s.pool.Close()
}

func (s *Session) begin(ctx context.Context) error {
	if err := s.checkOrigin(ctx); err != nil {
		return err
	}
	if err := s.awaitWriters(ctx); err != nil {
		return err
	}
	s.o.Progress("holding the sink")
	hold, err := s.o.Store.Hold(ctx)
	if err != nil {
		return err
	}
	s.Version = hold.Version
	err = s.meet(ctx, hold)
	if err := errors.Join(err, hold.Release(ctx)); err != nil {
		return err
	}
	if err := s.configure(ctx); err != nil {
		return err
	}
	return s.startYielding(ctx)
}

// meet takes both snapshots while the sink is held.
func (s *Session) meet(ctx context.Context, hold *captured.Hold) (err error) {
	if err := s.snapshotSource(ctx); err != nil {
		return err
	}
	both, waiting := errgroup.WithContext(ctx)
	reached := make(chan struct{})
	both.Go(func() error { return s.watch(waiting, reached) })
	both.Go(func() error {
		err := hold.Reach(waiting, s.Position)
		if err == nil {
			close(reached)
		}
		return err
	})
	if err := both.Wait(); err != nil {
		return err
	}
	s.Target, err = s.o.ReadTarget(ctx)
	if err != nil {
		return err
	}
	return hold.Check(ctx, s.Target)
}

// watch reports how far the sink is, until it has reached the position. It returns an error if the sink stays
// where it is. With a capturer it waits longer, because a large transaction takes its time.
func (s *Session) watch(ctx context.Context, reached <-chan struct{}) error {
	var last capture.LSN
	for moved := time.Now(); ; {
		select {
		case <-reached:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(5 * pollEvery):
		}
		status, _, err := s.o.Store.Status(ctx)
		if err != nil {
			return err
		}
		s.o.Progress(fmt.Sprintf("waiting for the sink to go from %s to %s", status.Position, s.Position))
		if status.Position != last {
			last = status.Position
			moved = time.Now()
		}
		if stood := time.Since(moved); stood > s.o.Patience {
			if err := s.checkStall(ctx, &status, stood); err != nil {
				return err
			}
		}
	}
}

func (s *Session) checkStall(ctx context.Context, status *captured.Status, stood time.Duration) error {
	const query = "SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND active)"
	var capturing bool
	if err := s.pool.QueryRowContext(ctx, query, s.o.Source.ObjectName()).Scan(&capturing); err != nil {
		return err
	}
	remedy := "waltz sink status and waltz source status say more"
	switch {
	case !capturing:
		remedy = cmp.Or(status.CapturerProblem, "no capturer reads from the source: start waltz log capture, or see waltz source status")
	case stood < 10*s.o.Patience:
		return nil
	}
	return fmt.Errorf("the sink does not get from position %s of the source to %s: %s", status.Position, s.Position, remedy)
}

// configure lets both transactions run long, and print values in the same way.
func (s *Session) configure(ctx context.Context) error {
	const zone = "SELECT set_config('TimeZone', $1, true)"
	const path = "SELECT set_config('search_path', $1, true)"
	if _, err := s.source.ExecContext(ctx, zone, s.o.Database.TimeZone); err != nil {
		return err
	}
	if _, err := s.source.ExecContext(ctx, path, strings.Join(postgres.QuoteAll(s.o.Database.SearchPath), ", ")); err != nil {
		return err
	}
	statements := upkeep.Unlimited(s.o.Dialect)
	if s.o.Dialect == postgres {
		statements = append(statements, "SET LOCAL TimeZone = "+postgres.QuoteText(s.o.Database.TimeZone))
	}
	return sqltable.ExecAll(ctx, sqltable.Standard(s.Target), statements...)
}

// shapeQuery describes some tables and their partitions, by what the catalog has in the query's snapshot.
const shapeQuery = `WITH RECURSIVE tree(id) AS (
	SELECT c.oid FROM pg_catalog.pg_class c WHERE c.relname::text = ANY ($1::text[])
	UNION SELECT i.inhrelid FROM pg_catalog.pg_inherits i JOIN tree ON i.inhparent = tree.id)
SELECT coalesce(string_agg(concat_ws(' ', c.oid, c.relnamespace, c.relname, c.relfilenode,
	(SELECT string_agg(concat_ws(' ', a.attname, a.atttypid), ' ' ORDER BY a.attnum) FROM pg_catalog.pg_attribute a WHERE a.attrelid = c.oid)),
	', ' ORDER BY c.oid), '')
FROM tree JOIN pg_catalog.pg_class c ON c.oid = tree.id WHERE c.relpersistence <> 't'`

// Disturbed reports whether a table of the source was truncated or altered after the snapshot. PostgreSQL does not
// hide that from a snapshot, so the differences that were found may be none. Locks would prevent it, but
// they would also stop the application's migrations, and all writers behind them.
func (s *Session) Disturbed(ctx context.Context) (bool, error) {
	names := xslices.Map(s.o.Mirrors, func(m Mirror) string { return m.Table.Name })
	var then, now string
	if err := s.source.QueryRowContext(ctx, shapeQuery, names).Scan(&then); s.yielded.Load() {
		return true, nil
	} else if err != nil {
		return false, err
	}
	err := s.pool.QueryRowContext(ctx, shapeQuery, names).Scan(&now)
	return then != now && err == nil, err
}

// attempt runs queries that may fail. Afterwards the transaction can continue, and has released their locks.
func attempt(ctx context.Context, tx *sql.Tx, d sqldialect.Dialect, queries func() error) error {
	if d != postgres {
		return queries()
	}
	if _, err := tx.ExecContext(ctx, "SAVEPOINT waltz_crosscheck"); err != nil {
		return err
	}
	failure := queries()
	if _, err := tx.ExecContext(ctx, "ROLLBACK TO waltz_crosscheck; RELEASE waltz_crosscheck"); err != nil {
		return cmp.Or(failure, err)
	}
	return failure
}
