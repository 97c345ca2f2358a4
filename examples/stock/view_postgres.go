//go:build postgres

package main

import (
	"context"
	"embed"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

//go:embed migrations/postgres/*.sql
var tables embed.FS

// The types of the view. The other files of this program don't know which database it is.
type (
	View     = postgres.View
	Snapshot = *postgres.Snapshot
	Handler  = postgres.Handler
)

// schema has Waltz's migrations and those of this program.
var schema = migrations.Program{Dialect: migrations.Postgres, Files: tables, Folder: "migrations/postgres", VersionTable: "stock_schema_version"}

// The functions of the database's package.
var (
	openDB     = postgres.OpenDB
	openView   = postgres.Open
	verifyView = postgres.Verify
)

// quantities has the column quantity of the table items, by its primary key.
var quantities = postgres.NewValue[int64, int64]("items", "quantity").LockedBy("item")

const insertOrder = `INSERT INTO orders (partition_no, id, item, quantity, customer) VALUES ($1, $2, $3, $4, $5)`

func recordOrder(ctx context.Context, tx *postgres.Tx, r waltz.Record[Order]) error {
	return tx.Queue(ctx, insertOrder, int32(r.Partition), int64(r.ID), r.Value.Item, r.Value.Quantity, r.Value.Customer)
}
