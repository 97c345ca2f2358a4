//go:build mysql

package main

import (
	"context"
	"embed"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

//go:embed migrations/mysql/*.sql
var tables embed.FS

// The types of the view. The other files of this program don't know which database it is.
type (
	View     = mysql.View
	Snapshot = *mysql.Snapshot
	Handler  = mysql.Handler
)

// schema has Waltz's migrations and those of this program.
var schema = migrations.Program{Dialect: migrations.MySQL, Files: tables, Folder: "migrations/mysql", VersionTable: "stock_schema_version"}

// The functions of the database's package.
var (
	openDB     = mysql.OpenDB
	openView   = mysql.Open
	verifyView = mysql.Verify
)

// quantities has the column quantity of the table items, by its primary key.
var quantities = mysql.NewValue[int64, int64]("items", "quantity").LockedBy("item")

const insertOrder = `INSERT INTO orders (partition_no, id, item, quantity, customer) VALUES (?, ?, ?, ?, ?)`

func recordOrder(ctx context.Context, tx *mysql.Tx, r waltz.Record[Order]) error {
	_, err := tx.ExecContext(ctx, insertOrder, int64(r.Partition), int64(r.ID), r.Value.Item, r.Value.Quantity, r.Value.Customer)
	return err
}
