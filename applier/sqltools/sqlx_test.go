package sqltools

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// handle has the methods that all handles with the interface of database/sql have.
type handle interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// write executes a query whose arguments are named after the columns of Goods.
func write[Tx handle](placeholders int, query string) func(ctx context.Context, tx Tx, r waltz.Record[Goods]) error {
	return func(ctx context.Context, tx Tx, r waltz.Record[Goods]) error {
		query, args, err := sqlx.BindNamed(placeholders, query, r.Value)
		if err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, query, args...)
		return err
	}
}

// read scans the rows of a query into structs.
func read(ctx context.Context, view handle, query string, args ...any) (all []Goods, err error) {
	rows, err := view.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	err = sqlx.StructScan(rows, &all)
	return all, err
}

func newSqlx[Tx, S handle](w warehouse[Tx, S], placeholders int, upsert string) warehouse[Tx, S] {
	w.handlers = []applier.Handler[Tx]{
		applier.On(received, write[Tx](placeholders, "INSERT INTO items (item, quantity) VALUES (:item, :quantity) "+upsert)),
		applier.On(sold, write[Tx](placeholders, "UPDATE items SET quantity = quantity - :quantity WHERE item = :item")),
	}
	w.quantity = func(ctx context.Context, view S, item int64) (int64, error) {
		found, err := read(ctx, view, sqlx.Rebind(placeholders, "SELECT * FROM items WHERE item = ?"), item)
		if err != nil || len(found) == 0 {
			return 0, err
		}
		return found[0].Quantity, nil
	}
	w.all = func(ctx context.Context, view S) ([]Goods, error) {
		return read(ctx, view, "SELECT * FROM items ORDER BY item")
	}
	return w
}

func TestSqlxOnSQLite(t *testing.T) {
	newSqlx(onSQLite(t), sqlx.QUESTION, "ON CONFLICT (item) DO UPDATE SET quantity = quantity + excluded.quantity").test(t)
}

func TestSqlxOnPostgreSQL(t *testing.T) {
	newSqlx(onPostgreSQL(t), sqlx.DOLLAR, "ON CONFLICT (item) DO UPDATE SET quantity = items.quantity + excluded.quantity").test(t)
}

func TestSqlxOnMariaDB(t *testing.T) {
	newSqlx(onMariaDB(t), sqlx.QUESTION, "ON DUPLICATE KEY UPDATE quantity = quantity + VALUES(quantity)").test(t)
}
