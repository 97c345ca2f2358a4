package migrations

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"

	"github.com/pressly/goose/v3"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
)

// Program has all migrations of a program with its own handlers: those of Waltz, and its own files for goose.
type Program struct {
	Dialect Dialect
	// Files has the program's SQL files, such as an embed.FS. Folder is their folder in it. Default ".".
	// As with goose, a file counts only if its name begins with a number, as 00001_items.sql does.
	Files  fs.FS
	Folder string
	// VersionTable is where goose records the program's migrations. Default goose_db_version.
	VersionTable string
	// GoMigrations says whether the migrations in Go are this program's. Those are the ones that functions such as
	// goose.AddMigrationContext have registered, for the whole executable. Default [RunNewRegistered].
	GoMigrations GoMigrations
	// Logger is the [Options.Logger] of Waltz's migrations.
	Logger *slog.Logger
}

// Up creates or updates Waltz's tables, and then the program's.
// Running instances of a view with values stop deciding in memory meanwhile, so it may first wait for three seconds.
// Several processes may call it at the same time. It notes a rollback as [Program.Check] does.
func (p Program) Up(ctx context.Context, db *sql.DB) error {
	own, err := p.provider(db)
	if err != nil {
		return err
	}

	m, err := New(db, p.Dialect, Options{Logger: p.Logger})
	if err != nil {
		return err
	}
	if _, err := m.Up(ctx); err != nil {
		return err
	}

	err = m.While(ctx, func(ctx context.Context) error {
		if p.Dialect == MySQL {
			versions := Migrator{db: db, dialect: p.Dialect, table: p.versionTable()}
			if err := versions.createVersionTable(ctx); err != nil {
				return err
			}
		}
		if err := p.checkLeftOut(ctx, db, own); err != nil {
			return err
		}
		if err := p.checkMarkLocks(ctx, db, own); err != nil {
			return err
		}
		if err := p.upWithoutValues(ctx, db, own); err != nil {
			return fmt.Errorf("migrate the program's tables: %w", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	p.noteRollback(ctx, db, own)
	return nil
}

// noteRollback records that a release starts which lacks the database's latest migration. Its handlers don't write the
// later tables and columns, so an earlier verification no longer holds. The release starts even if it may not write.
func (p Program) noteRollback(ctx context.Context, db *sql.DB, own *goose.Provider) {
	current, last, err := own.GetVersions(ctx)
	if err == nil && current > last {
		err = verdicts.NoteEarlierRelease(ctx, sqltable.Standard(db), sqldialect.Of(p.Dialect), p.versionTable(), last)
	}
	if err != nil {
		cmp.Or(p.Logger, slog.Default()).Warn("waltz status will not know whether this release lacks migrations of the database: verify the view after a rollback", "error", err)
	}
}

// ErrPending means that a program has migrations that the database lacks.
var ErrPending = errors.New("the program's tables are not up to date: run its migrations first")

var plainName = regexp.MustCompile(`^[a-z0-9_]+$`)

// Check returns [ErrPending] if one of the program's own migrations has not run. The database may have later ones,
// as after a rollback. Then Check records, if the user may write, that the views are not verified since. An applier
// checks Waltz's tables itself.
func (p Program) Check(ctx context.Context, db *sql.DB) error {
	own, err := p.provider(db)
	if err != nil {
		return err
	}

	// goose would create its version table, and a check must create nothing. Only goose can resolve a name with a schema.
	if table := p.versionTable(); plainName.MatchString(table) {
		exists, err := sqlcatalog.On(sqltable.Standard(db), sqldialect.Of(p.Dialect)).Exists(ctx, table)
		if err != nil {
			return fmt.Errorf("check the program's migrations: %w", err)
		}
		if !exists {
			return fmt.Errorf("%w; none has run in this database, so check its address, too", ErrPending)
		}
	}

	pending, err := own.HasPending(ctx)
	if err != nil {
		return fmt.Errorf("check the program's migrations: %w", err)
	}
	if pending {
		return namePending(ctx, own)
	}
	p.noteRollback(ctx, db, own)
	return nil
}

// namePending returns [ErrPending] with the first file that has not run, if it can tell.
func namePending(ctx context.Context, own *goose.Provider) error {
	all, _ := own.Status(ctx) // the name is only a help
	for _, one := range all {
		if one.State == goose.StatePending {
			return fmt.Errorf("%w; %s has not run", ErrPending, one.Source.Path)
		}
	}
	return ErrPending
}

func (p Program) provider(db *sql.DB) (*goose.Provider, error) {
	if p.Files == nil {
		return nil, errors.New("migrations: Program.Files is nil: want the program's SQL files")
	}
	if p.GoMigrations < RunNewRegistered || p.GoMigrations > SkipRegistered {
		return nil, fmt.Errorf("migrations: Program.GoMigrations is %d: want RunNewRegistered, RunRegistered or SkipRegistered", p.GoMigrations)
	}

	folder := cmp.Or(p.Folder, ".")
	files, err := fs.Sub(p.Files, folder)
	if err != nil {
		return nil, fmt.Errorf("migrations: %w", err)
	}

	own, err := newProvider(db, p.Dialect, files, p.versionTable(), p.GoMigrations != SkipRegistered)
	if errors.Is(err, goose.ErrNoMigrations) {
		return nil, fmt.Errorf("%w in the folder %q of Program.Files: want files with names such as 00001_items.sql", err, folder)
	}
	if err != nil && p.GoMigrations != SkipRegistered {
		return nil, fmt.Errorf("%w; if a migration in Go belongs to another program, set Program.GoMigrations to migrations.SkipRegistered", err)
	}
	return own, err
}

func (p Program) versionTable() string { return cmp.Or(p.VersionTable, goose.DefaultTablename) }
