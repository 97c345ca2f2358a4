package sinkbench

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// handOf returns the hand-written code for a kind of database. column is the type of the sums.
func handOf[A amount](dialect migrations.Dialect, column string) writer {
	return writer{
		prefix: "hand",
		tables: []string{
			"CREATE TABLE hand_balance (account bigint NOT NULL PRIMARY KEY, balance " + column + " NOT NULL, changes bigint NOT NULL)",
			"CREATE TABLE hand_daily (day date NOT NULL, type varchar(16) NOT NULL, transactions bigint NOT NULL, amount " + column + " NOT NULL, PRIMARY KEY (day, type))",
		},
		open: map[migrations.Dialect]bench.Opener{
			migrations.SQLite:   bench.Applier(sqlite.OpenLog, applier.OnBatch(entries[A](), toSQLite[A])),
			migrations.Postgres: bench.Applier(postgres.OpenLog, applier.OnBatch(entries[A](), toPostgreSQL[A])),
			migrations.MySQL:    bench.Applier(mysql.OpenLog, applier.OnBatch(entries[A](), toMySQL[A])),
		}[dialect],
	}
}

type balance struct{ Account, Balance, Changes int64 }

type booked struct {
	Day, Type            string
	Transactions, Amount int64
}

// fold returns the rows that a batch changes, in the order of their keys.
func fold[A amount](rs []waltz.Record[entry[A]]) ([]balance, []booked) {
	balances := make(map[int64]balance, 2*len(rs))
	days := make(map[[2]string]booked)
	for i := range rs {
		e := &rs[i].Value
		for _, p := range e.Postings {
			amount := int64(p.Amount)
			if p.Side == "DR" {
				amount = -amount
			}
			b := balances[p.Account]
			balances[p.Account] = balance{p.Account, b.Balance + amount, b.Changes + 1}
		}
		key := [2]string{e.BookedOn, e.Type}
		d := days[key]
		days[key] = booked{e.BookedOn, e.Type, d.Transactions + 1, d.Amount + int64(e.Amount)}
	}
	return slices.SortedFunc(maps.Values(balances), func(a, b balance) int { return cmp.Compare(a.Account, b.Account) }),
		slices.SortedFunc(maps.Values(days), func(a, b booked) int { return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Type, b.Type)) })
}

const onConflict = `ON CONFLICT (account) DO UPDATE SET balance = hand_balance.balance + excluded.balance, changes = hand_balance.changes + excluded.changes`

const onConflictDaily = `ON CONFLICT (day, type) DO UPDATE SET transactions = hand_daily.transactions + excluded.transactions, amount = hand_daily.amount + excluded.amount`

// toSQLite keeps whole cents, because SQLite has no decimals.
func toSQLite[A amount](ctx context.Context, tx sqlite.Tx, rs []waltz.Record[entry[A]]) error {
	balances, days := fold(rs)
	for _, b := range balances {
		if _, err := tx.ExecContext(ctx, "INSERT INTO hand_balance VALUES (?, ?, ?) "+onConflict, b.Account, b.Balance, b.Changes); err != nil {
			return err
		}
	}
	for _, d := range days {
		if _, err := tx.ExecContext(ctx, "INSERT INTO hand_daily VALUES (?, ?, ?, ?) "+onConflictDaily, d.Day, d.Type, d.Transactions, d.Amount); err != nil {
			return err
		}
	}
	return nil
}

func toPostgreSQL[A amount](ctx context.Context, tx *postgres.Tx, rs []waltz.Record[entry[A]]) error {
	balances, days := fold(rs)
	if err := tx.Queue(ctx, "INSERT INTO hand_balance SELECT account, balance"+unit[A]()+", changes FROM unnest($1::bigint[], $2::bigint[], $3::bigint[]) AS u(account, balance, changes) "+onConflict, postgres.Arrays(balances)...); err != nil {
		return err
	}
	return tx.Queue(ctx, "INSERT INTO hand_daily SELECT day::date, type, n, amount"+unit[A]()+" FROM unnest($1::text[], $2::text[], $3::bigint[], $4::bigint[]) AS u(day, type, n, amount) "+onConflictDaily, postgres.Arrays(days)...)
}

func toMySQL[A amount](ctx context.Context, tx *mysql.Tx, rs []waltz.Record[entry[A]]) error {
	balances, days := fold(rs)
	args := make([]any, 0, 3*len(balances))
	for _, b := range balances {
		args = append(args, b.Account, b.Balance, b.Changes)
	}
	values := strings.Repeat(", (?, ?"+unit[A]()+", ?)", len(balances))[1:]
	if _, err := tx.ExecContext(ctx, "INSERT INTO hand_balance VALUES"+values+" ON DUPLICATE KEY UPDATE balance = balance + VALUES(balance), changes = changes + VALUES(changes)", args...); err != nil {
		return err
	}
	args = args[:0]
	for _, d := range days {
		args = append(args, d.Day, d.Type, d.Transactions, d.Amount)
	}
	values = strings.Repeat(", (?, ?, ?, ?"+unit[A]()+")", len(days))[1:]
	_, err := tx.ExecContext(ctx, "INSERT INTO hand_daily VALUES"+values+" ON DUPLICATE KEY UPDATE transactions = transactions + VALUES(transactions), amount = amount + VALUES(amount)", args...)
	return err
}
