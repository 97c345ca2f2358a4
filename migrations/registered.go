package migrations

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/pressly/goose/v3"
)

// GoMigrations says what a [Program] does with the migrations in goose's global registry.
type GoMigrations int

const (
	// WarnOfRegistered runs none of them. [Program.Up] and [Program.Check] log those that the database lacks.
	// Up returns an error instead of running an SQL file that comes after one of them.
	WarnOfRegistered GoMigrations = iota
	// RunRegistered runs them together with the SQL files, in the order of their versions.
	RunRegistered
	// SkipRegistered says that they belong to another program in the same executable.
	SkipRegistered
)

const registeredRemedy = "to run them, set Program.GoMigrations to migrations.RunRegistered; if they belong to another program, set it to migrations.SkipRegistered"

// checkLeftOut logs the registered migrations that Up leaves out, and returns an error if own would pass one.
func (p Program) checkLeftOut(ctx context.Context, db *sql.DB, own *goose.Provider) error {
	if p.GoMigrations != WarnOfRegistered {
		return nil
	}
	registry, err := newProvider(db, p.Dialect, nil, p.versionTable(), true)
	if errors.Is(err, goose.ErrNoMigrations) {
		return nil
	}
	if err != nil {
		return err
	}

	registered, err := registry.Status(ctx)
	if err != nil {
		return fmt.Errorf("check the migrations in Go: %w", err)
	}
	current, err := registry.GetDBVersion(ctx)
	if err != nil {
		return fmt.Errorf("check the migrations in Go: %w", err)
	}

	logger := cmp.Or(p.Logger, slog.Default())
	files := own.ListSources()
	var gaps []string
	for _, m := range registered {
		name := fmt.Sprint("version ", m.Source.Version)
		if m.Source.Path != "" {
			name = filepath.Base(m.Source.Path)
		}

		gap := fillsGap(m.Source.Version, files, registry.ListSources())
		switch {
		case m.State == goose.StateApplied && !hasVersion(files, m.Source.Version): // another tool has run it
		case gap && m.Source.Version > current:
			gaps = append(gaps, name)
		case gap:
			logger.Warn("the database has passed a migration in Go without running it, so the tables may be wrong: to run it now, give it a version above all others, "+
				"and set Program.GoMigrations to migrations.RunRegistered; if it belongs to another program, set that to migrations.SkipRegistered", "migration", name)
		default:
			logger.Warn("migrations in Go are left out: "+registeredRemedy, "migration", name)
		}
	}
	if len(gaps) > 0 {
		return fmt.Errorf("migrate the program's tables: its SQL files would pass the migrations in Go %q: %s", gaps, registeredRemedy)
	}
	return nil
}

// fillsGap reports whether a registered version is missing from the sequence of a program's files. Both lists are in
// ascending order.
func fillsGap(version int64, files, registered []*goose.Source) bool {
	// If a file has the version of a registered migration, goose can't run them together. So they are another program's.
	for _, r := range registered {
		if hasVersion(files, r.Version) {
			return false
		}
	}

	// Migrations before the first file count only if their numbers lead up to it, as 1 and 2 lead up to 3.
	first := files[0].Version - int64(len(registered))
	return version >= first && version < files[len(files)-1].Version
}

func hasVersion(sources []*goose.Source, version int64) bool {
	return slices.ContainsFunc(sources, func(s *goose.Source) bool { return s.Version == version })
}
