package transferbench

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// lockAccounts locks both accounts in the order of their IDs, so there are no deadlocks.
const lockAccounts = `SELECT id, balance FROM accounts WHERE id IN (%s) ORDER BY id FOR UPDATE`

// lockingOnPostgres decides in Go while it holds the locks. With pgx's batches, it takes two round trips.
func lockingOnPostgres(pool *pgxpool.Pool) sqlBank {
	lock := fmt.Sprintf(lockAccounts, "$1, $2")
	return func(ctx context.Context, key string, t transfer) error {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		defer conn.Release() // it closes a connection whose transaction is still open

		var decide pgx.Batch
		decide.Queue("BEGIN")
		decide.Queue(lock, t.Payer, t.Payee).Query(func(rows pgx.Rows) error { return checkFunds(rows, t) })
		if err := conn.SendBatch(ctx, &decide).Close(); err != nil {
			return err
		}

		var write pgx.Batch
		write.Queue(debitAccount, t.Amount, t.Payer)
		write.Queue(creditAccount, t.Amount, t.Payee)
		write.Queue(insertTransfer, key, t.Payer, t.Payee, t.Amount)
		write.Queue("COMMIT")
		return conn.SendBatch(ctx, &write).Close()
	}
}

// lockingOnMySQL decides in Go while it holds the locks. With database/sql, it takes five round trips.
func lockingOnMySQL(db *sql.DB) sqlBank {
	const move = `UPDATE accounts SET balance = balance + IF(id = ?, ?, ?) WHERE id IN (?, ?)`
	lock := fmt.Sprintf(lockAccounts, "?, ?")
	return func(ctx context.Context, key string, t transfer) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // it does nothing after the commit

		rows, err := tx.QueryContext(ctx, lock, t.Payer, t.Payee) //nolint:rowserrcheck // checkFunds checks it
		if err != nil {
			return err
		}
		defer rows.Close()
		if err := checkFunds(rows, t); err != nil {
			return err
		}

		if _, err := tx.ExecContext(ctx, move, t.Payer, -t.Amount, t.Amount, t.Payer, t.Payee); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `INSERT INTO transfers VALUES (?, ?, ?, ?)`, key, t.Payer, t.Payee, t.Amount); err != nil {
			return err
		}
		return tx.Commit()
	}
}

type cursor interface {
	row
	Next() bool
	Err() error
}

// checkFunds reads the result of lockAccounts, and returns an error if the payer has too little money.
func checkFunds(rows cursor, t transfer) error {
	for rows.Next() {
		var id, balance int64
		if err := rows.Scan(&id, &balance); err != nil {
			return err
		}
		if id == t.Payer && balance < t.Amount {
			return errOverdrawn
		}
	}
	return rows.Err()
}
