package sinks

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// Difference is a row that changes.
type Difference struct {
	Table   string   `json:"table"`
	Columns []string `json:"columns"`
	Before  []string `json:"before"` // null if the row does not exist
	After   []string `json:"after"`
}

// errDryRun ends the SQL transaction of a dry run, so that the database rolls it back.
var errDryRun = errors.New("dry run")

// DryRun applies the transactions of one partition from one ID to another to the tables as they
// are now, whether they were applied before or not. It returns the rows that change, and rolls
// everything back. The tables must exist. Other instances wait until it is done.
func (s *Sink) DryRun(ctx context.Context, client *waltz.Client, p waltz.Partition, from, to waltz.ID) ([]Difference, error) {
	if err := s.source.requireLog("so it has no rules to try: run the SELECTs on the source, or the file with another target"); err != nil {
		return nil, err
	}
	d, err := s.spec.db.dialect()
	if err != nil {
		return nil, err
	}
	current, err := s.spec.current(ctx)
	if err != nil {
		return nil, err
	}
	set, err := current.storedSet(ctx)
	if err != nil {
		return nil, err
	}
	if !set.Has(p) {
		return nil, &applier.MisdirectedError{Partition: p, Set: set}
	}
	voids, err := void.From(ctx, client, p, from)
	if err != nil {
		return nil, err
	}
	changes, err := current.changes(client.Read(ctx, p, from, to), voids)
	if err != nil {
		return nil, err
	}
	o := current.applierOptions(applier.Options{})
	o.Partitions = set
	log := struct{ applier.Log }{applier.FromClient(client)} // no Descendant: a dry run must not move the view to a restored log
	l := current.layout(d, client.Partitions())
	l.Meter, l.Folds, l.Keeper = nil, nil, new(upkeep.Keeper) // nothing of it counts
	rows := []Difference{}
	apply := func(ctx context.Context, b tables.Batch) error {
		changed, err := b.Try(ctx, changes)
		for _, row := range changed {
			rows = append(rows, Difference(row))
		}
		return err
	}
	switch d {
	case sqldialect.SQLite:
		v, openErr := sqlite.OpenLog(ctx, log, current.db.address, o)
		err = try(ctx, v, openErr, p, l.InSQLite, apply)
	case sqldialect.PostgreSQL:
		v, openErr := postgres.OpenLog(ctx, log, current.db.address, o)
		err = try(ctx, v, openErr, p, l.InPostgreSQL, apply)
	default:
		v, openErr := mysql.OpenLog(ctx, log, current.db.address, o)
		err = try(ctx, v, openErr, p, l.InMySQL, apply)
	}
	return rows, err
}

// changes returns the changes of transactions.
func (s *spec) changes(all iter.Seq2[waltz.Committed, error], voids void.Set) ([]rules.Change, error) {
	e := s.rules.Evaluator()
	var changes []rules.Change
	for c, err := range all {
		if err != nil {
			return nil, err
		}
		otherKind := len(s.rules.Headers) > 0 && !slices.Contains(s.rules.Headers, int32(c.Header))
		if otherKind || voids.Hides(&c) {
			continue
		}
		own, err := e.Changes(asTransaction(c))
		if err != nil {
			return nil, fmt.Errorf("transaction %d: %w", c.ID, err)
		}
		changes = append(changes, own...)
	}
	return changes, nil
}

// try calls apply in an SQL transaction that is rolled back.
func try[Tx, S any](ctx context.Context, v *applier.Applier[Tx, S], openErr error, p waltz.Partition,
	in func(Tx, int32) tables.Batch, apply func(context.Context, tables.Batch) error,
) (err error) {
	if errors.Is(openErr, applier.ErrOtherLog) {
		return fmt.Errorf("%w; if this log was restored from that one, run the sink first", openErr)
	}
	if openErr != nil {
		return openErr
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	marks, err := v.Database().Rows(ctx, v.Name())
	if err != nil {
		return err
	}
	for _, m := range marks {
		if m.Version != v.Version() || m.Partition != p {
			continue
		}
		step := &driver.Step[Tx]{Ref: m.Ref, Old: m.HighWaterMark, New: m.HighWaterMark + 1, Epoch: m.Epoch, Owner: "dry run"}
		step.Work = func(ctx context.Context, tx Tx) error {
			if err := apply(ctx, in(tx, int32(p))); err != nil {
				return err
			}
			return errDryRun
		}
		if err := v.Database().Apply(ctx, step); !errors.Is(err, errDryRun) {
			if errors.Is(err, driver.ErrLost) {
				err = errors.New("another instance was applying at the same time: try again, or pause the sink first")
			}
			return err
		}
		return nil
	}
	return fmt.Errorf("the tables have no partition %d", p)
}

// storedSet returns the partitions that the database has of the file's version. If that has not run
// yet, they are those of the file.
func (s *spec) storedSet(ctx context.Context) (set partset.Set, err error) {
	err = s.db.withRegistry(func(r *registry.Registry) error {
		if _, err := r.Find(ctx, s.rules.Name, s.rules.Version); err != nil {
			return err
		}
		_, own, err := compared(ctx, r, s.rules)
		if own != nil {
			set = own.set()
		}
		return err
	})
	if set == nil {
		set = slices.Sorted(slices.Values(s.options.Partitions))
	}
	return set, err
}
