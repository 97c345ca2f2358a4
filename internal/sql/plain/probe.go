package plain

import (
	"context"
	"database/sql"
	"errors"
)

// Probe returns the columns of a query. It reads no rows.
func Probe(ctx context.Context, db *sql.DB, query string) ([]*sql.ColumnType, error) {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback() }() // it has only read
	rows, err := tx.QueryContext(ctx, "SELECT * FROM ("+query+"\n) AS v LIMIT 0")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.ColumnTypes()
	rows.Next() // PostgreSQL may send its error after the columns
	return columns, errors.Join(err, rows.Err())
}
