package verify

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
)

// Audit is a check of a view that the program makes itself, instead of a replay by this package.
type Audit struct {
	Name    string  // for waltz status
	DB      *sql.DB // of the view
	Dialect migrations.Dialect
	View    applier.Options // only Name, Version and Logger are used
	// VersionTable is goose's table of the program's migrations. Without it, the status notes no migration.
	VersionTable string
	// Replays says that the check reads every event with the program's codecs, and compares all rows. Only then does
	// it vouch for tables that an earlier release of Waltz has filled.
	Replays bool
}

// Record calls check, and stores its verdict as a verification does. If check fails, nothing is stored. If the user may
// not store the verdict, Record logs that, and only calls check.
func (a Audit) Record(ctx context.Context, check func() (differs bool, err error)) error {
	dialect := sqldialect.Of(a.Dialect)
	view := viewstate.View{Name: a.View.Name, Version: cmp.Or(a.View.Version, 1)}
	recording, err := verdicts.Begin(ctx, a.DB, dialect, view)
	if err != nil {
		cmp.Or(a.View.Logger, slog.Default()).Warn("waltz status will not know the result of this check", "error", err)
		_, err = check()
		return err
	}
	if a.VersionTable != "" {
		seen, err := verdicts.Migrations{Table: a.VersionTable}.Current(ctx, sqltable.Standard(a.DB), dialect)
		if err != nil {
			return err
		}
		recording.AddMigrations(seen)
	}

	differs, err := check()
	if err != nil {
		return err
	}
	recording.Add("check "+a.Name, differs)
	if err := recording.Store(ctx, a.DB); err != nil || differs || !a.Replays {
		return err
	}
	return viewstate.On(sqltable.Standard(a.DB), dialect).MarkVerified(ctx, view)
}

// noteMigrations adds the state of the live version tables to a recording.
func (v *verification) noteMigrations(ctx context.Context, recording *verdicts.Recording) error {
	for _, table := range v.versionTables {
		replayed, err := table.Current(ctx, sqltable.Standard(v.scratch), v.dialect)
		if err != nil {
			return err
		}
		seen, err := table.Current(ctx, sqltable.Standard(v.live), v.dialect)
		if err != nil {
			return err
		}

		// An earlier release can't vouch for the migrations of a later one.
		v.lacksMigrations = v.lacksMigrations || replayed.Version < seen.Version
		seen.Version = min(seen.Version, replayed.Version)
		recording.AddMigrations(seen)
	}
	return nil
}

// record stores a result, and adds the earlier differences to it that remain.
func (v *verification) record(ctx context.Context, recording *verdicts.Recording, result *Result) error {
	for _, t := range result.Tables {
		recording.Add(verdicts.TablePrefix+t.Name, len(t.Differences) > 0, t.Unchecked...)
	}

	existing, err := v.catalog(v.live).ReachableTables(ctx)
	if err != nil {
		return err
	}
	schema, err := v.catalog(v.live).Schema(ctx)
	if err != nil {
		return err
	}
	var titles []string
	for _, name := range existing {
		titles = append(titles, titleOf(name, schema))
	}
	recording.Clear(func(check string) bool {
		title, isTable := strings.CutPrefix(check, verdicts.TablePrefix)
		dropped := isTable && !slices.Contains(titles, title)
		forgotten := v.o.ForgetOmitted && v.mayForget(check)
		return dropped || forgotten
	})

	result.Unresolved = slices.DeleteFunc(recording.Open(), func(check string) bool { return !strings.HasPrefix(check, verdicts.TablePrefix) })
	result.forgettable = slices.ContainsFunc(result.Unresolved, v.mayForget)
	if err := recording.Store(ctx, v.live); err != nil {
		return err
	}
	if passed := result.Err() == nil; !passed || v.view.Internal.Hosted {
		return nil
	}
	if err := v.state(v.live).MarkVerified(ctx, v.id()); err != nil {
		return err
	}

	// The rows of a void transaction may be among those that were not compared.
	if len(v.leftOutVoids) == 0 || v.lacksMigrations || len(result.Unresolved) > 0 {
		return nil
	}
	return sqltable.InTransaction(ctx, v.live, func(tx sqltable.Conn) error {
		return viewstate.On(tx, v.dialect).EndAppliedVoids(ctx, v.id(), v.leftOutVoids)
	})
}

// noteLeftOutVoids notes the applied void transactions of a snapshot that the replay lacks. It may have applied one
// whose letter has come after it had begun.
func (v *verification) noteLeftOutVoids(ctx context.Context, snapshot sqltable.Handle, early *target) error {
	all, err := v.state(snapshot).UnsettledVoids(ctx, v.id())
	for _, u := range all {
		leftOut := u.ID > early.ends[u.Partition] || early.letters[viewstate.Letter{Partition: u.Partition, ID: u.ID}]
		if u.Applied && leftOut {
			v.leftOutVoids = append(v.leftOutVoids, u)
		}
	}
	return err
}

// mayForget reports whether [Options.Omit] is the reason why the table of a check was not compared fully.
func (v *verification) mayForget(check string) bool {
	title, isTable := strings.CutPrefix(check, verdicts.TablePrefix)
	if !isTable || v.lacksMigrations { // the difference may be in a column that this release does not know
		return false
	}
	return slices.ContainsFunc(v.o.Omit, func(name string) bool { return name == title || strings.HasPrefix(name, title+".") })
}
