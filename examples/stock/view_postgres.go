//go:build postgres

package main

import (
	"context"
	"embed"
	"errors"

	"github.com/jackc/pgx/v5"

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

// quantityOf returns the quantity of an item in the view.
func quantityOf(ctx context.Context, view Snapshot, item int64) (quantity int64, err error) {
	err = view.QueryRow(ctx, `SELECT quantity FROM items WHERE item = $1`, item).Scan(&quantity)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, nil
	}
	return quantity, err
}

const (
	addToItem    = `INSERT INTO items (item, quantity) VALUES ($1, $2) ON CONFLICT (item) DO UPDATE SET quantity = items.quantity + excluded.quantity`
	takeFromItem = `UPDATE items SET quantity = quantity - $1 WHERE item = $2`
	insertOrder  = `INSERT INTO orders (partition_no, id, item, quantity, customer) VALUES ($1, $2, $3, $4, $5)`
)

// Queue does not wait for the database's answer. If the statement fails, a later call
// returns the error, or the applier gets it after the handler has returned. In both
// cases nothing is committed.
func applyReceived(ctx context.Context, tx *postgres.Tx, r waltz.Record[Delivery]) error {
	return tx.Queue(ctx, addToItem, r.Value.Item, r.Value.Quantity)
}

func applyOrdered(ctx context.Context, tx *postgres.Tx, r waltz.Record[Order]) error {
	if err := tx.Queue(ctx, takeFromItem, r.Value.Quantity, r.Value.Item); err != nil {
		return err
	}
	return tx.Queue(ctx, insertOrder, int32(r.Partition), int64(r.ID), r.Value.Item, r.Value.Quantity, r.Value.Customer)
}
