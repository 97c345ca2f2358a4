package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// database has all that differs between the two systems.
type database[Tx, S any] struct {
	dialect migrations.Dialect
	openDB  func(string) (*sql.DB, error)
	open    func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[Tx]) (*applier.Applier[Tx, S], error)
	verify  func(context.Context, *waltz.Client, string, applier.Options, verify.Options, ...applier.Handler[Tx]) (*verify.Result, error)
	exec    func(ctx context.Context, tx Tx, statement string, args ...any) error
	balance func(ctx context.Context, s S, wallet int64) (int64, error)

	balances *applier.Value[Tx, int64, int64] // nil if the handlers change them with their own SQL
}

func onPostgreSQL() database[*postgres.Tx, *postgres.Snapshot] {
	return database[*postgres.Tx, *postgres.Snapshot]{
		dialect: migrations.Postgres, openDB: postgres.OpenDB, open: postgres.Open, verify: postgres.Verify,
		exec: func(ctx context.Context, tx *postgres.Tx, statement string, args ...any) error {
			for i := range args {
				statement = strings.Replace(statement, "?", fmt.Sprint("$", i+1), 1)
			}
			_, err := tx.Exec(ctx, statement, args...)
			return err
		},
		balance: func(ctx context.Context, s *postgres.Snapshot, wallet int64) (balance int64, err error) {
			err = s.QueryRow(ctx, `SELECT balance FROM wallets WHERE wallet = $1`, wallet).Scan(&balance)
			return balance, err
		},
	}
}

func onMySQL() database[*mysql.Tx, *mysql.Snapshot] {
	return database[*mysql.Tx, *mysql.Snapshot]{
		dialect: migrations.MySQL, openDB: mysql.OpenDB, open: mysql.Open, verify: mysql.Verify,
		exec: func(ctx context.Context, tx *mysql.Tx, statement string, args ...any) error {
			_, err := tx.ExecContext(ctx, statement, args...)
			return err
		},
		balance: func(ctx context.Context, s *mysql.Snapshot, wallet int64) (balance int64, err error) {
			err = s.QueryRowContext(ctx, `SELECT balance FROM wallets WHERE wallet = ?`, wallet).Scan(&balance)
			return balance, err
		},
	}
}

func (d database[Tx, S]) entity() memory.Entity[S, int64, int64] {
	return memory.NewEntity("wallet", func(ctx context.Context, s S, wallets []int64) (_ map[int64]int64, err error) {
		balances := map[int64]int64{}
		for _, wallet := range wallets {
			if balances[wallet], err = d.balance(ctx, s, wallet); err != nil {
				return nil, err
			}
		}
		return balances, nil
	})
}
