package load

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/examples/ledger/command"
)

// measureBaseline measures the same transfers on a table in PostgreSQL, as a service without a
// log would make them.
func measureBaseline(ctx context.Context, f loadFlags) (*tally, error) {
	connString, err := postgres.ConnString(f.baseline)
	if err != nil {
		return nil, command.Usagef("%w", err)
	}
	config, err := pgxpool.ParseConfig(connString)
	if err != nil {
		return nil, errors.New("want postgres://user:password@host:port/database") // the driver's error may show a password
	}
	config.MaxConns = int32(f.connections)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	defer pool.Close()
	if err := baselineTable(ctx, pool, f); err != nil {
		return nil, err
	}
	transfer := func(ctx context.Context, d draw) (bool, int64, error) { return baselineTransfer(ctx, pool, d) }
	t, err := closedLoop(ctx, f, transfer, pool.Ping)
	if _, dropErr := pool.Exec(ctx, `DROP TABLE ledger_baseline`); err == nil {
		err = dropErr
	}
	return t, err
}

func baselineTable(ctx context.Context, pool *pgxpool.Pool, f loadFlags) error {
	if _, err := pool.Exec(ctx, `DROP TABLE IF EXISTS ledger_baseline`); err != nil {
		return err
	}
	if _, err := pool.Exec(ctx, `CREATE TABLE ledger_baseline (account_id bigint PRIMARY KEY, balance_minor bigint NOT NULL)`); err != nil {
		return err
	}
	_, err := pool.Exec(ctx, `INSERT INTO ledger_baseline SELECT $1::bigint + n, $3 FROM generate_series(0, $2::bigint - 1) n`, f.first, f.accounts, loadDeposit)
	return err
}

// baselineTransfer makes one transfer in an SQL transaction. It tries again until PostgreSQL
// accepts the transaction.
func baselineTransfer(ctx context.Context, pool *pgxpool.Pool, d draw) (declined bool, again int64, err error) {
	for {
		err = pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{IsoLevel: pgx.Serializable}, func(tx pgx.Tx) error {
			declined, err = baselineStatements(ctx, tx, d)
			return err
		})
		refused, is := errors.AsType[*pgconn.PgError](err)
		if !is || refused.Code != "40001" && refused.Code != "40P01" {
			return declined, again, err
		}
		again++
	}
}

func baselineStatements(ctx context.Context, tx pgx.Tx, d draw) (declined bool, err error) {
	var balance int64
	if err := tx.QueryRow(ctx, `SELECT balance_minor FROM ledger_baseline WHERE account_id = $1`, d.from).Scan(&balance); err != nil {
		return false, fmt.Errorf("read account %d: %w", d.from, err)
	}
	if balance < d.amount {
		return true, nil
	}
	if _, err := tx.Exec(ctx, `UPDATE ledger_baseline SET balance_minor = balance_minor - $2 WHERE account_id = $1`, d.from, d.amount); err != nil {
		return false, err
	}
	_, err = tx.Exec(ctx, `UPDATE ledger_baseline SET balance_minor = balance_minor + $2 WHERE account_id = $1`, d.to, d.amount)
	return false, err
}
