package migrations

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"

	"github.com/pressly/goose/v3"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// GoMigrations says what a [Program] does with the migrations in goose's global registry.
type GoMigrations int

const (
	// RunNewRegistered runs them together with the SQL files, in the order of their versions. But [Program.Up] stops
	// at one that an earlier release of Waltz may have left out, because somebody may have done its work by hand.
	RunNewRegistered GoMigrations = iota
	// RunRegistered runs those, too.
	RunRegistered
	// SkipRegistered says that they belong to another program in the same executable.
	SkipRegistered
)

// ProgramsTable has the version table of each program whose pending migrations in Go are known to be new.
const ProgramsTable = "waltz_programs"

// checkLeftOut refuses a pending migration in Go, unless the database is new or has passed this check before.
func (p Program) checkLeftOut(ctx context.Context, db *sql.DB, own *goose.Provider) error {
	if p.GoMigrations == SkipRegistered {
		return nil
	}

	d := sqldialect.Of(p.Dialect)
	var checked int
	query := d.Placeholders("SELECT count(*) FROM " + ProgramsTable + " WHERE version_table = ?")
	if err := db.QueryRowContext(ctx, query, p.versionTable()).Scan(&checked); err != nil {
		return fmt.Errorf("migrations: read %s: %w; if a privilege is missing: %s", ProgramsTable, err, viewstate.OwnerRemedy)
	}
	if checked > 0 {
		return nil
	}

	if p.GoMigrations == RunNewRegistered {
		if err := p.refusePendingInGo(ctx, own); err != nil {
			return err
		}
	}
	if _, err := db.ExecContext(ctx, d.Placeholders("INSERT INTO "+ProgramsTable+" VALUES (?)"), p.versionTable()); err != nil {
		return fmt.Errorf("migrations: write %s: %w", ProgramsTable, err)
	}
	return nil
}

// refusePendingInGo returns an error if a database that has some of the program's migrations lacks one in Go.
func (p Program) refusePendingInGo(ctx context.Context, own *goose.Provider) error {
	current, err := own.GetDBVersion(ctx)
	if err != nil || current == 0 {
		return err
	}
	all, err := own.Status(ctx)
	if err != nil {
		return fmt.Errorf("check the migrations in Go: %w", err)
	}

	for _, m := range all {
		if m.State != goose.StatePending || m.Source.Type != goose.TypeGo {
			continue
		}
		run := "set Program.GoMigrations to migrations.RunRegistered"
		if m.Source.Version < current {
			run = fmt.Sprintf("give it a version above %d, and %s", current, run)
		}
		record := Migrator{table: p.versionTable()}
		return fmt.Errorf("migrate the program's tables: the database lacks the migration %s, which an earlier release of Waltz may have left out: "+
			"to run it, %s; if it was done by hand, skip it with the SQL %q; if it belongs to another program, set Program.GoMigrations to migrations.SkipRegistered",
			filepath.Base(m.Source.Path), run, record.insertVersions(m.Source.Version))
	}
	return nil
}
