package preflight

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/rowsecurity"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// checkSite asks whether the log and the database can be used together. In Open, the applier asks that.
func checkSite(ctx context.Context, f *inspection) error {
	if err := checkWholeLog(ctx, f.Log); errors.Is(err, errLogDiscards) {
		f.found.Refuse(findings.Service, f.Name, err)
	} else if err != nil {
		return err
	}
	current, err := f.checkMigrations(ctx)
	if err != nil || !f.own.Opened() {
		return err
	}
	rebuild := findings.Edit{Version: f.nextVersion()}
	stored := xslices.Map(f.own.Rows, func(m viewstate.Mark) waltz.Partition { return m.Partition })
	if text, _ := partset.Mismatch(f.Name, stored, f.Set, f.Log.Partitions()); text != "" {
		f.found.Refuse(findings.Service, f.Name, findings.WithEdit(errors.New(text), rebuild))
		return nil
	}
	rows := xslices.Map(f.own.Rows, func(m viewstate.Mark) driver.Row {
		m.View = viewstate.Service(f.Name)
		return viewfit.Row(&viewstate.StampedMark{Mark: m})
	})
	if current { // earlier migrations lack the stamps
		if rows, err = viewfit.Rows(ctx, f.own.State(), viewstate.Service(f.Name)); err != nil {
			return err
		}
	}
	worst := viewfit.Worst(viewfit.Check(ctx, f.Log, rows))
	if !worst.Verdict.Unfit() {
		return worst.Err
	}
	if worst.Verdict != viewfit.OtherLog && worst.Verdict != viewfit.Trimmed { // another log is usually a wrong address
		worst.Err = findings.WithEdit(worst.Err, rebuild)
	}
	f.found.Refuse(findings.Service, f.Name, worst.Err)
	return nil
}

// checkMigrations reports whether this release of Waltz can read the applier's tables.
func (f *inspection) checkMigrations(ctx context.Context) (readable bool, _ error) {
	if f.own.DB == nil {
		return false, nil
	}
	migrator, err := migrations.New(f.own.DB, migrations.Dialect(f.Dialect.ID()), migrations.Options{})
	if err != nil {
		return false, err
	}

	err = migrator.Check(ctx)
	differs, is := errors.AsType[*migrations.SchemaError](err)
	switch {
	case !is:
		return err == nil, err
	case differs.Database > differs.Known, !f.MayMigrate():
		f.found.Refuse(findings.Service, f.Name, err)
	case f.own.Opened():
		f.found.Will(findings.Alter, findings.Service, f.Name, "Waltz's own tables are migrated")
	}
	f.needsOwner = true
	return differs.Database >= migrations.Inspectable && differs.Database < differs.Known, nil
}

// checkRowSecurity refuses a user from whom PostgreSQL may hide rows. All other checks would take them for missing.
func checkRowSecurity(ctx context.Context, f *inspection) error {
	if f.Dialect != sqldialect.PostgreSQL || f.own.DB == nil {
		return nil
	}

	return f.snapshot(ctx, f.own, func(ctx context.Context, v model.View) error {
		table, user, err := rowsecurity.Hiding(ctx, v.Conn(), f.Program.TableNames())
		if err == nil && table != "" {
			f.found.Refuse(findings.Table, table, fmt.Errorf("row security may hide rows of the table %s from the user %q: %s", table, user, rowsecurity.Remedy))
		}
		return err
	})
}
