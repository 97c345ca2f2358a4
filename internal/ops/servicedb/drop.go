package servicedb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Why a version is not dropped without force.
var (
	ErrActive  = errors.New("it is the active version")
	ErrWritten = errors.New("an instance is still writing it")
	// ErrOwnTables is followed by their names. CREATE TABLE IF NOT EXISTS may have found them.
	ErrOwnTables = errors.New("these tables of Options.Tables may be older than the service")
)

// DropOptions say how a version is dropped.
type DropOptions struct {
	Force     bool          // also drop a version that is active or is being written
	Idle      time.Duration // how long nobody must have written it
	OwnTables bool          // also drop the tables of Options.Tables in the first place
	DryRun    bool          // only check, and change nothing
}

// Dropped says what [Drop] has removed, or would remove.
type Dropped struct {
	Relations []sqlcatalog.Relation
	Shared    []string // tables that stay, because another service also declares them
	Last      bool     // the place has no other view
}

// Drop removes a version that [Find] has returned for an address: its fixed names, tables, keys, dead
// letters, marks and deploy metadata.
//
// The marks are invalidated before the first table is dropped, so no instance continues with half of a
// version. They are deleted last, together with the metadata, which says what is left to remove. So
// after a crash, the same call finishes the work.
func Drop(ctx context.Context, address string, v *Version, o DropOptions) (out Dropped, _ error) {
	if !o.Force && (v.Serving || v.Names != nil) {
		return out, ErrActive
	}
	if v.Place.Address == "" && o.DryRun {
		return out, nil
	}
	if v.Place.Address == "" {
		return out, removeNames(ctx, address, v)
	}
	err := viewdb.With(v.Place.Address, func(db viewdb.DB) error {
		d := &dropping{DB: db, version: v, view: viewstate.Service(v.Service)}
		if err := d.plan(ctx, o); err != nil {
			return err
		}
		out = d.Dropped
		if o.DryRun {
			return nil
		}
		if err := removeNames(ctx, address, v); err != nil {
			return fmt.Errorf("remove the fixed names: %w", err)
		}
		if err := d.dropTables(ctx); err != nil {
			return fmt.Errorf("drop the tables: %w", err)
		}
		return d.deleteRows(ctx)
	})
	return out, err
}

func removeNames(ctx context.Context, address string, v *Version) error {
	if v.Names == nil {
		return nil
	}
	return viewdb.With(address, func(first viewdb.DB) error {
		return fixednames.Names{DB: first.Pool, Dialect: first.Dialect, Service: v.Service}.Remove(ctx, v.Version)
	})
}

// dropping is one call of [Drop].
type dropping struct {
	viewdb.DB
	Dropped
	version  *Version
	view     viewstate.View
	existing []sqlcatalog.Relation // all of the place
	indexes  []string              // whose entries are in a table that stays
}

// plan finds the tables to drop, or the reason not to.
func (d *dropping) plan(ctx context.Context, o DropOptions) error {
	written, err := d.State().WrittenWithin(ctx, d.view, o.Idle)
	if err != nil {
		return err
	}

	// While a version restarts, a lower one may count as serving, as it does after a rollback.
	instances, _ := InstancesOf(ctx, []Version{*d.version}) // heartbeats are optional
	starting := func(b heartbeat.Beat) bool { return b.Alive() && b.Starting }
	inUse := written || slices.ContainsFunc(instances.Beats, starting)
	if inUse && !o.Force {
		return ErrWritten
	}

	if d.existing, err = d.Catalog().Relations(ctx); err != nil {
		return err
	}
	if _, err := has(ctx, d.DB, viewstate.StatementsTable); err != nil { // it says which tables are shared
		return err
	}
	services, err := d.State().Services(ctx)
	if err != nil {
		return err
	}
	own := services[d.version.Service]
	d.Relations = d.owned(own)
	delete(services, d.version.Service)
	for _, other := range services {
		for _, r := range d.owned(other) {
			if i := slices.Index(d.Relations, r); i >= 0 {
				d.Relations = slices.Delete(d.Relations, i, i+1)
				d.Shared = append(d.Shared, r.Name)
			}
		}
	}
	if err := d.checkOwnTables(o); err != nil {
		return err
	}
	d.planEntries(own, services)
	marks, err := d.State().AllMarks(ctx)
	if err != nil {
		return err
	}
	d.Last = !slices.ContainsFunc(marks, func(m viewstate.Mark) bool { return m.View != d.view })
	return d.checkReferrers(ctx)
}

// planEntries drops the table with the entries of indexes, unless another service has some.
func (d *dropping) planEntries(own viewstate.Inventory, others map[string]viewstate.Inventory) {
	if !d.has(viewstate.EntriesTable) {
		return
	}
	for _, other := range others {
		if len(other.Indexes) > 0 {
			d.indexes = own.Indexes
			return
		}
	}
	d.Relations = append(d.Relations, sqlcatalog.Relation{Name: viewstate.EntriesTable})
}

