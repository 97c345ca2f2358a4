package view

import (
	"context"
	"database/sql"
	"errors"

	driver "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

func mysqlKind() *kind {
	return &kind{
		name: "mysql", framework: migrations.MySQL,
		form: "mysql://user:password@host:port/database", isURL: mysql.IsURL,
		check:   func(address string) error { return openable(mysql.OpenDB(address)) },
		prepare: func(string) error { return nil },
		openDB:  mysql.OpenDB, openReader: mysql.OpenDB, open: openMySQL, asks: plain,
		isolation: sql.LevelRepeatableRead, missing: missingMySQL,
	}
}

// missingMySQL reports whether err is ER_NO_SUCH_TABLE or ER_BAD_FIELD_ERROR.
func missingMySQL(err error) bool {
	e, is := errors.AsType[*driver.MySQLError](err)
	return is && (e.Number == 1146 || e.Number == 1054)
}

func openMySQL(ctx context.Context, k *kind, log applier.Log, address string, db *sql.DB, o applier.Options) (View, error) {
	v, err := mysql.OpenLog(ctx, log, address, o, handlers(writeMySQL)...)
	if err != nil {
		return nil, err
	}
	return native[*mysql.Tx, *mysql.Snapshot]{v, k, db, askMySQL}, nil
}

func askMySQL(s *mysql.Snapshot) Querier { return plain(s) }

// The ways in which the tables are written. A row has its values in the order of the columns here.
var (
	mysqlEntries = mysql.Insert{
		Table:   "entry",
		Columns: []string{"partition_no", "id", "kind", "type", "booked_on", "amount_minor", "from_account", "to_account", "allow_overdraft"},
	}
	mysqlPostings = mysql.Insert{Table: "posting", Columns: []string{"account_id", "id", "booked_on", "amount_minor"}}
	mysqlAccounts = mysql.Upsert{
		Table: "account",
		Key:   []string{"account_id"},
		Keep:  []string{"partition_no"},
		Sum:   []string{"balance_minor", "transactions"},
		Least: []string{"opened_on"},
	}
	mysqlClosings  = mysql.Update{Table: "account", Key: []string{"account_id"}, Put: []string{"closed_on"}}
	mysqlCrossings = mysql.Upsert{
		Table:    "crossing",
		Key:      []string{"origin_partition", "origin_id"},
		Keep:     []string{"from_account", "to_account", "amount_minor", "booked_on", "type"},
		Greatest: []string{"sent", "credited", "refused", "returned", "reason"},
	}
)

// writeMySQL writes many rows with each statement.
func writeMySQL(ctx context.Context, tx *mysql.Tx, records []waltz.Record[ledger.Entry], b *batch) error {
	entries := mysqlEntries.For(tx)
	for i := range records {
		r, e := &records[i].Committed, &records[i].Value
		entries.Add(int64(r.Partition), int64(r.ID), string(e.Kind), e.Type, string(e.BookedOn), e.AmountMinor, int64(e.From), int64(e.To), flag(e.AllowOverdraft))
	}

	postings := mysqlPostings.For(tx)
	for _, p := range b.postings {
		postings.Add(int64(p.account), int64(p.id), string(p.bookedOn), p.amountMinor)
	}

	accounts := mysqlAccounts.For(tx)
	closings := mysqlClosings.For(tx)
	for _, a := range b.sortedAccounts() {
		accounts.Add(int64(a.account), int64(a.partition), a.balanceMinor, a.transactions, string(a.openedOn))
		if a.closedOn != "" {
			closings.Add(int64(a.account), string(a.closedOn))
		}
	}

	crossings := mysqlCrossings.For(tx)
	for _, c := range b.sortedCrossings() {
		crossings.Add(int64(c.Partition), int64(c.ID), int64(c.From), int64(c.To), c.AmountMinor, string(c.BookedOn), c.Type,
			c.sent, c.credited, c.refused, c.returned, c.reason)
	}

	for _, rows := range []*mysql.Set{entries, postings, accounts, closings, crossings} {
		if err := rows.Exec(ctx); err != nil {
			return err
		}
	}
	return nil
}
