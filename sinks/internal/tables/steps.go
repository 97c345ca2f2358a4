package tables

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// filler returns what makes the database keep the materialized views of a layout for a version.
func (r *Registry) filler(l Layout, v Version) *fill.Filler {
	return &fill.Filler{
		Store: l.store(), DB: r.DB, Host: &host{r, l, v}, Log: r.log.With("sink", v.Sink),
		Plan: l.plan(), Tables: l.catalog().Tables,
	}
}

// stepTables returns the tables that the database has for the materialized views of a version.
func (r *Registry) stepTables(ctx context.Context, sink string, version int) ([]string, error) {
	f := &fill.Filler{Store: storeOf(r.Dialect, sink, version), DB: r.DB}
	found, err := f.Objects(ctx)
	return found.Tables(), err
}

// host is a version as the owner of materialized views. It implements [fill.Host].
type host struct {
	*Registry
	layout  Layout
	version Version
}

// Lock locks the marks of the version.
func (h *host) Lock(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
	return h.lock(ctx, tx, viewstate.Store.LockMarks)
}

// Hold locks one mark. Whoever changes the plan needs them all.
func (h *host) Hold(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
	return h.lock(ctx, tx, viewstate.Store.HoldFirstMark)
}

// lock locks marks in some way, and returns the stored plan.
func (h *host) lock(ctx context.Context, tx *sql.Tx, marks func(viewstate.Store, context.Context, viewstate.View) error) (*ivm.Plan, error) {
	v := h.version
	state := viewstate.On(sqltable.Standard(tx), h.Dialect)
	view := viewstate.View{Name: v.Sink, Version: v.Version}
	if err := marks(state, ctx, view); err != nil {
		return nil, h.inUse(ctx, err, []string{viewstate.MarksTable})
	}
	if locked, err := state.Marks(ctx, view); err != nil || len(locked) == 0 {
		return nil, errors.Join(err, fmt.Errorf("version %d of sink %s has not run yet: waltz sink rebuild starts it", v.Version, v.Sink))
	}
	return h.layout.stored(ctx, sqltable.Standard(tx))
}

// Save stores a plan, and its stamp in the registry.
func (h *host) Save(ctx context.Context, tx *sql.Tx, plan *ivm.Plan) error {
	c := sqltable.Standard(tx)
	if plan != nil {
		if err := h.layout.store().Save(ctx, c, plan); err != nil {
			return err
		}
	}
	return upkeep.ExecAll(ctx, c, h.setStamp(h.version, unsweptStamp(plan)))
}

// SamePlan compares the stamp in the registry.
func (h *host) SamePlan(ctx context.Context, tx *sql.Tx) (sqlviews.Guard, error) {
	return h.layout.samePlan(ctx, sqltable.Standard(tx))
}

// Published compares the SQL views in the registry.
func (h *host) Published(ctx context.Context, tx *sql.Tx) (bool, error) {
	v := Version{}
	show := "[]"
	query := fmt.Sprintf("SELECT show_sql FROM waltz_sinks WHERE name = '%s' AND version = %d", h.version.Sink, h.version.Version)
	if err := upkeep.First(ctx, sqltable.Standard(tx), query, &show); err != nil {
		return false, err
	}
	err := json.Unmarshal([]byte(show), &v.show)
	return v.Publishes(h.layout), err
}

// Briefly returns an [*InUseError] if it gives way.
func (h *host) Briefly(ctx context.Context, table string, statements []string, guards ...sqlviews.Guard) error {
	return h.inUse(ctx, h.briefly(ctx, statements, guards...), []string{table})
}

// Check asks the database for the types of the steps.
func (h *host) Check(ctx context.Context) error { return h.checkAssumptions(ctx, h.layout) }

// checkAssumptions calls [fill.Filler.CheckTypes], and gives its errors the codes of the manual.
func (r *Registry) checkAssumptions(ctx context.Context, l Layout) error {
	selects, err := r.Definitions(ctx, l)
	if err != nil {
		return err
	}
	err = r.filler(l, Version{}).CheckTypes(ctx, selects)
	if e, is := errors.AsType[*fill.SelectError](err); is {
		return sqlviews.WrongSQL(e.View, e.Err)
	}
	if _, is := errors.AsType[*fill.RefusedError](err); is {
		return fmt.Errorf("SINK060 %w", err)
	}
	return err
}

// BuildIndex lifts the time limits for the build. That can't be in a transaction, so it takes a
// connection of its own. Behind a pooler the limits stay, because other clients would lose them.
func (h *host) BuildIndex(ctx context.Context, index *ivm.Index) error {
	conn, err := h.DB.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) }() // closes it
	var told uint32                                                               // a pooler makes up the process ID that it tells a client
	err = conn.Raw(func(c any) error {
		if c, is := c.(*stdlib.Conn); is {
			told = c.Conn().PgConn().PID()
		}
		return nil
	})
	if err != nil {
		return err
	}
	const lift = `SELECT set_config(name, '0', false) FROM pg_settings
	 WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout') AND pg_backend_pid() = %d`
	if _, err := conn.ExecContext(ctx, fmt.Sprintf(lift, told)); err != nil {
		return err
	}
	return h.inUse(ctx, sqlviews.BuildIndex(ctx, conn, index.Table, index.Name, index.Create[0]), []string{index.Table})
}

// checkSteps returns an error unless the user has created what the materialized views need, and nothing
// changes their tables unseen.
func (r *Registry) checkSteps(ctx context.Context, l Layout) error {
	plan := l.plan()
	if plan == nil {
		return nil
	}
	for _, table := range slices.Sorted(maps.Keys(plan.Reads)) {
		err := r.each(ctx, fmt.Sprintf(cascading[r.Dialect], table), func(rows *sql.Rows) error {
			var child, parent string
			if err := rows.Scan(&child, &parent); err != nil {
				return err
			}
			return cascadeError(child, parent)
		})
		if e, is := errors.AsType[*codedError](err); is {
			return e
		} else if err != nil {
			return err
		}
	}
	missing, err := r.filler(l, Version{}).Missing(ctx)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w %d tables and indexes, such as %s\nwaltz sink plan --materialized --format goose --partitions %d prints the migration that creates them",
			errStepsMissing, len(missing), missing[0], l.Partitions)
	}
	return nil
}

func cascadeError(child, parent string) error {
	return &codedError{code: "SINK042", text: fmt.Sprintf(
		"a delete in %s changes %s by a foreign key, which its materialized views would not see: make that key ON DELETE NO ACTION, and let the rules change the rows", parent, child)}
}