// checkOwnTables returns an error if a table may hold rows that the log can't give back. Waltz has
// made the places of later versions, so they have no older tables.
func (d *dropping) checkOwnTables(o DropOptions) error {
	if o.OwnTables || o.DryRun || d.version.Place.Version > 0 {
		return nil
	}
	var own []string
	for _, r := range d.Relations {
		waltzs := slices.Contains(d.version.Tables, strings.TrimPrefix(r.Name, viewstate.AsidePrefix)) ||
			strings.HasPrefix(r.Name, viewstate.SpellingsPrefix) || strings.HasPrefix(r.Name, viewstate.ReportsPrefix(d.version.Service))
		if !waltzs && !r.View {
			own = append(own, r.Name)
		}
	}
	if own != nil {
		return fmt.Errorf("%w: %s", ErrOwnTables, strings.Join(own, ", "))
	}
	return nil
}

func (d *dropping) has(table string) bool {
	return slices.Contains(d.existing, sqlcatalog.Relation{Name: table})
}

// owned returns the tables and views of a service, with those that hold the keys of its entities.
func (d *dropping) owned(service viewstate.Inventory) []sqlcatalog.Relation {
	all := slices.Concat(service.Steps, service.Relations)
	for _, r := range d.existing {
		if slices.ContainsFunc(service.Entities, func(entity string) bool { return viewstate.IsSpellingsTable(r.Name, entity) }) {
			all = append(all, r)
		}
	}
	return all
}

// checkReferrers returns an error if a table that stays has a foreign key to one that goes. SQLite
// would delete its rows with ON DELETE CASCADE.
func (d *dropping) checkReferrers(ctx context.Context) error {
	for _, r := range d.Relations {
		referrers, err := d.Catalog().Referrers(ctx, r.Name)
		if err != nil {
			return err
		}
		for _, table := range referrers {
			if !slices.Contains(d.Relations, sqlcatalog.Relation{Name: table}) {
				return fmt.Errorf("the table %s has a foreign key to %s: remove that key first", table, r.Name)
			}
		}
	}
	return nil
}

func (d *dropping) dropTables(ctx context.Context) error {
	statements := []string{viewstate.Invalidate(d.Dialect, d.view)}
	switch d.Dialect { // only the tables that go refer to each other
	case sqldialect.SQLite:
		statements = append(statements, "PRAGMA defer_foreign_keys = ON")
	case sqldialect.MySQL:
		statements = append(statements, "SET SESSION foreign_key_checks = 0")
	}
	var tables []string
	for _, r := range slices.Backward(d.Relations) {
		switch name := d.Dialect.Quote(r.Name); {
		case r.View:
			statements = append(statements, "DROP VIEW IF EXISTS "+name)
		case d.Dialect == sqldialect.SQLite:
			statements = append(statements, "DROP TABLE IF EXISTS "+name)
		default:
			tables = append(tables, name)
		}
	}
	if tables != nil {
		statements = append(statements, "DROP TABLE IF EXISTS "+strings.Join(tables, ", "))
	}
	if d.Dialect == sqldialect.PostgreSQL {
		statements = append(statements, sqlviews.DropWitnesses)
	}
	err := sqlviews.Briefly(ctx, d.Pool, d.Dialect, statements)
	if sqltable.SQLState(err) == "2BP01" {
		return fmt.Errorf("a view or another object of yours reads them: drop that first: %w", err)
	}
	return err
}

func (d *dropping) deleteRows(ctx context.Context) error {
	marks, err := d.State().Marks(ctx, d.view)
	if err != nil {
		return err
	}
	for _, m := range marks {
		if err := d.State().DeleteKeys(ctx, m.Number, viewstate.KeysPage); err != nil {
			return err
		}
	}
	for _, index := range d.indexes {
		if err := d.State().DeleteEntries(ctx, index); err != nil {
			return err
		}
	}
	if d.has(viewstate.FailuresTable) {
		if err := d.State().DeleteFailures(ctx, reaction.TaskPrefix(d.version.Service)); err != nil {
			return err
		}
	}
	_ = heartbeat.Forget(ctx, sqltable.Standard(d.Pool), d.Dialect, d.version.subject()) // a drop needs no privilege for this
	verdicts.Forget(ctx, sqltable.Standard(d.Pool), d.Dialect, d.view)
	return sqltable.InTransaction(ctx, d.Pool, func(tx sqltable.Conn) error {
		state := viewstate.On(tx, d.Dialect)
		if err := state.LockMarks(ctx, d.view); err != nil {
			return err
		}
		for _, table := range []string{viewstate.MetadataTable, viewstate.StatementsTable, viewstate.KindsTable, viewstate.CopiesTable} {
			if !d.has(table) {
				continue
			}
			if err := state.DeleteService(ctx, table, d.version.Service); err != nil {
				return err
			}
		}
		if d.has(viewstate.ViewKindsTable) {
			if err := state.DeleteKindFacts(ctx, d.view); err != nil {
				return err
			}
		}
		return sqltable.ExecAll(ctx, tx, viewstate.Forget(d.Dialect, d.view)...)
	})
}
