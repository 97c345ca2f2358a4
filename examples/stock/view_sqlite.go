//go:build !postgres && !mysql

package main

import (
	"context"
	"embed"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

//go:embed migrations/sqlite/*.sql
var tables embed.FS

// The types of the view. The other files of this program don't know which database it is.
type (
	View     = sqlite.View
	Snapshot = sqlite.Snapshot
	Handler  = sqlite.Handler
)

// schema has Waltz's migrations and those of this program.
var schema = migrations.Program{Dialect: migrations.SQLite, Files: tables, Folder: "migrations/sqlite", VersionTable: "stock_schema_version"}

// The functions of the database's package.
var (
	openDB     = sqlite.OpenDB
	openView   = sqlite.Open
	verifyView = sqlite.Verify
)

// quantities has the column quantity of the table items, by its primary key.
var quantities = sqlite.NewValue[int64, int64]("items", "quantity").LockedBy("item")

const insertOrder = `INSERT INTO orders (partition_no, id, item, quantity, customer) VALUES (?, ?, ?, ?, ?)`

func recordOrder(ctx context.Context, tx sqlite.Tx, r waltz.Record[Order]) error {
	_, err := tx.ExecContext(ctx, insertOrder, int64(r.Partition), int64(r.ID), r.Value.Item, r.Value.Quantity, r.Value.Customer)
	return err
}
