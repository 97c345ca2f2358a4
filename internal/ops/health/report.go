package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/outline"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// judgeUpkeep judges the fill and the clock of a view's materialized views.
func (v *View) judgeUpkeep(ctx context.Context, db viewdb.DB) error {
	if v.store == "" || v.Paused || v.Stopped {
		return nil
	}

	steps := v.store
	if v.kind == "sink" {
		version := viewstate.View{Name: v.Name, Version: v.Version}
		p, err := db.State().Publication(ctx, version)
		if err != nil {
			return err
		}
		steps = p.Kept.StepPrefix(version)
	}

	conn := sqltable.Standard(db.Pool)
	views, err := outline.Read(ctx, conn, db.Dialect, v.store, steps)
	if err != nil {
		return err
	}

	v.addBroken(views.Broken)
	if views.Fill != "" {
		names := strings.Join(views.Filling, ", ")
		switch commits, silence, err := views.Progress(ctx, conn, db.Dialect); {
		case err != nil: // the fill has just ended, or this user may not read its table
			v.notice(names, "This materialized view is being filled.")
		case silence < heartbeat.Expiry:
			v.notice(names, fmt.Sprintf("This materialized view is being filled. It has finished %s.", counted(commits, "step")))
		default:
			v.addWith(runbook.ReportBroken, Warn, fmt.Sprintf("No process continues the fill of %s. Start one.", names), v.start)
		}
	}
	session, err := db.Catalog().Blocked(ctx, v.store, heartbeat.Expiry)
	if session != "" {
		v.addWith(runbook.ReportBroken, Warn, fmt.Sprintf("The work on its materialized views waits for a lock, in session %s. End the transaction that has it.", session), "")
		setStage(v.Findings, standsStill)
	}
	if err != nil || v.Role != Active || views.ClockAge < views.Tick+heartbeat.Expiry {
		return err
	}
	v.stale = cmp.Or(v.stale, "its clock stands still")
	text := fmt.Sprintf("The clock of its materialized views is %s behind, so those that depend on the time are out of date. Is its process running?", roughly(views.ClockAge))
	v.addWith(runbook.ReportBroken, Warn, text, v.start)
	setStage(v.Findings, waiting)
	return nil
}

// judgeReadable tries the SQL views of the active version, without reading a row.
func (in *inspector) judgeReadable(ctx context.Context, v *View, db viewdb.DB) error {
	if v.Role != Active || v.Broken || in.source.Only != "" {
		return nil
	}
	err := in.tryViews(ctx, v, db, v.published)
	if err != nil || v.kind != "service" || db.Dialect == sqldialect.SQLite && v.Place != "" {
		return err
	}
	return viewdb.With(in.source.DB, func(first viewdb.DB) error { return in.tryViews(ctx, v, first, v.fixedNames) })
}

// tryViews adds a finding for the first of some SQL views that fails.
func (in *inspector) tryViews(ctx context.Context, v *View, db viewdb.DB, list func(context.Context, viewdb.DB) ([]plain.View, error)) error {
	views, err := list(ctx, db)
	for _, view := range views {
		failure := in.tryView(ctx, db, view)
		if failure == nil {
			continue
		}
		if errors.Is(failure, errDenied) {
			v.Findings = xslices.AppendNew(v.Findings, notChecked(checkSQLViews, "Whether its SQL views work is not checked. Grant this user SELECT on them."))
			continue
		}
		if views, err = list(ctx, db); slices.Contains(views, view) { // otherwise a deploy has just removed it
			text := fmt.Sprintf("Readers can't read %s: %v. If the SQL view or its definer is missing, restart the %s.", view.Name, failure, v.kind)
			v.addWith(runbook.ReportBroken, Bad, text, v.start)
			if errors.Is(failure, errLocked) {
				setStage(v.Findings, standsStill)
			}
		}
		break
	}
	return err
}

var (
	errLocked = errors.New("it does not answer, so look for a transaction that has locked its tables")
	errDenied = errors.New("this user may not read it")
)

// tryView returns why an SQL view fails.
func (in *inspector) tryView(ctx context.Context, db viewdb.DB, view plain.View) error {
	limited, cancel := context.WithTimeout(ctx, in.o.Timeout/4)
	defer cancel()
	_, err := plain.Probe(limited, db.Pool, "SELECT * FROM "+db.Dialect.Quote(view.Name))
	if err == nil && db.Dialect == sqldialect.MySQL {
		var found map[string]sqlviews.Object
		found, err = sqlviews.Publisher{DB: db.Pool, Dialect: db.Dialect}.Objects(limited, []string{view.Name})
		if found[view.Name].StandsIn(view) {
			return errors.New("the load of a dump has ended early, and has left a stand-in with wrong values")
		}
	}

	switch {
	case err == nil:
		return nil
	case sqlviews.Denied(err), sqltable.SQLState(err) == "42501":
		return errDenied
	case limited.Err() != nil:
		return errLocked
	}
	return err
}

// published returns the SQL views of a sink, or those of a service's reports without their SQL.
func (v *View) published(ctx context.Context, db viewdb.DB) ([]plain.View, error) {
	if v.kind == "sink" {
		p, err := db.State().Publication(ctx, viewstate.View{Name: v.Name, Version: v.Version})
		return plain.Created(p.Show), err
	}
	reports := db.State().Reports(v.Name)
	if readable, err := db.Catalog().Readable(ctx, reports.NamesTable); !readable {
		return nil, err
	}
	digests, err := reports.Views(ctx)
	maps.DeleteFunc(digests, func(_, digest string) bool { return digest == "" })
	return xslices.Map(slices.Sorted(maps.Keys(digests)), func(name string) plain.View { return plain.View{Name: name} }), err
}

// fixedNames returns those that show a version of a service.
func (v *View) fixedNames(ctx context.Context, db viewdb.DB) (names []plain.View, _ error) {
	if readable, err := db.Catalog().Readable(ctx, viewstate.NamesTable); !readable {
		return nil, err
	}
	all, err := db.State().Names(ctx)
	for _, n := range all {
		if n.Service == v.Name && n.Shown == v.Version && n.Pending == 0 && n.Name != viewstate.PlainMarker(v.Name) {
			names = append(names, plain.View{Name: n.Name})
		}
	}
	return names, err
}
