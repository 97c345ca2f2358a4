package transferbench

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/applier/postgres"
)

// connections is the size of the pool. Further callers wait in the client, and not for a row.
const connections = 16

// sqlSchema has a function that makes a transfer in one round trip. It changes the higher account
// first. So there are no deadlocks, and the busy account is locked for the shortest time. The CHECK
// of the table refuses an overdraft, and the primary key a repeated request.
const sqlSchema = `
CREATE TABLE transfers (request text COLLATE "C" PRIMARY KEY, payer bigint NOT NULL, payee bigint NOT NULL, amount bigint NOT NULL);
CREATE FUNCTION pay(request text, payer bigint, payee bigint, amount bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO transfers VALUES (request, payer, payee, amount);
	IF payer > payee THEN
		UPDATE accounts SET balance = balance - amount WHERE id = payer;
		UPDATE accounts SET balance = balance + amount WHERE id = payee;
	ELSE
		UPDATE accounts SET balance = balance + amount WHERE id = payee;
		UPDATE accounts SET balance = balance - amount WHERE id = payer;
	END IF;
END $$`

// sqlBank has no log.
type sqlBank struct{ pool *pgxpool.Pool }

func (c Case) openSQL(ctx context.Context, address string, do func(context.Context, bank) error) error {
	connString, err := postgres.ConnString(address)
	if err != nil {
		return err
	}
	config, err := pgxpool.ParseConfig(connString)
	if err != nil {
		return err
	}
	config.MaxConns = connections
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()
	if _, err := pool.Exec(ctx, strings.Join(append(c.accounts(), sqlSchema), ";")); err != nil {
		return err
	}
	return do(ctx, sqlBank{pool})
}

func (b sqlBank) pay(ctx context.Context, key string, t transfer) error {
	_, err := b.pool.Exec(ctx, `SELECT pay($1, $2, $3, $4)`, key, t.Payer, t.Payee, t.Amount)
	return err
}

// CatchUp implements bank.
func (sqlBank) CatchUp(context.Context) error { return nil }
