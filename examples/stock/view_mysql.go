//go:build mysql

package main

import (
	"context"
	"database/sql"
	"embed"
	"errors"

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

// quantityOf returns the quantity of an item in the view.
func quantityOf(ctx context.Context, view Snapshot, item int64) (quantity int64, err error) {
	err = view.QueryRowContext(ctx, `SELECT quantity FROM items WHERE item = ?`, item).Scan(&quantity)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	return quantity, err
}

const (
	addToItem    = `INSERT INTO items (item, quantity) VALUES (?, ?) ON DUPLICATE KEY UPDATE quantity = quantity + VALUES(quantity)`
	takeFromItem = `UPDATE items SET quantity = quantity - ? WHERE item = ?`
	insertOrder  = `INSERT INTO orders (partition_no, id, item, quantity, customer) VALUES (?, ?, ?, ?, ?)`
)

func applyReceived(ctx context.Context, tx *mysql.Tx, r waltz.Record[Delivery]) error {
	_, err := tx.ExecContext(ctx, addToItem, r.Value.Item, r.Value.Quantity)
	return err
}

func applyOrdered(ctx context.Context, tx *mysql.Tx, r waltz.Record[Order]) error {
	if _, err := tx.ExecContext(ctx, takeFromItem, r.Value.Quantity, r.Value.Item); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, insertOrder, int64(r.Partition), int64(r.ID), r.Value.Item, r.Value.Quantity, r.Value.Customer)
	return err
}
