package registry

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// The registry has a stamp of the stored plan behind the fingerprint, where each batch looks for it. A release
// that knows no materialized views therefore refuses to start. One that is running sees [viewstate.Fenced] as a pause.
const (
	noPlan  = viewstate.NoPlan // the stamp of a version that is fenced, but keeps no view
	unswept = "-"              // ends the stamp until the steps of earlier plans are dropped

	// fenceWait is the time in which running instances notice a pause.
	fenceWait = 2 * time.Second
)

// unsweptStamp returns the stamp with which a plan is stored. plan may be nil.
func unsweptStamp(plan *ivm.Plan) string {
	if plan == nil {
		return noPlan
	}
	return upkeep.Stamp(plan) + unswept
}

// Unfilled reports whether the materialized views of a version wait until it has caught up, because nobody reads it.
func Unfilled(all []Version, v Version) bool {
	return !tables.HasPlan(v.Stamp) && !v.Shown && v.ShownAt.IsZero() && ShownOf(all, v.Sink).Version != 0
}

func (v *Version) setStamp(stamp string) string {
	fingerprint := viewstate.JoinStamp(v.Fingerprint, stamp)
	paused := viewstate.Fenced.Set(stamp != "")
	return fmt.Sprintf("UPDATE waltz_sinks SET fingerprint = '%s', paused = %s WHERE name = '%s' AND version = %d", fingerprint, paused, v.Sink, v.Version)
}

// Fence stops the instances of releases that know no materialized views, unless that has been done.
func (r *Registry) Fence(ctx context.Context, v Version) error {
	if v.Stamp != "" {
		return nil
	}
	if err := sqlviews.Execute(ctx, r.DB, []string{v.setStamp(noPlan)}); err != nil {
		return err
	}
	return retry.Sleep(ctx, fenceWait)
}

// SaveStamp stores the stamp of a plan in the transaction that stores the plan. plan may be nil.
func (v *Version) SaveStamp(ctx context.Context, tx sqltable.Conn, plan *ivm.Plan) error {
	return sqltable.ExecAll(ctx, tx, v.setStamp(unsweptStamp(plan)))
}

// MarkSwept records that a version has no steps left but those of a plan.
func (r *Registry) MarkSwept(ctx context.Context, v Version, plan *ivm.Plan) error {
	// If a failover has lost the plan meanwhile, the registry must not get its stamp.
	unchanged := fmt.Sprintf(" AND fingerprint = '%s'", viewstate.JoinStamp(v.Fingerprint, unsweptStamp(plan)))
	return sqlviews.Execute(ctx, r.DB, []string{v.setStamp(upkeep.Stamp(plan)) + unchanged})
}

// Glance is a cheap [Registry.Find]. It reads only the fingerprint, the stamp, the tables and ShownAt.
func (r *Registry) Glance(ctx context.Context, sink string, version int) (Version, error) {
	v := Version{Sink: sink, Version: version}
	var shownAt int64
	var names string
	query := fmt.Sprintf("SELECT fingerprint, tables, shown_at FROM waltz_sinks WHERE name = '%s' AND version = %d", v.Sink, v.Version)
	err := r.DB.QueryRowContext(ctx, query).Scan(&v.Fingerprint, &names, &shownAt)
	v.Tables, v.Kept = viewstate.SplitTables(names)
	v.Fingerprint, v.Stamp = viewstate.SplitStamp(v.Fingerprint)
	if shownAt > 0 {
		v.ShownAt = time.UnixMilli(shownAt).UTC()
	}
	return v, err
}

// SameState reports whether two readings of a version have the same publication and the same plan.
func (v *Version) SameState(other *Version) bool {
	return v.Stamp == other.Stamp && v.ShownAt.Equal(other.ShownAt)
}

// FindUnfilled returns the version of a layout, and whether it has materialized views that wait until
// it has caught up.
func (r *Registry) FindUnfilled(ctx context.Context, l tables.Layout) (v Version, unfilled bool, err error) {
	all, err := r.Versions(ctx)
	if err != nil {
		return v, false, err
	}
	v, err = Pick(all, l.Sink.Name, l.Sink.Version, "")
	return v, l.ViewPlan() != nil && Unfilled(all, v), err
}

// Publishes reports whether the SQL views of a version are those of a layout.
func (v *Version) Publishes(l tables.Layout) bool {
	return slices.Equal(viewstate.WithoutDeclarations(v.show), l.Show())
}

// HasViews reports whether a version has the SQL views of a layout, and the plan of its materialized ones.
func (v *Version) HasViews(l tables.Layout) bool {
	stamp := strings.TrimSuffix(v.Stamp, unswept)
	if !tables.HasPlan(stamp) {
		stamp = ""
	}
	return v.Publishes(l) && stamp == upkeep.Stamp(l.ViewPlan())
}

// Published is [Version.Publishes] for the row that a transaction sees.
func Published(ctx context.Context, tx *sql.Tx, l tables.Layout) (bool, error) {
	v := Version{}
	show := "[]"
	query := fmt.Sprintf("SELECT show_sql FROM waltz_sinks WHERE name = '%s' AND version = %d", l.Sink.Name, l.Sink.Version)
	if err := sqltable.First(ctx, sqltable.Standard(tx), query, &show); err != nil {
		return false, err
	}
	err := json.Unmarshal([]byte(show), &v.show)
	return v.Publishes(l), err
}

// Superseded reports whether the registry has a higher version than that of a layout.
func Superseded(ctx context.Context, c sqltable.Conn, l tables.Layout) (is bool, err error) {
	query := fmt.Sprintf("SELECT count(*) > 0 FROM waltz_sinks WHERE name = '%s' AND version > %d", l.Sink.Name, l.Sink.Version)
	err = sqltable.First(ctx, c, query, &is)
	return is, err
}
