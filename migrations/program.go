package migrations

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"

	"github.com/pressly/goose/v3"
)

// Program has all migrations of a program with its own handlers: those of Waltz, and its own files for goose.
type Program struct {
	Dialect Dialect
	// Files has the program's SQL files, such as an embed.FS. Folder is their folder in it. Default ".".
	Files  fs.FS
	Folder string
	// VersionTable is where goose records the program's migrations. Default goose_db_version.
	VersionTable string
}

// Up creates or updates Waltz's tables, with the optional ones for heartbeats and kinds, and then the program's.
// Several processes may call it at the same time.
func (p Program) Up(ctx context.Context, db *sql.DB) error {
	own, err := p.provider(db)
	if err != nil {
		return err
	}

	var m *Migrator
	for _, o := range []Options{{}, {Heartbeats: true}, {Kinds: true}} {
		if m, err = New(db, p.Dialect, o); err != nil {
			return err
		}
		if _, err := m.Up(ctx); err != nil {
			return err
		}
	}

	return m.While(ctx, func(ctx context.Context) error {
		if _, err := own.Up(ctx); err != nil {
			return fmt.Errorf("migrate the program's tables: %w", err)
		}
		return nil
	})
}

// ErrPending means that a program has migrations that the database lacks.
var ErrPending = errors.New("the program's tables are not up to date: run its migrations first")

// Check returns [ErrPending] if one of the program's own migrations has not run. The database may have later ones,
// as after a rollback. An applier checks Waltz's tables itself.
func (p Program) Check(ctx context.Context, db *sql.DB) error {
	own, err := p.provider(db)
	if err != nil {
		return err
	}

	pending, err := own.HasPending(ctx)
	if err != nil {
		return fmt.Errorf("check the program's migrations: %w", err)
	}
	if pending {
		return ErrPending
	}
	return nil
}

func (p Program) provider(db *sql.DB) (*goose.Provider, error) {
	if p.Files == nil {
		return nil, errors.New("migrations: Program.Files is nil: want the program's SQL files")
	}
	files, err := fs.Sub(p.Files, cmp.Or(p.Folder, "."))
	if err != nil {
		return nil, fmt.Errorf("migrations: %w", err)
	}
	return newProvider(db, p.Dialect, files, cmp.Or(p.VersionTable, goose.DefaultTablename))
}
