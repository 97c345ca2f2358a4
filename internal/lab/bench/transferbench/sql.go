package transferbench

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// connections is the size of the pool. Further callers wait in the client, and not for a row.
const connections = 16

const (
	accountsTable   = `CREATE TABLE IF NOT EXISTS accounts (id bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))`
	transferColumns = ` PRIMARY KEY, payer bigint NOT NULL, payee bigint NOT NULL, amount bigint NOT NULL)`

	readBalance    = `SELECT balance FROM accounts WHERE id = $1`
	debitAccount   = `UPDATE accounts SET balance = balance - $1 WHERE id = $2`
	creditAccount  = `UPDATE accounts SET balance = balance + $1 WHERE id = $2`
	insertTransfer = `INSERT INTO transfers VALUES ($1, $2, $3, $4)`
)

// payBody is the body of a routine that makes a transfer in one round trip. It changes the higher account
// first. So there are no deadlocks, and the busy account is locked for the shortest time. The CHECK
// of the table refuses an overdraft, and the primary key a repeated request.
const payBody = `
	INSERT INTO transfers VALUES (request, payer, payee, amount);
	IF payer > payee THEN
		UPDATE accounts SET balance = balance - amount WHERE id = payer;
		UPDATE accounts SET balance = balance + amount WHERE id = payee;
	ELSE
		UPDATE accounts SET balance = balance + amount WHERE id = payee;
		UPDATE accounts SET balance = balance - amount WHERE id = payer;
	END IF;
`

// payFeeBody is like payBody, with a fee. It changes the fee's account last, so that is locked for the shortest time.
const payFeeBody = `
	INSERT INTO transfers VALUES (request, payer, payee, amount);
	IF payer > payee THEN
		UPDATE accounts SET balance = balance - amount - 1 WHERE id = payer;
		UPDATE accounts SET balance = balance + amount WHERE id = payee;
	ELSE
		UPDATE accounts SET balance = balance + amount WHERE id = payee;
		UPDATE accounts SET balance = balance - amount - 1 WHERE id = payer;
	END IF;
	UPDATE accounts SET balance = balance + 1 WHERE id = fee_to;
`

// dialect is what differs between the databases.
type dialect struct {
	at       func(address string) service.Database
	bind     func(query string) string // converts placeholders such as $1
	schema   []string                  // of the implementations SQL and Locking
	withPool func(ctx context.Context, address string, way Way, do func(bank) error) error

	series           string // the numbers i from one to another, at most filledAtOnce
	hex, bytes       string // convert a number, and a string
	uuid, base64     string // convert hexadecimal digits
	analyze, compact string // begin a statement on tables
}

func dialectOf(address string) (dialect, error) {
	switch {
	case postgres.IsURL(address):
		return dialect{
			at: postgres.At, withPool: withPostgresPool,
			bind: func(query string) string { return query },
			schema: []string{
				accountsTable,
				`CREATE TABLE transfers (request text COLLATE "C"` + transferColumns,
				`CREATE FUNCTION pay(request text, payer bigint, payee bigint, amount bigint) RETURNS void LANGUAGE plpgsql AS $$ BEGIN` + payBody + `END $$`,
				`CREATE FUNCTION pay_fee(request text, payer bigint, payee bigint, amount bigint, fee_to bigint) RETURNS void LANGUAGE plpgsql AS $$ BEGIN` + payFeeBody + `END $$`,
			},
			series: `(SELECT generate_series(%d::bigint, %d) AS i) s`,
			hex:    `to_hex(%s)`, bytes: `%s::bytea`,
			uuid: `rpad(%s, 32, '0')::uuid`, base64: `encode(decode(%s, 'hex'), 'base64')`,
			analyze: `VACUUM ANALYZE `, compact: `VACUUM FULL `,
		}, nil
	case mysql.IsURL(address):
		return dialect{
			at: mysql.At, withPool: withMySQLPool,
			bind: strings.NewReplacer("$1", "?", "$2", "?", "$3", "?", "$4", "?").Replace,
			schema: []string{
				accountsTable,
				`CREATE TABLE transfers (request varbinary(255)` + transferColumns,
				`CREATE PROCEDURE pay(request varbinary(255), payer bigint, payee bigint, amount bigint) BEGIN
					DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END;
					START TRANSACTION;` + payBody + `COMMIT; END`,
				`CREATE PROCEDURE pay_fee(request varbinary(255), payer bigint, payee bigint, amount bigint, fee_to bigint) BEGIN
					DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END;
					START TRANSACTION;` + payFeeBody + `COMMIT; END`,
			},
			series: `(WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 499)
				SELECT %d + a.i * 500 + b.i AS i FROM n a, n b) s WHERE i <= %d ORDER BY i`,
			hex: `lower(hex(%s))`, bytes: `%s`,
			uuid: `concat(insert(insert(%s, 13, 0, '-'), 9, 0, '-'), '-0000-000000000000')`, base64: `to_base64(unhex(%s))`,
			analyze: `ANALYZE TABLE `, compact: `OPTIMIZE TABLE `,
		}, nil
	}
	return dialect{}, errors.New("the comparison needs PostgreSQL, MySQL or MariaDB: want postgres://user:password@host:port/database or mysql://user:password@host:port/database")
}

// sqlBank makes a transfer in the database. It has no log.
type sqlBank func(ctx context.Context, key string, t transfer) error

func (call sqlBank) pay(ctx context.Context, key string, t transfer) error {
	return call(ctx, key, t)
}

// CatchUp implements bank.
func (sqlBank) CatchUp(context.Context) error { return nil }

// routines is the way SQL. Each transfer is one call of a stored routine.
type routines struct {
	plain, withFee string
	exec           func(ctx context.Context, call string, args ...any) error
}

func (r routines) pay(ctx context.Context, key string, t transfer) error {
	return r.exec(ctx, r.plain, key, t.Payer, t.Payee, t.Amount)
}

func (r routines) payWithFee(ctx context.Context, key string, t transfer, feeAccount int64) error {
	return r.exec(ctx, r.withFee, key, t.Payer, t.Payee, t.Amount, feeAccount)
}

// CatchUp implements bank.
func (routines) CatchUp(context.Context) error { return nil }

func withPostgresPool(ctx context.Context, address string, way Way, do func(bank) error) error {
	connString, err := bench.ConnString(ctx, address)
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

	if way == Locking {
		return do(lockingOnPostgres(pool))
	}
	return do(routines{`SELECT pay($1, $2, $3, $4)`, `SELECT pay_fee($1, $2, $3, $4, $5)`, func(ctx context.Context, call string, args ...any) error {
		_, err := pool.Exec(ctx, call, args...)
		return err
	}})
}

func withMySQLPool(_ context.Context, address string, way Way, do func(bank) error) error {
	return sqldb.With(address, func(db *sql.DB) error {
		db.SetMaxOpenConns(connections)
		db.SetMaxIdleConns(connections)

		if way == Locking {
			return do(lockingOnMySQL(db))
		}
		return do(routines{`CALL pay(?, ?, ?, ?)`, `CALL pay_fee(?, ?, ?, ?, ?)`, func(ctx context.Context, call string, args ...any) error {
			_, err := db.ExecContext(ctx, call, args...)
			return err
		}})
	})
}
