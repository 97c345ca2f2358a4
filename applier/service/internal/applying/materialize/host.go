package materialize

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// unswept ends the stamp of the stored plan until its program has the SQL views, and has dropped all
// other steps.
const unswept = "-"

// host is a service as the owner of materialized views. It implements [fill.Host].
type host struct{ *keeper }

// lock locks marks in some way, and reads the state of the reports.
func (h host) lock(ctx context.Context, tx *sql.Tx, marks func(viewstate.Store, context.Context, viewstate.View) error) (*look, error) {
	state := h.State(sqltable.Standard(tx))
	if err := marks(state.Store, ctx, viewstate.Service(h.Service)); err != nil {
		return nil, err
	}
	return h.look(ctx, sqltable.Standard(tx))
}

// Lock locks all marks, and aligns those of the reports. Outdated reports become broken ones.
func (h host) Lock(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
	seen, err := h.lock(ctx, tx, viewstate.Store.LockMarks)
	if err != nil {
		return nil, err
	}
	if seen.unaligned {
		if err := h.State(sqltable.Standard(tx)).Align(ctx, seen.stamp); err != nil {
			return nil, err
		}
	}
	if !seen.outdated || seen.stored == nil {
		return seen.stored, nil
	}
	return h.filler.BreakAll(ctx, tx, seen.stored, outdatedReason)
}

// Hold locks one mark. It ends a fill early whose log lacks changes.
func (h host) Hold(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
	seen, err := h.lock(ctx, tx, viewstate.Store.HoldFirstMark)
	if err != nil {
		return nil, err
	}
	if seen.outdated {
		return nil, fill.ErrOvertaken
	}
	return seen.stored, nil
}

// lockForTick takes the lock of a batch of the first partition.
func (h host) lockForTick(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
	seen, err := h.lock(ctx, tx, viewstate.Store.LockFirstMark)
	if err != nil {
		return nil, err
	}
	return seen.stored, nil
}

// Save stores a plan and its stamp.
func (h host) Save(ctx context.Context, tx *sql.Tx, plan *ivm.Plan) error {
	if err := h.filler.Save(ctx, sqltable.Standard(tx), plan); err != nil {
		return err
	}
	return h.State(sqltable.Standard(tx)).SetStamp(ctx, upkeep.Stamp(plan)+unswept)
}

// SamePlan compares the stamp in the marks of the reports.
func (h host) SamePlan(ctx context.Context, tx *sql.Tx) (sqlviews.Guard, error) {
	state := h.State(sqltable.Standard(tx))
	seen, err := h.look(ctx, sqltable.Standard(tx))
	if err != nil {
		return "", err
	}
	return sqlviews.Guard(state.HasStamp(seen.stamp)), nil
}

// Published compares the digests of the SQL views.
func (h host) Published(ctx context.Context, tx *sql.Tx) (bool, error) {
	return h.publishedIn(ctx, h.State(sqltable.Standard(tx)))
}

// Briefly returns an [sqlviews.ErrInUse] if it gives way.
func (h host) Briefly(ctx context.Context, _ string, statements []string, guards ...sqlviews.Guard) error {
	return sqlviews.Briefly(ctx, h.db, h.Dialect, statements, guards...)
}

// Check asks the database for the types of the steps.
func (h host) Check(ctx context.Context) error {
	err := h.filler.CheckTypes(ctx, h.selects)
	if refused, is := errors.AsType[*fill.RefusedError](err); is {
		return fmt.Errorf("report %s: %s", refused.View, sqltree.ForService(refused.Text))
	}
	return err
}

// BuildIndex builds an index as a deploy builds those of the tables.
func (h host) BuildIndex(ctx context.Context, index *ivm.Index) error {
	return sqlviews.BuildIndex(ctx, h.db, index.Table, index.Name, index.Create[0])
}
