package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/migrations"
)

func newMigrate() *command {
	return newGroup(&cobra.Command{
		Use:     "migrate",
		Short:   "Create and update the tables that Waltz keeps in a database",
		Example: "  waltz migrate up --db sqlite:///var/tmp/view.db",
	}, newMigrateUp(), newMigrateStatus(), newMigrateSQL(), newMigrateGrants())
}

// migrationsResult lists the migrations that up has applied, or all that status has
// found.
type migrationsResult struct {
	SchemaVersion int64           `json:"schema_version"`
	KnownVersion  int64           `json:"known_version"`
	Migrations    []migrationJSON `json:"migrations"`
	Verdict       *health.Verdict `json:"verdict,omitempty"` // only of status
}

type migrationJSON struct {
	Version int64  `json:"version"`
	Name    string `json:"name"`
	Applied bool   `json:"applied"`
}

// onDatabase is like onMigrations, but first makes sure that the database answers.
func onDatabase(ctx context.Context, cmd *invocation, do func(m *migrations.Migrator) error) error {
	if err := connectDB(ctx, cmd.stderr, cmd.db); err != nil {
		return err
	}
	return onMigrations(cmd, do)
}

// onMigrations runs do with the migrations for the database that the flags name. It does
// not connect to the database itself.
func onMigrations(cmd *invocation, do func(m *migrations.Migrator) error) error {
	db, dialect, err := openDB(cmd.db)
	if err != nil {
		return err
	}
	defer db.Close()
	m, err := migrations.New(db, dialect, migrations.Options{Logger: cmd.logger})
	if err == nil {
		err = do(m)
	}
	return err
}

func printMigrations(ctx context.Context, cmd *invocation, m *migrations.Migrator, list []migrations.Migration, v *health.Verdict) error {
	version, err := m.Version(ctx)
	if err != nil {
		return err
	}
	r := migrationsResult{SchemaVersion: version, KnownVersion: m.Known(), Migrations: []migrationJSON{}, Verdict: v}
	for _, one := range list {
		r.Migrations = append(r.Migrations, migrationJSON(one))
	}
	if cmd.wantsJSON() {
		return printObject(cmd, r)
	}
	w := newTable(cmd.stdout)
	if r.SchemaVersion > r.KnownVersion {
		fmt.Fprintf(w, "schema is at version %d, newer than the %d that this program knows\n", r.SchemaVersion, r.KnownVersion)
	} else {
		fmt.Fprintf(w, "schema is at version %d of %d\n", r.SchemaVersion, r.KnownVersion)
	}
	for _, one := range r.Migrations {
		state := "pending"
		if one.Applied {
			state = "applied"
		}
		fmt.Fprintf(w, "%s\t%s\n", one.Name, state)
	}
	return w.Flush()
}
