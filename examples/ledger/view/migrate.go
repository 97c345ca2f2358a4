package view

import (
	"context"
	"database/sql"
	"embed"

	"github.com/waltz-log/waltz/migrations"
)

// VersionTable is the table that records which migrations of the ledger have run. Waltz
// records its own migrations in another table, so their numbers never clash.
const VersionTable = "ledger_schema_version"

//go:embed migrations
var files embed.FS

// program returns the ledger's migrations for this kind of database.
func (k *kind) program() migrations.Program {
	return migrations.Program{Dialect: k.framework, Files: files, Folder: "migrations/" + k.name, VersionTable: VersionTable}
}

// migrate brings the tables up to date. Several processes may call it at the same time.
func (k *kind) migrate(ctx context.Context, db *sql.DB) error {
	program := k.program()

	// An ordinary start needs neither the lock of the migrations nor the right to create tables.
	if program.Check(ctx, db) == nil {
		return nil
	}

	return wrap(program.Up(ctx, db), "migrate the ledger's tables")
}
